//! The writer thread: writes the queued operations as one batch, syncs once and notifies the callers.
//! Batch n+1 is written only after the sync of batch n returned (R20).

use std::{collections::BTreeMap, io, sync::Arc};

use bytes::Bytes;
use millet_core::sabotage;

use super::{
    Done, GroupId,
    current::Current,
    index::{EntryRef, Freed, Location},
    options::WalOptions,
    queue::{Op, Shared},
    record::{self, Header, Kind, Record, SEGMENT_HEADER},
    segment::{Fatal, Maker, read_record},
};

/// With more segments than this, the oldest one is compacted if it is sparse.
const CROWDED_SEGMENTS: usize = 4;
/// A sparse segment has at most this many bytes of live entries.
const SPARSE_BYTES: u64 = 4 << 20;

pub(super) struct Writer {
    shared: Arc<Shared>,
    maker: Maker,
    options: WalOptions,
    current: Option<Current>,
    next_batch: u64,
    /// Each group's durable purge mark, vote and committed position. A new segment begins with them.
    durable: BTreeMap<GroupId, Marks>,
    /// Committed positions that wait for the next batch: they need no sync of their own, and an
    /// unsynced batch may not be followed by another.
    committed: BTreeMap<GroupId, Bytes>,
    buffer: Vec<u8>,
    /// Set when a new segment begins. Only then is the oldest one considered for compaction.
    rolled: bool,
    lock: Option<Box<dyn Send + Sync>>,
}

#[derive(Default)]
struct Marks {
    purged: Option<(u64, Bytes)>,
    vote: Option<Bytes>,
    committed: Option<Bytes>,
}

/// One record of a batch, before it is encoded.
struct Line<'a> {
    kind: Kind,
    group: GroupId,
    index: u64,
    payload: &'a [u8],
    /// The slot, for entries.
    slot: u64,
    /// The segment that a moved entry comes from.
    moved_from: Option<u64>,
}

impl<'a> Line<'a> {
    fn plain(kind: Kind, group: GroupId, index: u64, payload: &'a [u8]) -> Self {
        Self { kind, group, index, payload, slot: 0, moved_from: None }
    }
}

impl Writer {
    pub fn new(shared: Arc<Shared>, maker: Maker, options: WalOptions, lock: Box<dyn Send + Sync>) -> Self {
        let durable = shared.with(|m| {
            m.index
                .groups
                .iter()
                .map(|(id, g)| {
                    (
                        *id,
                        Marks {
                            purged: g.purged.clone(),
                            vote: g.vote.clone(),
                            committed: g.committed.clone(),
                        },
                    )
                })
                .collect()
        });
        Self {
            shared,
            maker,
            options,
            current: None,
            next_batch: 1,
            durable,
            committed: BTreeMap::new(),
            buffer: Vec::new(),
            rolled: false,
            lock: Some(lock),
        }
    }

    /// Begins a new segment; recovered ones are never appended to. At this point everything in the index is durable.
    pub fn start(&mut self, sequence: u64, batch: u64) -> Result<(), Fatal> {
        self.next_batch = batch;
        // Within one opening, incarnations differ and batch numbers rise, so no old record passes for a new one (R20).
        self.maker.reuse_only_from(sequence)?;
        self.roll(sequence, self.options.first_segment_bytes, 0)?;
        self.reclaim_segments()
    }

    /// Writes batches until the log is closed.
    pub fn run(mut self) -> impl Future<Output = ()> + Send {
        let end = End(self.shared.clone());
        let lock = self.lock.take();
        async move {
            let _end = end;
            // The lock is released before `End` reports that the log is closed.
            let _lock = lock;
            self.rounds().await;
        }
    }

