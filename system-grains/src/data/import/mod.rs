//! Imports states and tables from the lines of an export, in steps of bounded size.
//!
//! Only a grain's own node may write its data. So each step cuts a `batch` of lines into one `piece` for each grain, and
//! sends the pieces to their nodes concurrently. There a `plan` compares the piece with what is stored, and writes what
//! differs.
//!
//! Invariants:
//!
//! - An import can be repeated: a state that has the file's value already is left as it is.
//! - Without `overwrite`, a piece that conflicts with a stored value is not written, and neither are that grain's later
//!   pieces.
//! - A piece is one commit in each store that has commits. A table that takes several pieces counts as void until its last
//!   one, so its grain never loads half of it.
//! - The cluster's counters are not lowered without `rewind`, because a sequence would give out ids twice (H4).
//! - Once a topic is stored as the file has it, the grains that the import adds publish no change to it. It has their
//!   changes already, and a new one would activate its partition and subscribers before the rest of their lines are stored.
//!   So `milletctl` sends the partitions first, in a pass of their own.
//!
//! For example, an import of 1,000 players is interrupted after 600, and is started again. It counts those 600 as unchanged,
//! and writes the other 400. A player whose state has changed in between is listed as kept.

mod batch;
pub(crate) mod piece;
pub(crate) mod plan;

use std::collections::BTreeSet;

use batch::{Batch, Position};
use futures::{StreamExt as _, stream};
use millet_core::{BoxFuture, GrainId};
pub use piece::ImportOptions;
use piece::{Outcome, Piece, Verdict};

use crate::data::{error::DataError, line::KeyKinds, token};

/// The grains that are written at a time, so that stores can group their commits. A node takes 256 orders for a type.
pub(crate) const AT_ONCE: usize = 64;

/// Brings a piece to its grain's holder.
pub(crate) type Deliver<'a> =
    &'a (dyn Fn(GrainId, Piece) -> BoxFuture<'a, Result<Outcome, DataError>> + Sync);

/// One step of an import.
#[derive(Default, Debug)]
pub struct Imported {
    /// So many bytes of the lines are done. The next step begins with the others.
    pub taken_bytes: usize,
    /// What the next step needs.
    pub token: String,
    /// Grains that were written.
    pub written_count: u64,
    /// Grains that had these values already.
    pub unchanged_count: u64,
    /// Grains that have other values, and keep them.
    pub kept: Vec<GrainId>,
    /// As `TYPE STATE`, in a dry run: what would be overwritten in some grain, although it never goes back otherwise.
    pub rewound: BTreeSet<String>,
    /// Counters would have gone down, and stay as they are.
    pub has_kept_counters: bool,
}

pub(crate) async fn step(
    lines: &str,
    is_last: bool,
    token: &str,
    kinds: KeyKinds<'_>,
    deliver: Deliver<'_>,
) -> Result<Imported, DataError> {
    let Batch { pieces, taken_bytes, mut position, is_unfinished, .. } =
        Batch::cut(lines, is_last, token::decode(token)?.unwrap_or_default(), kinds)?;
    let one = |(grain, piece): (GrainId, Piece)| -> BoxFuture<'_, Result<_, DataError>> {
        Box::pin(async move {
            let is_decided = piece.entries.is_empty() || piece.earlier.verdict == Verdict::Kept;
            Ok((grain.clone(), if is_decided { piece.earlier } else { deliver(grain, piece).await? }))
        })
    };
    let mut outcomes =
        stream::iter(pieces.into_iter().map(one).collect::<Vec<_>>()).buffered(AT_ONCE).boxed();
    let mut done = Imported { taken_bytes, ..Imported::default() };
    while let Some((grain, mut outcome)) = outcomes.next().await.transpose()? {
        let states = std::mem::take(&mut outcome.rewound);
        done.has_kept_counters |= std::mem::take(&mut outcome.has_kept_counters);
        done.rewound.extend(states.iter().map(|state| format!("{} {state}", grain.ty)));
        if !is_unfinished {
            position.note(&grain, outcome.verdict);
        }
        match outcome.verdict {
            _ if is_unfinished => position.grain = Some((grain, outcome)),
            Verdict::Written => done.written_count += 1,
            Verdict::Unchanged => done.unchanged_count += 1,
            Verdict::Kept => done.kept.push(grain),
        }
    }
    if is_last && taken_bytes == lines.len() {
        // The token may begin another pass over the file.
        position.line_count = 0;
    }
    Ok(Imported { token: token::encode(&position), ..done })
}

/// Cuts all lines of one grain into pieces.
pub(crate) fn pieces_of(grain: &GrainId, mut lines: &str, first_line: u64) -> Result<Vec<Piece>, DataError> {
    let (mut position, mut pieces) = (Position::default(), Vec::new());
    position.line_count = first_line.saturating_sub(1);
    while !lines.is_empty() {
        let batch = Batch::cut(lines, true, position, &|_| Some(grain.key.kind()))?;
        for (named, piece) in batch.pieces {
            if named != *grain {
                return Err(DataError::Invalid(format!(
                    "the lines of {grain} have one of {named}; remove it"
                )));
            }
            pieces.push(piece);
        }
        (lines, position) = (&lines[batch.taken_bytes..], batch.position);
        position.grain = batch.is_unfinished.then(|| (grain.clone(), Outcome::default()));
    }
    Ok(pieces)
}
