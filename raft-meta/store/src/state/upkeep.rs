//! The rules that scan the engine: the sweep of old floors, the count of old values, and the seal.
//! The engine must hold all earlier changes, so that every replica finds the same rows.

use std::io;

use bytes::Bytes;
use millet_core::SessionId;

use super::{
    keys,
    packed::Value,
    rows::{self, HEADS_END, HEADS_START, Head, SWEEP},
    view::Rows,
    walk::Scanner,
};
use crate::engine::successor;

/// Heads looked at per `OldestLiving`: bounds what one log entry costs.
const SWEEP_ROWS: usize = 256;
/// The bytes that one scan of the sweep reads.
const SWEEP_BYTES: usize = 4096;
/// The heads, and the bytes of values, that one log entry adds to the ledger: about a millisecond of reading.
const COUNT_ROWS: usize = 128;
const COUNT_BYTES: u64 = 256 << 10;

impl Rows<'_> {
    /// The next heads. Stops with the first scan that passes their end, because long values follow them.
    fn heads(&self, mut from: Bytes) -> io::Result<Vec<(Bytes, Bytes)>> {
        let mut page = Vec::new();
        while page.len() < SWEEP_ROWS {
            let rows = self.engine.scan(&from, SWEEP_ROWS - page.len(), SWEEP_BYTES)?;
            let Some((last, _)) = rows.last() else { break };
            from = successor(last);
            page.extend(rows);
            if from[..] >= *HEADS_END {
                break;
            }
        }
        Ok(page)
    }

    /// Refuses sessions below `oldest` from now on, and sweeps the next few heads. A head is deleted if it has no value
    /// or rows, and its floor was granted before the oldest living session opened. Every grant is younger than its
    /// session, so such a floor is below every token that is still admitted. The end of the floor's own session is not
    /// enough: the grain may have moved to it from a younger session that still lives.
    ///
    /// The sweep position is replicated, so that all replicas sweep alike. The engine must hold all earlier changes.
    pub fn raise_oldest(&mut self, oldest: SessionId) -> io::Result<()> {
        debug_assert!(self.changes.is_empty(), "the sweep reads the engine alone");
        if self.moved_to()?.is_some() {
            return Ok(());
        }
        let oldest = oldest.max(self.oldest()?);
        self.set_oldest(oldest);
        let from = self.engine.get(SWEEP)?.unwrap_or(Bytes::from_static(HEADS_START));
        let page = self.heads(from)?;
        let mut next = Bytes::from_static(HEADS_START);
        if let Some((last, _)) =
            page.last().filter(|(last, _)| page.len() == SWEEP_ROWS && last[..] < *HEADS_END)
        {
            next = successor(last);
        }
        self.put(Bytes::from_static(SWEEP), next);
        for (key, value) in page.into_iter().take_while(|(key, _)| key[..] < *HEADS_END) {
            let head = Head::decode(&value)?;
            if !head.has_value && head.row_count() == 0 && head.floor.grant.index < oldest.0 {
                self.changes.insert(key, None);
            }
        }
        Ok(())
    }

    /// Whether [`count_some`](Self::count_some) has work to do.
    pub fn has_uncounted(&self) -> io::Result<bool> {
        Ok(!self.ledger()?.unwrap_or_default().uncounted_from.is_empty() && self.moved_to()?.is_none())
    }

    /// Adds the next few values from before feature level 7 to the ledger. Counting all at once would stall a large store.
    pub fn count_some(&mut self) -> io::Result<()> {
        debug_assert!(self.changes.is_empty(), "the count reads the engine alone");
        let (mut ledger, mut bytes) = (self.ledger()?.unwrap_or_default(), 0);
        let from = std::mem::take(&mut ledger.uncounted_from);
        for (n, row) in Scanner::new(self.engine).walk(from..Bytes::from_static(HEADS_END)).enumerate() {
            let (key, head) = row?;
            if n == COUNT_ROWS || bytes >= COUNT_BYTES {
                ledger.uncounted_from = key;
                break;
            }
            let head = Head::decode(&head)?;
            if head.has_value && head.extent.is_none() {
                let value = self.get(&rows::value_key(&key))?.ok_or_else(rows::unreadable)?;
                let head =
                    Head { extent: Some(Value { bytes: value, is_compressed: false }.extent()), ..head };
                bytes += head.counted_bytes(&key);
                self.put(key, head.encode());
            }
        }
        ledger.stored_bytes = ledger.stored_bytes.saturating_add(bytes);
        self.set_ledger(ledger);
        Ok(())
    }

    /// See [`MoveSource::seal`](millet_core::store::MoveSource::seal).
    pub fn seal(&mut self, target: String, only_if_empty: bool) -> io::Result<Option<String>> {
        debug_assert!(self.changes.is_empty(), "the seal reads the engine alone");
        let scanner = Scanner::new(self.engine);
        let has = |kind| scanner.first(keys::under(kind)).map(|row| row.is_some());
        let stays =
            self.moved_to()?.is_some() || only_if_empty && (has(keys::VALUES)? || has(keys::MESSAGES)?);
        if !stays {
            self.set_moved_to(target);
        }
        self.moved_to()
    }
}
