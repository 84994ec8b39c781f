//! Pushes from a back office, on whole nodes.

#![cfg(test)]

mod game;
mod jobs;
mod outside;