    async fn rounds(&mut self) {
        let shared = self.shared.clone();
        while let Some(work) = shared.take(self.options.batch_bytes).await {
            let (ops, dones): (Vec<Op>, Vec<Done>) = work.into_iter().unzip();
            let result =
                self.shared.check().and_then(|()| self.commit(&ops).map_err(|fatal| self.stop(&fatal)));
            for (op, done) in ops.into_iter().zip(dones) {
                done(match (&result, op) {
                    (_, Op::Refused(error)) => Err(error),
                    (Err(e), _) => Err(io::Error::new(e.kind(), e.to_string())),
                    (Ok(()), _) => Ok(()),
                });
            }
            if result.is_ok()
                && let Err(fatal) = self.reclaim_segments()
            {
                self.stop(&fatal);
            }
        }
        // Without a final batch, damage in the last acknowledged one would look like a torn tail.
        if self.shared.check().is_ok()
            && let Err(fatal) = self.close().and_then(|()| self.erase_purged())
        {
            self.stop(&fatal);
        }
    }

    /// Stops the log for ever; returns the error that callers get.
    fn stop(&self, (path, error): &Fatal) -> io::Error {
        self.shared.fail(path, error);
        self.shared.check().err().unwrap_or_else(|| io::Error::other("the log has stopped"))
    }

    /// Makes operations durable, and says so in the index.
    fn commit(&mut self, ops: &[Op]) -> Result<(), Fatal> {
        for op in ops {
            if let Op::Committed { group, committed } = op {
                self.committed.insert(*group, committed.clone());
            }
        }
        if ops.iter().all(|op| matches!(op, Op::Committed { .. } | Op::Refused(_))) {
            return Ok(());
        }
        let committed = std::mem::take(&mut self.committed);
        let mut lines: Vec<Line<'_>> = Vec::new();
        let mut freed: Vec<&Freed> = Vec::new();
        for op in ops {
            match op {
                Op::Append { group, entries, ids } => {
                    lines.extend(entries.iter().zip(ids).map(|(e, id)| Line {
                        slot: *id,
                        ..Line::plain(Kind::Entry, *group, e.index, &e.payload)
                    }));
                }
                Op::Truncate { group, last_kept, freed: f } => {
                    lines.push(Line::plain(Kind::Truncate, *group, *last_kept, &[]));
                    freed.push(f);
                }
                Op::Purge { group, upto, mark, freed: f } => {
                    lines.push(Line::plain(Kind::Purge, *group, *upto, mark));
                    freed.push(f);
                }
                Op::Vote { group, vote } => lines.push(Line::plain(Kind::Vote, *group, 0, vote)),
                Op::Committed { .. } | Op::Roll | Op::Refused(_) => {}
            }
        }
        lines.extend(committed.iter().map(|(group, c)| Line::plain(Kind::Committed, *group, 0, c)));
        self.write(&lines)?;
        note(&mut self.durable, ops, &committed);
        self.shared.with(|m| {
            for (segment, count) in freed.into_iter().flatten() {
                if let Some(s) = m.segments.get_mut(segment) {
                    s.live -= count;
                }
            }
        });
        if ops.iter().any(|op| matches!(op, Op::Roll)) {
            self.erase_purged()?;
            self.roll(self.next_sequence(), self.options.segment_bytes, 0)?;
            // Moving the oldest entries now would carry them into the new segment.
            self.rolled = false;
        }
        Ok(())
    }

    /// Ends the current segment, and removes the purged entries that it and the spares still hold. The segments so far
    /// will be deleted, so that reuse does not delay erasure.
    fn erase_purged(&mut self) -> Result<(), Fatal> {
        if let Some(current) = &mut self.current {
            current.cut_old_bytes().map_err(|e| (current.path.clone(), e))?;
        }
        let next = self.next_sequence();
        self.maker.reuse_only_from(next)
    }

    fn next_sequence(&self) -> u64 {
        self.current.as_ref().map_or(1, |c| c.sequence + 1)
    }

