//! The client edge on whole nodes, over real sockets: sessions, streams and their ends, proxies, bad input, reminders.

mod bad_input;
mod bans;
mod checks;
mod devices;
mod ends;
mod front;
mod grains;
mod idle;
mod later;
mod middleware;
mod raw;
mod reload;
mod reminders;
mod rules;
mod sessions;
mod streams;
mod town;
mod traffic;
