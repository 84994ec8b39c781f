//! What becomes of a batch in a subscriber's inbox that fails: a retry after an upgrade, a skipped message, or a gap.
//!
//! A batch is never split. Its turn may have made calls, whose ids follow from its request id (T14). So the messages
//! that are left keep that id.

use std::collections::BTreeMap;

use millet_runtime::commit::inbox::Message;
use xxhash_rust::xxh3::xxh3_128;

use crate::topics::{
    batch::{JsonBatch, JsonMessage, arguments, unreadable_mark},
    registry::Registry,
};

/// The type of the grains that send batches.
const FEED: &str = "millet.TopicFeed";

/// What is left of a batch after an operator has skipped the message with this `offset`, or else dropped the batch.
pub(crate) fn rest(registry: &Registry, sent: &Message, offset: Option<u64>) -> Option<Message> {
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
    let args = Some(&sent.args).filter(|_| sent.from.ty.as_str() == FEED)?;
    millet_codec::calls::decode_named::<BTreeMap<_, _>>(args, "a topic's batch").ok()?.pop_first()
}

/// The message that the subscriber's build could not read. This is the one place that reads a parked
/// error's text, which is all that any build stores of it.
fn unread_offset(sent: &Message, batch: &JsonBatch) -> Option<u64> {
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
    use super::*;

    #[test]
    fn the_mark_of_an_unreadable_message_is_what_released_builds_have_stored() {
        assert_eq!(unreadable_mark("trades", 3, 17), "message 17 of trades:3 is no ");
    }
}
