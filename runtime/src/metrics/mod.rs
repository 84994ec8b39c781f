//! What the runtime counts and times, per grain type (`meter`) and in all (`stats`). `admin/src/metrics` exports it.
//! `pace` knows which methods are short, `slow` warns of slow turns, and `stripe` gives each thread its own counters.
//! `busiest` finds hot and slow grains, and `errors` samples the errors of each method.

pub mod busiest;
pub mod errors;
pub mod meter;
pub mod pace;
pub mod slow;
pub mod stats;
pub mod stripe;
