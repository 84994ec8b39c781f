//! Tests of Millet's own grains, on whole nodes.

mod outbox;
mod push;
mod topics;
mod views;
