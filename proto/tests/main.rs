//! Tests of the wire contracts and their decoders.

mod decoders;
mod frames;
mod generated;
mod wire;
