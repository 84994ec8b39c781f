//! Confirmed pushes on whole nodes.

#![cfg(test)]

mod bounds;
mod controls;
mod delivery;
mod shop;
