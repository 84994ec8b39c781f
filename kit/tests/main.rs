//! The kit's services on clusters in memory, under a paused clock. `tokens` has a node with real ports.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod accounts;
mod faults;
mod game;
mod gm;
mod mail;
mod matchmaking;
mod org;
mod platform;
mod rank;
mod reach;
mod seasons;
mod tokens;
mod wallet;
