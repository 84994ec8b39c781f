//! Topics on whole nodes.

#![cfg(test)]

mod gaps;
mod outside;
mod publishing;
mod subscribing;
mod trader;
