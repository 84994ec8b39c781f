//! Tests of ids, keys, names and errors.

mod errors;
mod keys;
mod names;
