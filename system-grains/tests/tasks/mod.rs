//! Stored tasks (G15, W6 to W11).

mod bad_input;
mod builds;
mod cancelling;
mod controls;
mod erasure;
mod faults;
mod shop;
mod steps;
