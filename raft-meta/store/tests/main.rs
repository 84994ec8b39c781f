//! Tests of the log, the state engines and their decoders.

mod decoders;
mod lease_row_bytes;
mod real;
mod real_disk;
mod state;
mod wal;
