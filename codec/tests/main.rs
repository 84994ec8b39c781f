//! Tests of the codecs.

mod json;
mod patch;
