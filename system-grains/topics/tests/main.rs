//! Topics on whole nodes.

mod outside;
mod publishing;
mod subscribing;
mod trader;
