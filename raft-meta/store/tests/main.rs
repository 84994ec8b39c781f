//! Tests of the log, of the decoders, and of the state machine on each engine.

mod decoders;
mod lease_row_bytes;
mod real;
mod real_disk;
mod state;
mod wal;
