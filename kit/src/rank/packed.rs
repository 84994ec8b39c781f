//! Stores the entries that are in memory: buckets of users, and a journal of their later positions. Only a load reads them.
//!
//! An update appends a record to the season's own row. Every 64 records become a row of the journal. Then two buckets are
//! rewritten in rotation, and the row that all buckets have absorbed is removed. A user who comes or goes rewrites one
//! bucket, so the journal holds no ids.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::poll_fn,
    mem::take,
    ops::Range,
    sync::{Mutex, PoisonError},
    task::Poll,
};

use futures::future::maybe_done;
use millet::{RowValue, all::*};
use serde::{Deserialize, Serialize};

use super::{
    bucket::{BUCKET_SLOTS, Bucket, push_record, records},
    ranking::{Loader, Ranking},
    tree::{Position, damaged},
};

/// Records in a row of the journal. Stored rows depend on the number.
const ROW_RECORDS: u64 = 64;
/// Buckets that each such row rewrites, so the journal has a record for every fourth slot. Stored rows depend on it.
const ROW_BUCKETS: u32 = 2;
/// A turn takes no further entry once its buckets may have so many bytes: a third of a commit.
const TURN_BYTES: usize = 2 << 20;
/// Rows of each table that one step discards. Above 1,000, a table that becomes empty would leave them on disk for later.
const DISCARD_ROWS: usize = 512;
/// Rows in one read of a load. With usual ids, so many buckets fit into one page of the store.
const LOAD_ROWS: u64 = 160;
/// Reads that a load has under way, so that the store works while the node decodes.
const LOAD_READS: usize = 8;

/// A season, and a row's number in it.
type RowId = (u64, u64);

/// Describes a season's buckets and journal. It is in the season's row, and is rolled back with that.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Head {
    /// Of the whole season.
    pub update_count: u64,
    pub entry_count: u64,
    /// It has no entries and takes none. Its rows are being discarded.
    pub is_retired: bool,
    change_count: u64,
    bucket_count: u32,
    /// The last that the rotation has rewritten.
    rotated: u32,
    first_row: u64,
    record_count: u64,
    /// The records after the journal's last row.
    tail: String,
}

#[derive(Clone, Serialize, Deserialize)]
struct BucketRow {
    /// The `record_count` when it was written.
    as_of: u64,
    users: String,
    slots: String,
}

/// A turn changes a season between one [`begin`](Self::begin) and one [`finish`](Self::finish).
pub(super) struct Packed {
    buckets: PagedTable<RowId, BucketRow>,
    journal: PagedTable<RowId, String>,
    /// By season. A `&self` turn may be the first to notice a rollback.
    rankings: Mutex<BTreeMap<u64, Ranking>>,
    /// The buckets that `finish` writes.
    changed: BTreeSet<u32>,
}

impl Head {
    pub fn new(update_count: u64) -> Self {
        Self { update_count, ..Self::default() }
    }

    pub fn slot_count(&self) -> u32 {
        self.bucket_count * BUCKET_SLOTS as u32
    }

    fn rows(&self) -> Range<u64> {
        self.first_row..self.record_count / ROW_RECORDS
    }

    fn follow(&mut self, ranking: &Ranking) {
        (self.change_count, self.entry_count) = (ranking.change_count(), ranking.entry_count());
    }
}

impl Packed {
    pub fn declare(c: &mut Create<'_, impl Grain>) -> Self {
        Self {
            buckets: c.paged_table("buckets").cache_bytes(0),
            journal: c.paged_table("journal").cache_bytes(0),
            rankings: Mutex::default(),
            changed: BTreeSet::new(),
        }
    }

