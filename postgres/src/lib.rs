//! Grain state in PostgreSQL. contributing/postgres.md has the schema and the rules P1 to P10.
//!
//! The store must refuse a grain's former owner, keep up with many small writes, and notice when a failover has lost
//! some. It uses these techniques:
//!
//! - **Fencing tokens.** A state has a *floor*: the lowest token that may still write it. A new owner raises the floor,
//!   and the server checks floor and version in the transaction of each write (P1).
//! - **Group commit.** Concurrent operations share one statement (`groups`, P4).
//! - **A stamp.** It names the schema, its owner's era, the phase of the move, and the server's timeline and start
//!   time. The pool's statements carry it, and the server refuses them if it has changed (P6).
//! - **Marks.** Each connection counts its write transactions in a row of its own. A count that is too low proves that
//!   the server has lost acknowledged writes (`history`).
//!
//! Invariants:
//!
//! - A write is one call of a procedure, which commits before it answers. So a paused node holds no lock (P2).
//! - A write that may have been committed is reported as `Unknown`, never as failed (P8, P10).
//! - After a failover, a loss or an adoption, earlier activations are refused: what they have read may be gone (P5,
//!   P6).
//!
//! The path of a save:
//!
//! ```plain
//! store       chooses the database, or the built-in store until that is sealed
//! link        puts the commit into a queue
//! groups      batches it with others, and encodes the batch as arrays
//! pool        takes a connection, and adds the stamp
//! sql/        checks stamp, floors and versions, writes, and commits
//! ```
//!
//! | modules | purpose |
//! |---|---|
//! | `watch`, `history` | find the primary and its owner, and decide what a change of them means |
//! | `admin`, `health`, `findings` | status and commands for operators |
//! | `moving` | the online migration from the built-in store |
//! | `indexes` | entries in one order across grains |
//! | `reads`, `reader` | lists over many grains; a restored copy, read without a cluster |
//! | `connection`, `settings`, `schema`, `numbers`, `codec` | login, URL, schema and stored forms |

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

mod admin;
mod codec;
mod connection;
mod deps;
mod error;
mod findings;
mod groups;
mod health;
mod history;
mod indexes;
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
