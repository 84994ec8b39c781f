//! Tests of the JSON codec.

mod belongs;
mod builds;
mod kept;
mod named;
mod saved;
mod sent;
mod text;
mod travel;
