//! `#[once]` methods (G11): idempotency keys.
//!
//! A caller whose request times out cannot know whether it took effect, so it retries. The retry must not take effect again.
//! Each request therefore has a key: the argument that `#[once(argument)]` names, or else the call's request id. The grain
//! stores the answer under that key, in its table `millet.requests`, and replays it to every retry.
//!
//! ```plain
//! redeem("r-17", 50)   no row: the method runs; one commit has the wallet and the answer
//! redeem("r-17", 50)   the row has the same digest of arguments: the stored answer; the method does not run
//! redeem("r-17", 99)   the row has another digest: BadArgument
//! ```
//!
//! Invariants:
//!
//! - The answer is in the same commit as the turn's changes, so the store has both or neither.
//! - No answer leaves before it is stored, not even a replayed one (Q1).
//! - A method's own error is an answer too, and an error of the platform is not. One exception is a message's own turn,
//!   whose failure stores nothing. Another is a turn that fails after a refused send, or after a failed call that
//!   no refund can have followed. It is rolled back. A callee at any depth that makes its own error of a failure answers with an error of the platform.
//! - An answer is kept for `requests_kept`. If a message has made the request, it is kept as long as that message, too
//!   (T14).
//!
//! A `#[transaction]` method without `#[once]` stores its answer too, if its caller's turn may run again and it commits a
//! change. So a retry repeats no transaction. One that refuses, only reads or is `#[idempotent]` stores nothing, and
//! runs again.
//!
//! `turn.rs` looks a request up, runs it and stores its answer. `table.rs` opens the table. `players.rs` limits the bytes
//! that one player can add, and `forget.rs` deletes expired answers.

mod forget;
mod players;
mod table;
mod turn;

pub(crate) use forget::without_answers;
pub use table::{SLOT, refusal_expiry_ms};
pub(crate) use turn::OnRefusal;
