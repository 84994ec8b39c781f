//! The code that the manual's pages on writing, placing, calling and testing grains show. `cargo xtask tidy` compares the
//! pages with these files word for word.

pub mod account;
pub mod auction;
pub mod board;
pub mod cart;
pub mod exchange;
pub mod guild;
pub mod inn;
pub mod news;
pub mod oracle;
pub mod orders;
pub mod places;
pub mod process;
pub mod race;
pub mod tab;
