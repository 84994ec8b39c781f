//! Tests of the oracle, with valid and with broken histories.

mod broken;
mod common;
mod surroundings;
mod valid;
mod wgl;
