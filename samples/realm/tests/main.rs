//! Tests of the realm, on real processes.

mod all_killed;
mod launched;
mod launcher;
mod logs;
mod nodes;
mod paused;
mod released;
