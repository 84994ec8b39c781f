//! The client edge on whole nodes, over real sockets: sessions, streams, bad input, reminders.

mod bad_input;
mod grains;
mod raw;
mod reminders;
mod sessions;
mod streams;
mod town;
