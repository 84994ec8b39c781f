//! The code that `docs/grains.md`, `docs/calling.md` and `docs/testing.md` show. `cargo xtask tidy` compares the
//! pages with these files word for word.

pub mod account;
pub mod board;
pub mod cart;
pub mod exchange;
#[cfg(test)]
mod tests;
