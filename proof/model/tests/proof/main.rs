//! The models, explored to their bounds; and each rule switched off, which must be seen.

mod commit;
mod grain;
mod queue;
mod resharding;
mod session;
mod shard;
mod store;
mod stream;
mod timed;
