//! The kit's services on clusters in memory, under a paused clock.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod accounts;
mod faults;
mod game;
mod gm;
mod mail;
mod matchmaking;
mod org;
mod rank;
mod reach;
mod seasons;
mod wallet;
