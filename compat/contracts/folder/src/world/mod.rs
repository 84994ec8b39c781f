//! Passes a type on under another name.

mod spot;

pub use crate::world::spot::Spot as Place;
