//! The boards on which each user has a score, so that an erasure reaches only those.
//!
//! A board sends each new and each removed entry here. It keeps no index unless the GM's tools are installed.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use millet::all::*;

use crate::keys::sharded;

/// Users are spread over so many grains. Stored rows depend on the number.
const BUCKETS: u64 = 64;
/// Rows of one user that one turn reads. Each may cause a send.
const PAGE_ROWS: usize = 1_000;

/// The resource that says whether boards keep the index.
pub(crate) struct KeepsIndex(pub bool);

/// A user, a hash of the board's key, and a season. The key itself may be too long.
type RowId = (String, u64, u64);

#[derive(Grain)]
#[grain(options = sharded())]
pub struct ScoreIndex {
    // Few rows are read twice.
    #[state("boards", cache_bytes(16 << 10))]
    boards: PagedTable<RowId, String>,
}

#[millet::grain(name = "kit.ScoreIndex", key = int)]
impl ScoreIndex {
    /// Notes whether a board has these entries, each a season and a user.
    async fn record(
        &mut self,
        board: String,
        entries: Vec<(u64, String)>,
        exist: bool,
    ) -> Result<(), PlatformError> {
        let board_hash = hash(&board);
        let ids = Vec::from_iter(entries.into_iter().map(|(season, user)| (user, board_hash, season)));
        if exist {
            self.boards.insert_all(ids.into_iter().zip(std::iter::repeat(board))).await
        } else {
            self.boards.remove_all(ids).await
        }
    }

    async fn boards(&self, user: String) -> Result<BTreeSet<String>, PlatformError> {
        Ok(self.page(&user).await?.1)
    }

    /// Removes a user from all these boards. Send it, so that it follows the entries that are on their way.
    async fn remove_scores(&mut self, ctx: &Ctx<Self>, user: String) -> Result<(), PlatformError> {
        let (ids, boards) = self.page(&user).await?;
        for board in boards {
            ctx.send::<super::RankService>(&board).remove(user.clone())?;
        }
        if ids.len() == PAGE_ROWS {
            ctx.send::<ScoreIndex>(ctx.key()).remove_scores(user)?;
        }
        self.boards.remove_all(ids).await
    }
}

impl ScoreIndex {
    async fn page(&self, user: &str) -> Result<(Vec<RowId>, BTreeSet<String>), PlatformError> {
        let ids = (user.to_owned(), 0, 0)..=(user.to_owned(), u64::MAX, u64::MAX);
        Ok(self.boards.range(ids, PAGE_ROWS).await?.into_iter().unzip())
    }
}

/// The key of the grain that has this user.
pub(crate) fn bucket(user: &str) -> u64 {
    hash(user) % BUCKETS
}

/// Whether every new entry reaches the index. A node of 0.1.1 sends none.
pub(super) fn is_reliable(ctx: &Ctx<impl Grain>) -> bool {
    is_kept(ctx) && !ctx.detached().has_old_nodes()
}

/// Tells the index of a board's new entries.
pub(super) fn insert(ctx: &Ctx<impl Grain>, entries: Vec<(u64, String)>) -> Result<(), PlatformError> {
    send(ctx, entries, true)
}

/// Tells the index of entries that a board no longer has.
pub(super) fn remove(ctx: &Ctx<impl Grain>, entries: Vec<(u64, String)>) -> Result<(), PlatformError> {
    send(ctx, entries, false)
}

fn send(ctx: &Ctx<impl Grain>, entries: Vec<(u64, String)>, exist: bool) -> Result<(), PlatformError> {
    if !is_kept(ctx) {
        return Ok(());
    }
    let mut buckets = BTreeMap::<_, Vec<_>>::new();
    entries.into_iter().for_each(|entry| buckets.entry(bucket(&entry.1)).or_default().push(entry));
    buckets.into_iter().try_for_each(|(bucket, entries)| {
        ctx.send::<ScoreIndex>(bucket).record(ctx.text_key().to_owned(), entries, exist)
    })
}

fn is_kept(ctx: &Ctx<impl Grain>) -> bool {
    ctx.resource::<KeepsIndex>().is_ok_and(|keeps| keeps.0)
}

fn hash(text: &str) -> u64 {
    u64::from_be_bytes(*digest(&SHA256, text.as_bytes()).as_ref().first_chunk().expect("it has 32 bytes"))
}
