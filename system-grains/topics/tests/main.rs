//! Topics on whole nodes.

#![cfg(test)]

mod outside;
mod publishing;
mod subscribing;
mod trader;
