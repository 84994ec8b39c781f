//! Sends, transactions, requests with an id and hot grains, as a program uses them.

mod controls;
mod gifts;
mod hooks;
mod hot;
mod requests;
mod sends;
mod stage;
mod transactions;
