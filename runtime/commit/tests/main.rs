//! Sends, transactions, requests with an id and hot grains, as a program uses them.

mod builds;
mod controls;
mod deaths;
mod delays;
mod gifts;
mod handover;
mod hermitage;
mod history;
mod hooks;
mod hot;
mod kept;
mod kinds;
mod last_turns;
mod lost_holds;
mod market;
mod paged;
mod presence;
mod queue;
mod readers;
mod requests;
mod retries;
mod sends;
mod stage;
mod transactions;
mod unreadable;
mod versions;
