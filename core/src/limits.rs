//! The general limits, each with its unit, the reason for its value and the error that a user sees.
//!
//! The client port's limits are in `ports/client/src/limits.rs`. Others stand beside the code that enforces them.

use std::time::Duration;

/// A grain key; longer ones are `BadKey`. Keys travel in every envelope.
pub const KEY_BYTES: usize = 1024;
/// Bytes of a question for health or reflection: a name. Anybody may send them, and the whole message is in memory
/// before a service sees it.
pub const QUESTION_BYTES: usize = 4096;
/// A grain type's name.
pub const TYPE_NAME_BYTES: usize = 128;
/// A cluster's id, its name in front: it stands in refusals and logs, which strangers must not fill.
pub const CLUSTER_NAME_BYTES: usize = 256;
/// A node's name, or one of its addresses: every member keeps them for every session, and tells every node.
pub const NODE_TEXT_BYTES: usize = 256;
/// A file that people write: settings, tokens, certificates. These take a few KiB; a larger one is the wrong file.
pub const TEXT_FILE_BYTES: usize = 1024 * 1024;
/// Arguments or result of one call between nodes: `TooLarge`. Bounds a frame's memory on both sides.
pub const MESSAGE_BYTES: usize = 4 * 1024 * 1024;
/// Arguments of a call from outside the cluster: `TooLarge`.
pub const API_MESSAGE_BYTES: usize = 1024 * 1024;
/// One value in a state store: `TooLarge`. It travels through the Raft log as one entry.
pub const STATE_BYTES: usize = 4 * 1024 * 1024;
/// The values, rows and messages of one commit together: `TooLarge`. With the rest of its batch it must fit into a log entry of 8 MiB.
pub const COMMIT_BYTES: usize = 6 * 1024 * 1024;
/// The states in a commit of one grain, and the grains of a transaction: `Invalid`.
/// Bounds what their names and keys add to a log entry.
/// Replicas check the limits of a commit when they read their log, so a change of one needs a feature level.
pub const COMMIT_PARTS: usize = 256;
/// The states in a commit of several grains: `Invalid`. Builds up to 0.1.1 take only [`COMMIT_PARTS`].
pub const TRANSACTION_PARTS: usize = 2 * COMMIT_PARTS;
/// The changed rows of one commit: `Invalid`. Bounds how long other commits wait for it.
pub const COMMIT_ROWS: usize = 10_000;
/// The messages that one commit sends and takes: `Invalid`. As [`COMMIT_ROWS`].
pub const COMMIT_MESSAGES: usize = 4096;
/// A row's encoded key: `TooLarge`. With a grain's key it fits into an index entry of PostgreSQL, which has 2,704 bytes.
pub const ROW_KEY_BYTES: usize = 1024;
/// The name of a state: `TooLarge`. It is part of every stored key.
pub const SLOT_BYTES: usize = 128;
/// An inbox with so many messages that have no time or are parked takes no further one without a time: `Full`. A dead
/// receiver must not fill the disk.
pub const INBOX_MESSAGES: usize = 10_000;
/// An inbox with so many messages that have a time or are parked takes no further one with a time: `Full`.
pub const INBOX_TIMED_MESSAGES: usize = 1_000_000;
/// The rows, states or messages that one read of a store returns.
pub const PAGE_ITEMS: usize = 1024;
/// A read of a store takes no further item after so many bytes.
pub const PAGE_BYTES: usize = 1024 * 1024;
/// Messages waiting for one activation, unless its type says otherwise: `Overloaded`.
pub const MAILBOX_MESSAGES: usize = 1024;
/// Bytes of the messages that wait on one node, in mailboxes or on their way out: `Overloaded`. A node with little memory
/// takes a [`share`].
pub const MAILBOX_BYTES: usize = 256 * 1024 * 1024;
/// Calls that whoever made a connection has given up, and whose answers may still come: an answer that is late is nobody's
/// fault. h2 by itself remembers 50 for a second, and ends the connection, with every other call on it, after some hundred
/// answers that it has forgotten the calls of.
pub const GIVEN_UP_CALLS: usize = 16_384;
/// See [`GIVEN_UP_CALLS`]: so long an answer may be on its way.
pub const GIVEN_UP_FOR: Duration = Duration::from_secs(10);
/// Frames of answers to calls that nobody remembers any more, in a connection's life.
pub const STRAY_FRAMES: usize = 65_536;
/// Calls a node has under way to one peer, shared out evenly to its lanes: `Overloaded`. A slow peer makes its
/// callers feel it.
pub const PENDING_CALLS_PER_PEER: usize = 65_536;
/// Tells of one node on their way to other nodes; more are `Overloaded`. As many as calls to one peer:
/// without an owner they wait for their deadline, and hold what they carry.
pub const TELLS: usize = 65_536;
/// Frames in a call chain (A calls B calls C …): `CallCycle`. Deeper chains are loops.
pub const CHAIN_FRAMES: usize = 32;
/// Entries and total bytes of a request's context.
pub const CONTEXT_ENTRIES: usize = 16;
/// Total bytes of a request's context.
pub const CONTEXT_BYTES: usize = 4096;
/// The one entry that a context may have beyond these limits. Millet adds it to the calls of work that may run again.
#[doc(hidden)]
pub const RETRY_ENTRY: &str = "millet.retry";
/// A call without a deadline of its own gets this one.
pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(10);
/// Longer deadlines are cut to this, unless the called type allows more.
pub const MAX_DEADLINE: Duration = Duration::from_secs(60);
/// The most that a type can allow. A call keeps its place in tables and buffers for so long.
pub const LONGEST_DEADLINE: Duration = Duration::from_secs(60 * 60);
/// How often the directory resends a call that was refused with `Moved` or `Fenced` before it asks the
/// metadata store, after which it resends once more (R13, R30).
pub const RESENDS: u32 = 2;
/// First polls of runs nested on one caller's stack; deeper ones go to the spawner.
pub const INLINE_DEPTH: u32 = 4;
/// Turns an activation runs before it yields to others on its thread.
pub const TURN_BUDGET: u32 = 64;
/// Routes a node remembers; the oldest are forgotten first. 1 M routes are about 100 MB.
pub const ROUTES: usize = 262_144;
/// Panics an activation may have within [`PANIC_WINDOW`] before its grain is quarantined.
pub const PANICS: u32 = 3;
/// See [`PANICS`]; also how long a quarantine lasts.
pub const PANIC_WINDOW: Duration = Duration::from_secs(60);
/// A shard's owner answers a revoke within this or keeps the shard (R8).
pub const REVOKE_BOUND: Duration = Duration::from_secs(10);
/// The runtime must run a probe task at least this often, or the keeper aborts the process (R26).
pub const WATCHDOG: Duration = Duration::from_secs(10);
/// Default time to live of a session.
pub const SESSION_TTL: Duration = Duration::from_secs(4);
/// Idle activations are ended after this, unless their type says otherwise.
pub const IDLE_AFTER: Duration = Duration::from_secs(15 * 60);
/// Shards of one stub type.
pub const SHARDS: u32 = 65_536;
/// Operations in one batch to the metadata or state store.
pub const BATCH_OPS: usize = 512;
/// Ended sessions and other changes a metadata member keeps for watchers; older: resync.
pub const WATCH_EVENTS: usize = 16_384;
/// Living sessions of one cluster; more are refused at open. A Tick looks at every one of them.
pub const SESSIONS: usize = 4096;
/// Process starts whose last session has ended and whose repeated `OpenSession` is still recognised (R7).
pub const ENDED_INCARNATIONS: usize = 4096;
/// Grain types of one cluster; a node that declares more is not eligible for them.
pub const TYPES: usize = 4096;
/// Shards of all types together: 32 bytes each in every member and node.
pub const TOTAL_SHARDS: usize = 1_048_576;
/// Shortest and longest time to live of a session; wishes beyond are cut. Below the shortest no
/// failover of the metadata leader fits, beyond the longest a dead node's grains are gone too long.
pub const SESSION_TTL_MIN: Duration = Duration::from_millis(500);
/// The longest time to live of a session; a longer wish is cut to this.
pub const SESSION_TTL_MAX: Duration = Duration::from_secs(60);
/// Snowflake worker ids: 10 bits.
pub const WORKERS: u16 = 1024;
/// How far above the leader's wall clock a snowflake reservation may be (R33); beyond: refused, the node
/// issues no ids until its clock is right.
pub const RESERVE_AHEAD: Duration = Duration::from_secs(60);
/// Ownership changes a metadata member remembers for people who ask who held what; older: "history
/// since revision R".
pub const HISTORY: usize = 65_536;
/// Nodes whose sessions died young that are remembered (R27); the oldest are forgotten first.
pub const YOUNG_NODES: usize = 1024;
/// A session that expires within this after its first renewal died young (R27).
pub const YOUNG: Duration = Duration::from_secs(30);
/// The wait after the second young death in a row; doubles with each further one (R27).
pub const YOUNG_WAIT: Duration = Duration::from_secs(5);
/// See [`YOUNG_WAIT`]: never longer than this.
pub const YOUNG_WAIT_MAX: Duration = Duration::from_secs(120);
/// Shards of one type under hand-over at a time: callers of few shards wait at once.
pub const REVOKING_PER_TYPE: usize = 16;
/// Repeats of one keepalive that wait for its answer at the leader; the oldest is dropped (R5).
pub const KEEPALIVE_WAITERS: usize = 16;
/// Decisions about shards in one log entry.
pub const DECISIONS: usize = 4096;

/// Targets of one call to many grains: `TooLarge`, before any is called.
pub const TARGETS: usize = 65_536;
/// How many of them are called at a time.
pub const TARGETS_AT_ONCE: usize = 256;
/// Grains that a leaving node migrates at a time. The others go on serving meanwhile.
pub const MIGRATIONS: usize = 256;
/// Images of migrating grains that a node keeps until their leases arrive. It refuses more.
pub const IMAGES: usize = 16_384;
/// See [`IMAGES`]: their bytes.
pub const IMAGES_BYTES: usize = 128 * 1024 * 1024;

/// How much a cache or queue may hold: `most`, or one part in `parts` of the `memory` that the process may use if that is
/// less. Whoever needs more than its memory is killed, by the kernel and in the middle of its work.
pub fn share(most: usize, memory: Option<u64>, parts: u64) -> usize {
    let part = memory.map(|bytes| usize::try_from(bytes / parts).unwrap_or(usize::MAX));
    part.map_or(most, |part| part.min(most))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_follows_the_memory_and_never_exceeds_what_is_useful() {
        assert_eq!(share(100, None, 4), 100);
        assert_eq!(share(100, Some(1_000), 4), 100);
        assert_eq!(share(100, Some(200), 4), 50);
    }
}
