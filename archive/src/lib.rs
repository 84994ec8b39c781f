//! The archive of the built-in store (G17): copies of the whole store, and the committed log between them, in a folder
//! or in S3. docs/operate/archive.md is the manual. Only `milletctl` uses this crate, so none of it is a stable interface.
//!
//! This is the point-in-time recovery of databases. A *base* is a backup. A *piece* is a run of committed entries of both
//! Raft groups, with the times at which they were applied. A restore loads a base, and applies the pieces that follow it
//! up to the last entry before its time. An entry is one or more whole commits, so no transaction is cut (A3).
//!
//! ```plain
//! CLUSTER.GENERATION/bases/TIME-…    the checksums of a base's parts; written last
//! CLUSTER.GENERATION/parts/TIME-ID/N 8 MiB of a backup, which may be encrypted
//! CLUSTER.GENERATION/log/INDEXES-…   one piece, about every second
//! ```
//!
//! Invariants:
//!
//! - The archiver only reads. Members keep the log for it within a bound; beyond that there is a *gap* (A1).
//! - An object's name ends in the checksum of its bytes, or is listed with it in such an object. So no write changes an
//!   object, no store needs conditional writes, and two archivers only write pieces that overlap (A2).
//! - Names say all that the archiver needs to go on, so it needs no private key and no disk.
//!
//! - `names`, `catalog`: the objects, which moments they can restore, and which have expired. Pure.
//! - `bucket`, `keys`: the libraries for storage and encryption.
//! - `archiver`: what writes. `fetch`, `restore`: what reads.

mod archiver;
mod bucket;
mod catalog;
mod error;
mod fetch;
mod keys;
mod names;
mod restore;

pub use archiver::{Archiver, Backup, Figures, Members, Settings};
pub use bucket::Bucket;
pub use catalog::{Catalog, Span};
pub use error::Error;
pub use fetch::{Moment, Source};
pub use keys::{Encrypting, Identities, Recipients, generate_key};
pub use restore::{NewCluster, Restored, Workplace};
