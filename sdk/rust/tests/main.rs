//! Tests of the client against stand-in nodes.

mod decoders;
mod goodbye;
mod node;
mod patience;
mod requests;
mod skipped;
