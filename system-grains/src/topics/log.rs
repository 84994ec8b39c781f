//! What a partition stores, how a batch is cut from it, and which messages are removed. Pure.

use serde::{Deserialize, Serialize};

use crate::topics::batch::{JsonBatch, JsonMessage};

/// The partition's table of [`Chunk`]s. The key of each is the offset of its last message.
pub(crate) const TABLE: &str = "messages";
/// The partition's state that has its [`Terms`].
pub(crate) const UPKEEP: &str = "upkeep";
/// The messages of one publish (`TooLarge`), and of one batch. Either must fit into a send.
pub(crate) const BATCH_BYTES: usize = 768 * 1024;
/// The messages of one batch. A subscriber's turn can make a few sends or rows for each.
pub(crate) const BATCH_MESSAGES: usize = 1000;
/// What a message takes in a batch, beside its key and JSON.
pub(crate) const MESSAGE_OVERHEAD_BYTES: usize = 48;
/// A row takes no further message after so many bytes.
const CHUNK_BYTES: u64 = 64 * 1024;
/// About the most rows of one append, however little the partition keeps. They fit into a commit.
const APPEND_ROWS: u64 = 1024;
/// A partition with messages is looked at so often, so that a changed retention reaches it without a publish.
const LOOK_MS: u64 = 60 * 60 * 1000;
/// So far removal may fall behind, beyond twice the size to keep. Then publishes are `Overloaded`.
const BACKLOG_BYTES: u64 = 64 * 1024 * 1024;

/// What a partition needs of its topic's declaration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Terms {
    pub(crate) partitions: u32,
    pub(crate) keep_bytes: u64,
    pub(crate) keep_ms: u64,
}

/// Key and JSON of a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record(pub(crate) String, pub(crate) String);

/// A row: messages that one turn has appended. It never changes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Chunk {
    pub(crate) first: u64,
    at_ms: u64,
    pub(crate) records: Vec<Record>,
}

/// The extent of a partition's messages.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Head {
    pub(crate) first: u64,
    pub(crate) next: u64,
    pub(crate) bytes: u64,
    /// The oldest message is no older.
    oldest_ms: u64,
}

/// A removal of the oldest rows. The partition begins it, its keeper fills it, and the partition applies it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Trim {
    before: Head,
    pub(crate) after: Head,
    terms: Terms,
    now_ms: u64,
    pub(crate) keys: Vec<u64>,
}

impl Record {
    fn bytes(&self) -> usize {
        self.0.len() + self.1.len() + MESSAGE_OVERHEAD_BYTES
    }
}

pub(crate) fn bytes_of(records: &[Record]) -> usize {
    records.iter().map(Record::bytes).sum()
}

impl Chunk {
    /// The offset after its last message.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.records.len() as u64
    }
}

impl Head {
    /// Numbers the messages, and returns their rows. Retention removes whole rows, so a small partition has small ones.
    pub(crate) fn append(&mut self, records: Vec<Record>, terms: Terms, at_ms: u64) -> Vec<Chunk> {
        if self.first == self.next {
            self.oldest_ms = at_ms;
        }
        let row_bytes = CHUNK_BYTES.min(terms.keep_bytes / 8).max(bytes_of(&records) as u64 / APPEND_ROWS);
        let (mut chunks, mut full_at) = (Vec::<Chunk>::new(), 0);
        for record in records {
            let bytes = record.bytes() as u64;
            match chunks.last_mut().filter(|_| self.bytes < full_at) {
                Some(chunk) => chunk.records.push(record),
                None => {
                    full_at = self.bytes + row_bytes;
                    chunks.push(Chunk { first: self.next, at_ms, records: vec![record] });
                }
            }
            (self.next, self.bytes) = (self.next + 1, self.bytes + bytes);
        }
        chunks
    }

    /// Whether it is beyond a bound by so much that a removal is worth its commits.
    pub(crate) fn needs_trim(&self, terms: Terms, now_ms: u64) -> bool {
        self.bytes > terms.keep_bytes.saturating_add(terms.keep_bytes / 8)
            || self.expiry_ms(terms).is_some_and(|expiry_ms| expiry_ms <= now_ms)
    }

    /// When to look at the age of its messages, if it has any.
    pub(crate) fn alarm_ms(&self, terms: Terms, now_ms: u64) -> Option<u64> {
        Some(self.expiry_ms(terms)?.clamp(now_ms + 1000, now_ms + LOOK_MS))
    }

    pub(crate) fn is_overfull(&self, terms: Terms) -> bool {
        self.bytes > terms.keep_bytes.saturating_mul(2).saturating_add(BACKLOG_BYTES)
    }

    /// False if another removal has come first.
    pub(crate) fn apply(&mut self, Trim { before, after, .. }: &Trim) -> bool {
        let is_current = self.first == before.first && after.first <= self.next;
        if is_current {
            (self.first, self.oldest_ms) = (after.first, after.oldest_ms);
            self.bytes = self.bytes.saturating_sub(before.bytes.saturating_sub(after.bytes));
        }
        is_current
    }

    fn expiry_ms(&self, Terms { keep_ms, .. }: Terms) -> Option<u64> {
        let slack_ms = (keep_ms / 8).clamp(1000, 60_000);
        (self.first < self.next).then(|| self.oldest_ms.saturating_add(keep_ms).saturating_add(slack_ms))
    }
}

impl Trim {
    pub(crate) fn begin(head: Head, terms: Terms, now_ms: u64) -> Option<Self> {
        head.needs_trim(terms, now_ms).then(|| Self {
            before: head,
            after: head,
            terms,
            now_ms,
            keys: Vec::new(),
        })
    }

    /// Takes the oldest row that is left, if it is beyond a bound. Returns whether the next one may be, too.
    pub(crate) fn offer(&mut self, chunk: &Chunk) -> bool {
        let (after, age_ms) = (&mut self.after, self.now_ms.saturating_sub(chunk.at_ms));
        after.oldest_ms = chunk.at_ms;
        if after.bytes <= self.terms.keep_bytes && age_ms < self.terms.keep_ms {
            return false;
        }
        (after.first, after.bytes) =
            (chunk.end(), after.bytes.saturating_sub(bytes_of(&chunk.records) as u64));
        self.keys.push(chunk.end() - 1);
        after.first < after.next
    }
}

impl JsonBatch {
    /// Counts the messages below `first` as missed.
    pub(crate) fn skip_to(&mut self, first: u64) {
        self.missed += first.saturating_sub(self.next);
        self.next = self.next.max(first);
    }

    /// Fills an empty batch with up to `limit` messages from its `next` on.
    pub(crate) fn fill<'a>(&mut self, chunks: impl IntoIterator<Item = &'a Chunk>, limit: usize) {
        let mut bytes = 0;
        for chunk in chunks {
            if self.messages.is_empty() {
                self.skip_to(chunk.first);
            }
            let Some(read_count) = self.next.checked_sub(chunk.first) else { return };
            for record in chunk.records.iter().skip(read_count as usize) {
                bytes += record.bytes();
                if self.messages.len() >= limit || bytes > BATCH_BYTES {
                    return;
                }
                let Record(key, json) = record.clone();
                self.messages.push(JsonMessage { offset: self.next, at_ms: chunk.at_ms, key, json });
                self.next += 1;
            }
        }
    }
}
