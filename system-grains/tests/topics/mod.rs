//! Topics on whole nodes.

#![cfg(test)]

mod gaps;
mod keys;
mod outside;
mod publishing;
mod subscribing;
mod trader;
