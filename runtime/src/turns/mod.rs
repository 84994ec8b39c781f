//! Runs the messages of an activation. `schedule` decides the next step, `run` carries it out, and `turn` calls the
//! grain's method.

pub(crate) mod readers;
pub(crate) mod run;
mod schedule;
pub(crate) mod system_lane;
pub(crate) mod traced;
mod turn;
