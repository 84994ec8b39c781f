//! Tests of the ports.

mod api;
