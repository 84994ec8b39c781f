//! Indexes: what a page of a query costs, and what an index adds to a save. `orders` has their grains.

pub mod page;
pub mod save;