    /// Writes one batch and syncs it.
    fn write(&mut self, lines: &[Line<'_>]) -> Result<(), Fatal> {
        if lines.is_empty() {
            return Ok(()); // appends of no entries
        }
        let bytes: usize = lines.iter().map(|l| record::size(l.payload.len())).sum();
        if self.current.as_ref().is_none_or(|c| c.used + bytes as u64 > c.size) {
            self.roll(self.next_sequence(), self.options.segment_bytes, bytes)?;
        }
        let current = self.current.as_mut().expect("a log that has started has a segment");
        let at = current.used;
        self.buffer.clear();
        encode(&mut self.buffer, current.incarnation, self.next_batch, lines);
        let began = self.options.syncs.as_ref().map(|syncs| syncs.clock.monotonic());
        let written = current.append(&mut self.buffer);
        let durable = written.and_then(|()| {
            sabotage!(LogSync, return Ok(()));
            current.file.sync_data()
        });
        durable.map_err(|e| (current.path.clone(), e))?;
        if let (Some(syncs), Some(began)) = (&self.options.syncs, began) {
            syncs.times.record(syncs.clock.monotonic().saturating_sub(began));
        }
        self.next_batch += 1;
        let segment = current.sequence;
        // One huge batch must not keep its memory for ever.
        self.buffer.shrink_to(self.options.batch_bytes);
        self.record_locations(segment, at, lines);
        Ok(())
    }

    /// Tells the index where the entries of a durable batch lie.
    fn record_locations(&self, segment: u64, at: u64, lines: &[Line<'_>]) {
        self.shared.with(|m| {
            let mut offset = at;
            for l in lines {
                let len = u32::try_from(l.payload.len()).expect("checked when appended");
                if matches!(l.kind, Kind::Entry | Kind::Moved)
                    && m.index
                        .set_location(l.group, l.index, l.slot, Location { segment, offset, len })
                        .is_ok()
                {
                    m.segments.get_mut(&segment).expect("the segment being written").live += 1;
                    if let Some(old) = l.moved_from.and_then(|old| m.segments.get_mut(&old)) {
                        old.live -= 1;
                    }
                }
                offset += record::size(l.payload.len()) as u64;
            }
            m.index.evict();
        });
    }

    /// Goes on in a new segment of `size` bytes, or of more if the next batch needs it. It starts with everything that
    /// older segments hold besides entries, so that they can go.
    fn roll(&mut self, sequence: u64, size: u64, batch_bytes: usize) -> Result<(), Fatal> {
        if let Some(full) = &mut self.current {
            full.zero_old_bytes().map_err(|e| (full.path.clone(), e))?;
        }
        let incarnation = self.options.incarnation.wrapping_add(sequence);
        let header = Header { sequence, incarnation, first_batch: self.next_batch };
        let mut first = Vec::new();
        self.encode_carried(&mut first, incarnation);
        let size = size.max((SEGMENT_HEADER + first.len() + batch_bytes) as u64);
        let (segment, current) = self.maker.make(header, &first, size)?;
        if !first.is_empty() {
            self.next_batch += 1;
        }
        self.current = Some(current);
        self.shared.with(|m| m.segments.insert(sequence, segment));
        self.rolled = true;
        Ok(())
    }

    /// The groups' votes, committed positions and purge marks, as far as durable, as one batch.
    fn encode_carried(&self, to: &mut Vec<u8>, incarnation: u64) {
        let mut lines = Vec::new();
        for (group, marks) in &self.durable {
            lines.extend(
                marks.purged.iter().map(|(upto, mark)| Line::plain(Kind::Purge, *group, *upto, mark)),
            );
            lines.extend(marks.vote.iter().map(|v| Line::plain(Kind::Vote, *group, 0, v)));
            lines.extend(marks.committed.iter().map(|c| Line::plain(Kind::Committed, *group, 0, c)));
        }
        encode(to, incarnation, self.next_batch, &lines);
    }

    /// Retires segments without live entries, and compacts the oldest one if it is sparse.
    fn reclaim_segments(&mut self) -> Result<(), Fatal> {
        self.remove_empty_segments()?;
        if std::mem::take(&mut self.rolled) {
            while self.shared.with(|m| m.segments.len() > CROWDED_SEGMENTS) && self.move_oldest()? {
                self.remove_empty_segments()?;
            }
        }
        Ok(())
    }

    /// Removes empty segments oldest first, each durably before the next, so that a crash leaves no gap.
    fn remove_empty_segments(&mut self) -> Result<(), Fatal> {
        let current = self.current.as_ref().map_or(0, |c| c.sequence);
        while let Some(segment) = self.shared.with(|m| {
            let (sequence, _) = m.segments.first_key_value().filter(|(n, s)| **n < current && s.live == 0)?;
            let sequence = *sequence;
            m.segments.remove(&sequence)
        }) {
            let path = segment.path.clone();
            self.maker.retire(segment).map_err(|e| (path, e))?;
        }
        Ok(())
    }

    /// Rewrites the oldest segment's entries if they are few, so that a rarely written group does not pin old segments.
    fn move_oldest(&mut self) -> Result<bool, Fatal> {
        let (moving, file, path, incarnation) = self.shared.with(|m| {
            let oldest = m.segments.values().next().expect("crowded");
            (
                m.index.in_segment(oldest.sequence),
                oldest.file.clone(),
                oldest.path.clone(),
                oldest.incarnation,
            )
        });
        let bytes: u64 = moving.iter().map(|(_, location)| u64::from(location.len)).sum();
        if moving.is_empty() || bytes > SPARSE_BYTES.min(self.options.segment_bytes / 4) {
            return Ok(false);
        }
        let mut payloads = Vec::with_capacity(moving.len());
        for (EntryRef { index, .. }, location) in &moving {
            payloads.push(
                read_record(&*file, &path, incarnation, *index, *location).map_err(|e| (path.clone(), e))?,
            );
        }
        let lines: Vec<Line<'_>> = moving
            .iter()
            .zip(&payloads)
            .map(|((EntryRef { group, index, slot_id }, location), payload)| Line {
                slot: *slot_id,
                moved_from: Some(location.segment),
                ..Line::plain(Kind::Moved, *group, *index, payload)
            })
            .collect();
        self.write(&lines)?;
        Ok(true)
    }

    fn close(&mut self) -> Result<(), Fatal> {
        note(&mut self.durable, &[], &self.committed);
        let mut carried = Vec::new();
        let Some(current) = &self.current else { return Ok(()) };
        self.encode_carried(&mut carried, current.incarnation);
        if carried.is_empty() {
            return Ok(());
        }
        // A full segment grows by this one batch.
        let current = self.current.as_mut().expect("checked above");
        let written = current.append(&mut carried).and_then(|()| current.file.sync_data());
        written.map_err(|e| (current.path.clone(), e))
    }
}

/// Encodes lines as one batch.
fn encode(to: &mut Vec<u8>, incarnation: u64, batch: u64, lines: &[Line<'_>]) {
    for (n, l) in lines.iter().enumerate() {
        let ord = u32::try_from(n).expect("a batch has less than 2^32 records");
        let last = n + 1 == lines.len();
        record::encode(
            to,
            incarnation,
            &Record { batch, ord, last, kind: l.kind, group: l.group, index: l.index, payload: l.payload },
        );
    }
}

/// Updates `durable` with the purge marks, votes and committed positions of a synced batch.
fn note(durable: &mut BTreeMap<GroupId, Marks>, ops: &[Op], committed: &BTreeMap<GroupId, Bytes>) {
    for op in ops {
        match op {
            Op::Purge { group, upto, mark, .. } => {
                let marks = durable.entry(*group).or_default();
                if marks.purged.as_ref().is_none_or(|(at, _)| at <= upto) {
                    marks.purged = Some((*upto, mark.clone()));
                }
            }
            Op::Vote { group, vote } => durable.entry(*group).or_default().vote = Some(vote.clone()),
            Op::Append { .. } | Op::Truncate { .. } | Op::Committed { .. } | Op::Roll | Op::Refused(_) => {}
        }
    }
    for (group, c) in committed {
        durable.entry(*group).or_default().committed = Some(c.clone());
    }
}

/// Tells callers that the writer is gone, also when it panicked.
struct End(Arc<Shared>);

impl Drop for End {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(
                std::path::Path::new("wal-writer"),
                &io::Error::other("the log's writer thread panicked"),
            );
        }
        self.0.writer_ends();
    }
}
