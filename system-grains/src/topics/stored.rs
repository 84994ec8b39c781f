//! Reads of the store that go past other grains' turns: a partition's rows, which never change, and a subscriber's inbox.

use std::sync::Arc;

use millet_core::{
    GrainId, GrainType, Key, PlatformError, limits,
    store::{KeyPart, MessageId, RowRange, StateStore},
};
use millet_runtime::{Detached, commit::inbox::Message};
use serde::{Deserialize, Serialize};

use crate::topics::{
    batch::JsonBatch,
    epochs::Seen,
    log::{Chunk, TABLE},
    topic::partition_key,
    unavailable,
};

/// A subscriber with so many pages of due or of parked messages gets no batch.
const INBOX_PAGES: usize = 64;

/// A partition's answer to a read.
#[derive(Debug, Serialize, Deserialize)]
pub struct Found {
    pub(crate) batch: JsonBatch,
    /// The messages are not in the partition's memory. About so many rows have them.
    pub(crate) stored_rows: Option<usize>,
    /// For a feed to remember. An older build sends none.
    #[serde(default)]
    pub(crate) seen: Option<Seen>,
}

impl Found {
    /// The batch, with up to `limit` messages from the store if it needs them.
    pub(crate) async fn complete(self, node: &Detached, limit: usize) -> Result<JsonBatch, PlatformError> {
        let Self { mut batch, stored_rows, .. } = self;
        if let Some(rows) = stored_rows {
            let chunks =
                chunks(node, partition_key(&batch.topic, batch.partition)?, batch.next, rows).await?;
            if chunks.is_empty() {
                // It has been removed since the partition's answer. The next read tells of the others.
                batch.skip_to(batch.next + 1);
            }
            batch.fill(&chunks, limit);
        }
        Ok(batch)
    }
}

/// Up to `limit` rows of a partition, from that with the offset `from` on.
pub(crate) async fn chunks(
    node: &Detached,
    partition: Key,
    from: u64,
    limit: usize,
) -> Result<Vec<Chunk>, PlatformError> {
    let grain = GrainId::new(GrainType::of_service("millet.Topic")?, partition);
    let unread = |why: String| unavailable(format!("the messages of {grain} cannot be read: {why}"));
    let range = RowRange { start: KeyPart::encode(&[from.into()]), limit, ..RowRange::all(&grain, TABLE) };
    let page = store(node)?.rows(range).await.map_err(|error| unread(error.to_string()))?;
    let rows = page.rows.items.iter().map(|(_, json)| millet_codec::json::load(json).map(|row| row.value));
    rows.collect::<Result<_, _>>().map_err(|error| unread(error.to_string()))
}

/// What an inbox has of one sender.
pub(crate) enum Pending {
    Nothing,
    /// A message that is due, or too many others to tell.
    Due,
    Parked(MessageId, Box<Message>),
}

/// Looks for a message without a time from `sender` in the inbox of `receiver`.
pub(crate) async fn pending(
    node: &Detached,
    sender: &GrainId,
    receiver: &GrainId,
) -> Result<Pending, PlatformError> {
    let store = store(node)?;
    // A message can be parked, or retried, between two reads.
    'times: for due_ms in [0, MessageId::NEVER_MS, 0] {
        let mut from = MessageId { due_ms, number: 0 };
        for _ in 0..INBOX_PAGES {
            let page = store.inbox(receiver, from, limits::PAGE_ITEMS).await;
            let page = page
                .map_err(|error| unavailable(format!("the inbox of {receiver} cannot be read: {error}")))?;
            let mut messages =
                page.items.iter().filter_map(|item| Some((item.id, Message::decode(&item.body)?)));
            match messages.find(|(_, message)| message.from == *sender) {
                Some((id, message)) if id.due_ms == MessageId::NEVER_MS => {
                    return Ok(Pending::Parked(id, message.into()));
                }
                Some(_) => return Ok(Pending::Due),
                None => {}
            }
            match page.items.last().filter(|_| page.has_more) {
                None if from == MessageId::default() => return Ok(Pending::Nothing),
                Some(last) if last.id.due_ms == due_ms => from.number = last.id.number + 1,
                Some(_) | None => continue 'times,
            }
        }
        return Ok(Pending::Due);
    }
    Ok(Pending::Nothing)
}

pub(crate) fn store(node: &Detached) -> Result<Arc<dyn StateStore>, PlatformError> {
    let found = millet_runtime::data::stores(node).into_iter().find(|(name, _)| name == "default");
    found.map(|(_, store)| store).ok_or_else(|| unavailable("topics need the store \"default\"".into()))
}
