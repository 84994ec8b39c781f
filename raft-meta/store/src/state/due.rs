//! Finds the receivers of due and of parked messages, at a cost that follows what it finds.
//!
//! A page must go on after a grain, and an index by time has no such place. So inboxes lie in buckets, each with its own
//! index. Receivers are listed bucket by bucket, and sorted within one.

use std::{collections::BTreeMap, io};

use millet_core::{
    GrainId,
    limits::{PAGE_BYTES, PAGE_ITEMS},
    store::MessageId,
};
use millet_proto::state::Found;

use super::{
    keys::{self, joined, under},
    walk::Scanner,
};
use crate::engine::successor;

/// If a bucket's index has more due rows than this, its inboxes are read instead.
const SORTED_ROWS: usize = 1024;

/// The grains that have a message due at `now_ms`.
pub(super) fn due(
    scanner: &Scanner<'_>,
    now_ms: u64,
    after: Option<&GrainId>,
    limit: usize,
) -> io::Result<Found> {
    let mut search = Search::new(scanner, limit);
    for bucket in buckets(scanner, after) {
        let (bucket, earliest_ms) = bucket?;
        let after = after.filter(|grain| keys::bucket(grain) == bucket);
        if earliest_ms <= now_ms && search.add_due(bucket, now_ms, after)? {
            break;
        }
    }
    Ok(search.end())
}

/// The grains that have a parked message. These all have one time, so the index has them in order.
pub(super) fn parked(scanner: &Scanner<'_>, after: Option<&GrainId>, limit: usize) -> io::Result<Found> {
    let mut search = Search::new(scanner, limit);
    let lowest =
        after.map(|grain| successor(&keys::time_key(grain, MessageId::NEVER_MS))).unwrap_or_default();
    for bucket in buckets(scanner, after) {
        let all = under(&keys::time_prefix(bucket?.0, MessageId::NEVER_MS));
        let rows = scanner.walk(all.start.max(lowest.clone())..all.end);
        if search.add(rows.map(|row| Ok((keys::parse_time_key(&row?.0)?.0, true))))? {
            break;
        }
    }
    Ok(search.end())
}

/// The buckets that have messages, from that of `after` on, each with its earliest time.
fn buckets(scanner: &Scanner<'_>, after: Option<&GrainId>) -> impl Iterator<Item = io::Result<(u8, u64)>> {
    let prefix = |bucket| joined(keys::TIMES, &[bucket]);
    let before = after.and_then(|grain| keys::bucket(grain).checked_sub(1));
    scanner.groups(keys::TIMES, before.map(prefix), move |key| {
        let (grain, due_ms) = keys::parse_time_key(key)?;
        let bucket = keys::bucket(&grain);
        Ok((prefix(bucket), (bucket, due_ms)))
    })
}

/// One answer. Its methods return whether it is full.
struct Search<'a> {
    scanner: &'a Scanner<'a>,
    limit: usize,
    most_bytes: usize,
    grains: Vec<GrainId>,
    resume_after: Option<GrainId>,
}

impl<'a> Search<'a> {
    fn new(scanner: &'a Scanner<'a>, limit: usize) -> Self {
        let (limit, most_bytes) = (limit.clamp(1, PAGE_ITEMS), scanner.spent_bytes() + 2 * PAGE_BYTES);
        Self { scanner, limit, most_bytes, grains: Vec::new(), resume_after: None }
    }

    fn add_due(&mut self, bucket: u8, now_ms: u64, after: Option<&GrainId>) -> io::Result<bool> {
        let (scanner, after, mut sorted) = (self.scanner, after.map(keys::inbox_prefix), BTreeMap::new());
        let times = keys::time_prefix(bucket, 0)..under(&keys::time_prefix(bucket, now_ms)).end;
        for (count, row) in scanner.walk(times).enumerate() {
            if count == SORTED_ROWS {
                // The first message of an inbox is its earliest.
                return self.add(scanner.groups(&joined(keys::MESSAGES, &[bucket]), after, |key| {
                    let (grain, first) = keys::parse_message_key(key)?;
                    Ok((keys::inbox_prefix(&grain), (grain, first.due_ms <= now_ms)))
                }));
            }
            let grain = keys::parse_time_key(&row?.0)?.0;
            sorted.insert(keys::inbox_prefix(&grain), grain);
        }
        let later = sorted.into_iter().filter(|(inbox, _)| Some(inbox) > after.as_ref());
        self.add(later.map(|(_, grain)| Ok((grain, true))))
    }

    /// Takes grains in their order, each with whether it is wanted.
    fn add(&mut self, grains: impl Iterator<Item = io::Result<(GrainId, bool)>>) -> io::Result<bool> {
        for grain in grains {
            let (grain, is_wanted) = grain?;
            self.grains.extend(is_wanted.then(|| grain.clone()));
            if self.grains.len() == self.limit || self.scanner.spent_bytes() >= self.most_bytes {
                self.resume_after = Some(grain);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn end(self) -> Found {
        Found::Due { grains: self.grains, resume_after: self.resume_after }
    }
}
