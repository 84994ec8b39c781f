//! Sends, transactions, requests with an id and hot grains, as a program uses them.

mod gifts;
