//! The runtime's data structures: the `mailbox`, the catalog's hash `table`, the timer `wheel`, and an activation's
//! `timer_table`. They know nothing of grains, clocks or tasks.

pub mod mailbox;
pub mod table;
pub mod timer_table;
pub mod wheel;
