//! Tests of Millet's own grains, on whole nodes.

mod indexes;
mod jobs;
mod outbox;
mod push;
mod tasks;
mod topics;
mod views;
