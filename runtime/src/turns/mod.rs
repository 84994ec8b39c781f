//! Runs the messages of an activation. `run` starts a run, `schedule` decides its next step, `drain` carries that
//! out, and `turn` calls the grain's method. `readers` overlaps shared turns, `system_queue` runs timers and
//! continuations, `traced` opens spans. `around` has what surrounds a method. `lent` runs the turns of transactions,
//! inboxes and requests with an id. `erase` is all of this that is compiled again for each grain type.

mod around;
mod drain;
mod erase;
mod lent;
pub(crate) mod readers;
pub(crate) mod run;
mod schedule;
pub(crate) mod system_queue;
pub(crate) mod traced;
mod turn;
