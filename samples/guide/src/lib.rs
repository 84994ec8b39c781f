//! The code that `docs/grains.md`, `docs/calling.md`, `docs/reminders.md` and `docs/testing.md` show. `cargo xtask tidy`
//! compares the pages with these files word for word.

pub mod account;
pub mod board;
pub mod cart;
pub mod exchange;
pub mod inn;
#[cfg(test)]
mod tests;
