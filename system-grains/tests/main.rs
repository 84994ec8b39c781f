//! Tests of Millet's own grains, on whole nodes.

mod jobs;
mod outbox;
mod push;
mod topics;
mod views;
