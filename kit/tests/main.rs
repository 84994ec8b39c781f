//! The kit's services on clusters in memory, under a paused clock. `tokens` has a node with real ports,
//! and `postgres` a real database.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod accounts;
mod faults;
mod game;
mod gm;
mod guest;
mod ledger;
mod mail;
mod matcher;
mod matchmaking;
mod org;
mod packed;
mod platform;
mod postgres;
mod rank;
mod ranking;
mod reach;
mod rewards;
mod seasons;
mod tokens;
#[expect(dead_code, reason = "the manual shows it as a program, with its `main`")]
mod trade;
mod wallet;
