//! The runtime's data structures: the `mailbox`, the catalog's hash `table`, the timer `wheel`, and the `slab` of its entries.
//! They know nothing of grains, clocks or tasks.

pub mod mailbox;
pub mod slab;
pub mod table;
pub mod wheel;