    pub fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit_table(&mut self.buckets);
        p.visit_table(&mut self.journal);
    }

    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    pub async fn load(&mut self, season: u64, head: &Head) -> Result<(), PlatformError> {
        let mut loader = Loader::new(self.buckets.len().min(head.bucket_count as usize));
        let covered = head.first_row.saturating_mul(ROW_RECORDS)..=head.record_count;
        scan(&self.buckets, season, 0..head.bucket_count.into(), |row: BucketRow| {
            covered.contains(&row.as_of).then_some(())?;
            loader.push_bucket(Bucket::decode(row.users, &row.slots)?, row.as_of)
        })
        .await?;
        let mut numbers = *covered.start()..head.record_count;
        let mut replay =
            |text: String| records(&text).try_for_each(|record| loader.replay(numbers.next()?, record?));
        scan(&self.journal, season, head.rows(), &mut replay).await?;
        replay(head.tail.clone()).filter(|()| numbers.is_empty()).ok_or_else(damaged)?;
        let ranking = loader.finish(head.change_count).await;
        let ranking = ranking.filter(|ranking| ranking.entry_count() == head.entry_count);
        self.rankings().insert(season, ranking.ok_or_else(damaged)?);
        Ok(())
    }

    /// Frees the memory of the other seasons. No rollback brings it back, so call this before the turn's changes.
    pub fn retain(&mut self, keeps: impl Fn(u64) -> bool) {
        self.rankings().retain(|season, _| keeps(*season));
    }

    pub fn read<T>(&self, season: u64, head: &Head, read: impl FnOnce(&mut Ranking) -> T) -> T {
        read(current(&mut self.rankings.lock().unwrap_or_else(PoisonError::into_inner), season, head))
    }

    pub fn begin(&mut self, season: u64, head: &Head) {
        current(self.rankings(), season, head).keep_changes();
        self.changed.clear();
    }

    /// Gives the user this position, or `UNRANKED`. Returns the user's slot.
    pub fn set(&mut self, season: u64, head: &mut Head, user: &str, position: Position) -> u32 {
        let ranking = current(self.rankings(), season, head);
        let known = ranking.slot_of(user);
        let slot = known.unwrap_or_else(|| ranking.add_user(user));
        ranking.set_position(slot, position);
        head.follow(ranking);
        if known.is_some() {
            self.append(season, head, slot, position);
        } else {
            self.changed.insert(slot / BUCKET_SLOTS as u32);
        }
        slot
    }

    /// Frees the user's slot, if there is one.
    pub fn remove(&mut self, season: u64, head: &mut Head, user: &str) {
        let ranking = current(self.rankings(), season, head);
        let Some(slot) = ranking.slot_of(user) else { return };
        ranking.remove_user(slot);
        head.follow(ranking);
        self.changed.insert(slot / BUCKET_SLOTS as u32);
    }

    /// Whether the turn's commit can take another change.
    pub fn has_room(&self, ranking: &Ranking) -> bool {
        let sizes = self.changed.iter().map(|number| ranking.bucket(*number).max_stored_bytes());
        sizes.sum::<usize>() < TURN_BYTES
    }

    /// Writes the changed buckets.
    pub fn finish(&mut self, season: u64, head: &mut Head) {
        for number in take(&mut self.changed) {
            let (users, slots) = current(self.rankings(), season, head).bucket(number).encode();
            let id = (season, number.into());
            if number < head.bucket_count {
                self.buckets.remove_unread(&id);
            } else {
                assert_eq!(number, head.bucket_count, "buckets come into use in their order");
                head.bucket_count += 1;
            }
            self.buckets.insert_unread(id, BucketRow { as_of: head.record_count, users, slots });
        }
    }

    /// Removes some rows of a retired head. True if none is left.
    pub fn discard_some(&mut self, season: u64, head: &mut Head) -> bool {
        for number in (0..head.bucket_count).rev().take(DISCARD_ROWS) {
            self.buckets.remove_unread(&(season, number.into()));
            head.bucket_count = number;
        }
        for number in head.rows().take(DISCARD_ROWS) {
            self.journal.remove_unread(&(season, number));
            head.first_row = number + 1;
        }
        head.bucket_count == 0 && head.rows().is_empty()
    }

    fn append(&mut self, season: u64, head: &mut Head, slot: u32, position: Position) {
        if self.changed.contains(&(slot / BUCKET_SLOTS as u32)) {
            return;
        }
        push_record(&mut head.tail, slot, position);
        head.record_count += 1;
        if !head.record_count.is_multiple_of(ROW_RECORDS) {
            return;
        }
        self.journal.insert_unread((season, head.rows().end - 1), take(&mut head.tail));
        for _ in 0..ROW_BUCKETS {
            head.rotated = (head.rotated + 1) % head.bucket_count;
            self.changed.insert(head.rotated);
        }
        // The buckets never become fewer. So each was written when the first of so many rows was complete, or later.
        if head.rows().end - head.first_row >= head.bucket_count.div_ceil(ROW_BUCKETS).into() {
            self.journal.remove_unread(&(season, head.first_row));
            head.first_row += 1;
        }
    }

    fn rankings(&mut self) -> &mut BTreeMap<u64, Ranking> {
        self.rankings.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The only way to a ranking, so nothing sees a change that was rolled back.
fn current<'a>(rankings: &'a mut BTreeMap<u64, Ranking>, season: u64, head: &Head) -> &'a mut Ranking {
    let ranking = rankings.entry(season).or_default();
    ranking.roll_back_to(head.change_count);
    ranking
}

/// Gives these rows to `accept` in their order. All must exist and be accepted.
async fn scan<V: RowValue + Clone>(
    table: &PagedTable<RowId, V>,
    season: u64,
    mut numbers: Range<u64>,
    mut accept: impl FnMut(V) -> Option<()>,
) -> Result<(), PlatformError> {
    let (mut reads, mut first) = (VecDeque::new(), numbers.start);
    while !numbers.is_empty() {
        while reads.len() < LOAD_READS && first < numbers.end {
            let end = numbers.end.min(first + LOAD_ROWS);
            let read = table.range((season, first)..(season, end), LOAD_ROWS as usize);
            reads.push_back(Box::pin(maybe_done(read)));
            first = end;
        }
        // `FuturesOrdered` would not start the new read until all finished ones are taken, and the store would be idle.
        let oldest = poll_fn(|cx| {
            reads.iter_mut().for_each(|read| _ = read.as_mut().poll(cx));
            reads[0].as_mut().take_output().map_or(Poll::Pending, Poll::Ready)
        });
        let rows = oldest.await?;
        reads.pop_front();
        if rows.len() as u64 != LOAD_ROWS.min(numbers.end - numbers.start) {
            return Err(damaged());
        }
        numbers.start += rows.len() as u64;
        rows.into_iter().try_for_each(|(_, row)| accept(row)).ok_or_else(damaged)?;
    }
    Ok(())
}
