//! Stored data: `milletctl data` and `milletctl store` on real nodes, and what programs do with the same grain.

mod commands;
mod hero;
mod programs;
