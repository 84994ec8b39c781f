//! Grain state in PostgreSQL. docs/postgres.md has the setup, the schema and the rules P1 to P10.
//!
//! - `store`: the [`PostgresStore`], which sends each operation to the built-in store or to the database.
//! - `watch` finds the primary and its owner, `history` decides what a change of them means, `admin`, `health` and
//!   `findings` serve operators, and `moving` copies from the built-in store.
//! - `reader` reads a restored copy, without a cluster.
//! - `link`: the database while nothing about it changes, with `groups` for operations on states and `reads` for pages.
//! - `pool`, `connection`, `schema`, `numbers`, `codec`, `settings`: how to talk to it.
//!   The folder `sql` has what runs in the server.

mod admin;
mod codec;
mod connection;
mod deps;
mod error;
mod findings;
mod groups;
mod health;
mod history;
mod link;
mod moving;
mod numbers;
mod pool;
mod reader;
mod reads;
mod schema;
mod settings;
mod stats;
mod store;
mod watch;

pub use self::{
    deps::{Deps, Dial, Socket},
    error::Error,
    reader::DatabaseReader,
    schema::{check, drop_schema},
    settings::Settings,
    stats::Stats,
    store::PostgresStore,
};
