//! A runtime alone, with grains as users write them and a directory that tests have in their hands. One program:
//! each would have all of it in it, and building takes longer than running.

mod bursts;
mod chaos;
mod common;
mod elsewhere;
mod first_calls;
mod frames;
mod freeze;
mod inspect;
mod life;
mod off_turn;
mod old_nodes;
mod orders;
mod pace;
mod panics;
mod readers;
mod refused;
mod state;
mod steer;
mod timers;
mod turns;
