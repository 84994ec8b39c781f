//! What becomes of a batch in a subscriber's inbox that fails: a retry after an upgrade, a skipped message, or a gap.
//!
//! A batch is never split. Its turn may have made calls, whose ids follow from its request id (T14). So the messages
//! that are left keep that id.

use std::collections::BTreeMap;

use bytes::Bytes;
use millet_runtime::commit::inbox::{Message, Parts, Unread};
use xxhash_rust::xxh3::xxh3_128;

use crate::topics::{
    batch::{JsonBatch, JsonMessage, arguments, unreadable_mark},
    registry::Registry,
};

/// The types of the grains that send batches.
const FEEDS: [&str; 2] = ["millet.TopicFeed", "millet.TopicKeyFeed"];

/// The parts of a batch are its messages, numbered by their offsets.
pub(crate) struct Batches(pub(crate) Registry);

impl Parts for Batches {
    fn rest(&self, sent: &Message, skipped: Option<u64>) -> Option<Message> {
        rest(&self.0, sent, skipped)
    }

    fn unread(&self, sent: &Message, can_read: &dyn Fn(Bytes) -> bool) -> Option<Unread> {
        let (parameter, mut batch) = decode(sent)?;
        let all = std::mem::take(&mut batch.messages);
        let reads =
            |messages| arguments(&parameter, &JsonBatch { messages, ..batch.clone() }).is_ok_and(can_read);
        // If the method reads no batch at all, no single message is at fault.
        let first = reads(Vec::new()).then(|| all.into_iter().find(|message| !reads(vec![message.clone()])));
        Some(Unread { first: first.flatten().map(|message| message.offset) })
    }
}

/// What is left of a batch after an operator has skipped the message with this `offset`, or else dropped the batch.
fn rest(registry: &Registry, sent: &Message, offset: Option<u64>) -> Option<Message> {
    let (parameter, mut batch) = decode(sent)?;
    let removed = match (offset, unread_offset(sent, &batch)) {
        (Some(offset), _) => vec![offset],
        (None, Some(first)) => {
            unreadable(registry, &batch).map(|message| message.offset).chain([first]).collect()
        }
        (None, None) => batch.messages.iter().map(|message| message.offset).collect(),
    };
    let removed_count = batch.messages.extract_if(.., |message| removed.contains(&message.offset)).count();
    batch.missed += removed_count as u64;
    let mut rest = sent.clone();
    rest.args = arguments(&parameter, &batch).ok()?;
    if batch.messages.is_empty() {
        // It only reports the gap, so the answers to the batch's calls do not fit it.
        rest.request = xxh3_128(&sent.request.to_le_bytes());
    }
    (removed_count > 0).then_some(rest)
}

/// Whether the batch was parked by a build that could not read it, and this build can.
pub(crate) fn is_readable_now(registry: &Registry, sent: &Message) -> bool {
    decode(sent).is_some_and(|(_, batch)| {
        unread_offset(sent, &batch).is_some()
            && registry.find(&batch.topic).is_some()
            && unreadable(registry, &batch).next().is_none()
    })
}

/// The name of the subscriber's parameter, and the batch.
fn decode(sent: &Message) -> Option<(String, JsonBatch)> {
    let args = FEEDS.contains(&sent.from.ty.as_str()).then_some(&sent.args)?;
    millet_codec::calls::decode_named::<BTreeMap<_, _>>(args, "a topic's batch").ok()?.pop_first()
}

/// The first message that the subscriber's build could not read.
fn unread_offset(sent: &Message, batch: &JsonBatch) -> Option<u64> {
    if let Some(unread) = sent.unread {
        return unread.first;
    }
    // Builds up to 0.1.2 store only the error's text.
    let (why, mut offsets) =
        (&sent.parked.as_ref()?.why, batch.messages.iter().map(|message| message.offset));
    offsets.find(|offset| why.contains(&unreadable_mark(&batch.topic, batch.partition, *offset)))
}

fn unreadable<'a>(registry: &Registry, batch: &'a JsonBatch) -> impl Iterator<Item = &'a JsonMessage> {
    let can_read = registry.find(&batch.topic).map(|topic| topic.declaration.can_read);
    batch.messages.iter().filter(move |message| can_read.is_some_and(|can_read| !can_read(&message.json)))
}

#[cfg(test)]
mod tests {
    use millet_core::{GrainId, GrainType};
    use millet_runtime::commit::inbox::Parked;

    use super::*;

    #[test]
    fn only_a_batch_that_a_released_build_has_parked_is_judged_by_its_text() {
        let message = |offset| JsonMessage { offset, at_ms: 0, key: "k".into(), json: "1".into() };
        let messages = vec![message(16), message(17)];
        let batch = JsonBatch { topic: "trades".into(), partition: 3, messages, ..JsonBatch::default() };
        let mut sent =
            Message::new(GrainId::new(GrainType::new(FEEDS[0]).unwrap(), 0), "on", Bytes::new(), 0);
        sent.parked =
            Some(Parked { at_ms: 0, why: "bad argument: message 17 of trades:3 is no Trade".into() });
        assert_eq!(unread_offset(&sent, &batch), Some(17));
        for first in [None, Some(16)] {
            sent.unread = Some(Unread { first });
            assert_eq!(unread_offset(&sent, &batch), first);
        }
    }
}
