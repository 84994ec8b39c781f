//! Cuts a router's batch into parcels for key feeds, and those into pages that each fit into a turn. Pure.
//!
//! All pages of a batch are sent in one turn, which may send 4 MiB. With a gap and 50,000 feeds, their ids take 1.9 MiB.
//! The messages take 768 KiB, and 100 repeats of small parcels 0.5 MiB.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::topics::{
    batch::{JsonBatch, JsonMessage},
    log::MESSAGE_OVERHEAD_BYTES,
};

/// The sends of one page.
const PAGE_SENDS: usize = 500;
/// Their bytes. So many small parcels fit.
const PAGE_BYTES: usize = 3 * 1024 * 1024;
/// What a send takes beside its parcel's key and messages.
const SEND_OVERHEAD_BYTES: usize = 512;
/// A parcel carries messages of so many bytes to any number of feeds.
const SMALL_BYTES: usize = 4096;
/// It carries more if all its copies stay within this. Otherwise the feeds read the messages from the partition.
const COPIED_BYTES: usize = 1024 * 1024;

/// A hash of the subscriber and its key.
pub(super) type FeedId = (u64, u64);

/// Parcels, each with its feeds.
pub(super) type Page = Vec<(Parcel, Vec<FeedId>)>;

/// A message without its key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Item {
    pub(super) offset: u64,
    pub(super) at_ms: u64,
    pub(super) json: String,
}

/// What a router sends to a key feed.
#[derive(Clone, Serialize, Deserialize)]
pub enum Parcel {
    /// The router has missed messages, of any keys. After an erasure or an import, offsets begin again at `reset_to`.
    Gap { missed: u64, reset_to: Option<u64> },
    /// The key's next messages lie from the offset `first` to below `end`. `items` has all of them or none.
    Messages { key: String, first: u64, end: u64, items: Vec<Item> },
}

impl Item {
    pub(super) fn of(JsonMessage { offset, at_ms, json, .. }: JsonMessage) -> Self {
        Self { offset, at_ms, json }
    }
}

/// What these messages take in a batch.
pub(super) fn bytes_of(key: &str, items: &[Item]) -> usize {
    items.iter().map(|item| key.len() + item.json.len() + MESSAGE_OVERHEAD_BYTES).sum()
}

/// Moves the router's offset `next` past the batch. `feeds_of` gives the feeds of a key, or all.
pub(super) fn pages(
    next: &mut u64,
    mut batch: JsonBatch,
    feeds_of: impl Fn(Option<&str>) -> Vec<FeedId>,
) -> Vec<Page> {
    let mut pages = Pages::default();
    if let Some(gap) = advance(next, &mut batch) {
        pages.add(&gap, 0, &feeds_of(None));
    }
    let mut by_key = BTreeMap::<String, Vec<Item>>::new();
    for mut message in batch.messages {
        by_key.entry(std::mem::take(&mut message.key)).or_default().push(Item::of(message));
    }
    for (key, mut items) in by_key {
        let (feeds, mut bytes) = (feeds_of(Some(&key)), bytes_of(&key, &items));
        let (first, end) = (items[0].offset, items[items.len() - 1].offset + 1);
        if bytes > SMALL_BYTES && bytes * feeds.len() > COPIED_BYTES {
            (items, bytes) = (Vec::new(), key.len());
        }
        pages.add(&Parcel::Messages { key, first, end, items }, bytes, &feeds);
    }
    pages.all
}

/// Returns the gap before the batch, if there is one.
fn advance(next: &mut u64, batch: &mut JsonBatch) -> Option<Parcel> {
    let (expected, start) = (*next, batch.messages.first().map_or(batch.next, |message| message.offset));
    if batch.missed == 0 && start <= expected {
        // A batch of the router's earlier subscription may still arrive.
        batch.messages.retain(|message| message.offset >= expected);
        *next = expected.max(batch.next);
        return None;
    }
    *next = batch.next;
    let missed = batch.missed.max(start.saturating_sub(expected));
    Some(Parcel::Gap { missed, reset_to: (start < expected).then_some(start) })
}

#[derive(Default)]
struct Pages {
    all: Vec<Page>,
    /// Of the last page.
    sends: usize,
    bytes: usize,
}

impl Pages {
    fn add(&mut self, parcel: &Parcel, parcel_bytes: usize, feeds: &[FeedId]) {
        for feeds in feeds.chunks(PAGE_SENDS) {
            let (part, bytes) =
                ((parcel.clone(), feeds.to_vec()), feeds.len() * (parcel_bytes + SEND_OVERHEAD_BYTES));
            (self.sends, self.bytes) = (self.sends + feeds.len(), self.bytes + bytes);
            match self.all.last_mut().filter(|_| self.sends <= PAGE_SENDS && self.bytes <= PAGE_BYTES) {
                Some(page) => page.push(part),
                None => {
                    self.all.push(vec![part]);
                    (self.sends, self.bytes) = (feeds.len(), bytes);
                }
            }
        }
    }
}
