//! The kit's services on clusters in memory, under a paused clock. `tokens` has a node with real ports,
//! and `postgres` a real database. Providers and shops are local servers (`stand_in`).

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod accounts;
mod chat;
mod desk;
mod faults;
mod friends;
mod game;
mod gm;
mod guest;
mod ledger;
mod listings;
mod mail;
mod matcher;
mod matchmaking;
mod org;
mod packed;
mod platform;
mod postgres;
mod providers;
mod purchases;
mod rank;
mod ranking;
mod reach;
mod reports;
mod rewards;
mod rollback;
mod seasons;
mod stand_in;
mod tokens;
#[expect(dead_code, reason = "the manual shows it as a program, with its `main`")]
mod trade;
mod trades;
mod wallet;
