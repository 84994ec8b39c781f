//! Poison-message detection: counts the node crashes during each message's delivery (T17). Pure.
//!
//! A message whose turn kills the process never returns an error, so it uses up no tries. It stays in the inbox, and would
//! kill each node that takes its grain over. The known cure is a delivery count that is stored before the message runs.
//! That costs a write, so it is paid only after a *death*: the crash of a node.
//!
//! 1. The first try of a message stores nothing.
//! 2. A message that was ready before the last death is a suspect ([`is_suspect`]). Before it runs, a commit marks it as
//!    running in this session ([`Counts::running`]). Up to [`AT_ONCE`] suspects run together.
//! 3. The next activation finds the marks. If a node has died since, each marked message gets a death
//!    ([`Counts::taken_over`]).
//! 4. A message with a death runs alone: its node runs no other such work meanwhile. That separates it from harmless
//!    messages which only shared its crash.
//! 5. At [`PARKED_AT`] deaths the message is parked, without running again.
//!
//! A message can also kill another node, through a call. So a try that has lost a call puts one more death at stake.
//!
//! Invariants:
//!
//! - A suspect's mark is stored before the message's turn runs.
//! - The counts are the value of the state `millet.inbox`, so the commit that removes a message also removes its count.
//! - Counts that cannot be read are taken as empty. They never block an inbox.
//!
//! `inbox/counting.rs` stores the counts, and `rules/plan.rs` parks by them.
//!
//! Reminders use the same technique and the same [`PARKED_AT`]. Their rule says where it differs
//! (`system-grains/src/reminders/suspects.rs`).

use bytes::Bytes;
use millet_core::{SessionId, store::MessageId};
use serde::{Deserialize, Serialize};

/// The count of deaths at which a message or a reminder is parked. Its first, uncounted try may have caused two more.
pub const PARKED_AT: u32 = 4;
/// The most suspects that run together. If their node dies, each must run alone, with two commits.
pub const AT_ONCE: usize = 128;
/// The id under which deaths during the activation of the grain are counted. No message has it.
pub const ACTIVATION: MessageId = MessageId { due_ms: u64::MAX, number: 0 };
/// A sender's clock that is further ahead says nothing of when the message was stored.
const SKEW_MS: u64 = 1000;

/// Whether a message that has been ready since then may have been under way in the last death.
pub fn is_suspect(ready_ms: u64, last_death_ms: u64, now_ms: u64) -> bool {
    ready_ms < last_death_ms || ready_ms > now_ms.saturating_add(SKEW_MS)
}

/// The stored counts of one inbox.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Counts {
    /// The session in which the marked messages run.
    session: u64,
    /// When the last of them began.
    since_ms: u64,
    messages: Vec<Count>,
}

/// The count of one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Count {
    /// The message.
    pub id: MessageId,
    /// Its deaths so far.
    pub deaths: u32,
    /// What a death adds: one if the message is under way, and one if its last try has lost a call.
    pub at_stake: u32,
}

impl Counts {
    /// Reads the stored value. One that cannot be read only costs the counts.
    pub fn decode(json: Option<&Bytes>) -> Self {
        json.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default()
    }

    /// The value to store; `None` if nothing is counted.
    pub fn encode(&self) -> Option<Bytes> {
        (!self.messages.is_empty())
            .then(|| serde_json::to_vec(self).expect("plain data always encodes").into())
    }

    /// The counts for the next activation. The last one's session may have ended, or any other since.
    #[must_use]
    pub fn taken_over(mut self, last_death_ms: u64, has_ended: impl FnOnce(SessionId) -> bool) -> Self {
        let has_died = !self.messages.is_empty()
            && (self.since_ms < last_death_ms || has_ended(SessionId(self.session)));
        for count in &mut self.messages {
            let at_stake = std::mem::take(&mut count.at_stake);
            count.deaths = count.deaths.saturating_add(if has_died { at_stake } else { 0 });
        }
        self
    }

    /// The deaths of each message that has any.
    pub fn deaths(&self) -> impl Iterator<Item = (MessageId, u32)> {
        self.messages.iter().filter(|count| count.deaths > 0).map(|count| (count.id, count.deaths))
    }

    /// Whether the message's try is counted.
    pub fn has(&self, id: MessageId) -> bool {
        self.messages.iter().any(|count| count.id == id)
    }

    /// The deaths of the [`ACTIVATION`].
    pub fn of_activation(&self) -> u32 {
        self.deaths().find(|(id, _)| *id == ACTIVATION).map_or(0, |(_, deaths)| deaths)
    }

    /// These messages are about to run in this session.
    #[must_use]
    pub fn running(self, session: SessionId, now_ms: u64, counts: &[Count]) -> Self {
        debug_assert!(counts.iter().all(|count| count.at_stake > 0), "a message that runs risks a death");
        let mut messages = self.without(&Vec::from_iter(counts.iter().map(|count| count.id))).messages;
        messages.extend(counts);
        Self { session: session.0, since_ms: now_ms, messages }
    }

    /// The counts after a pass, which knows them for the messages that are no longer under way.
    #[must_use]
    pub fn resting(mut self, at_rest: impl Fn(MessageId) -> Option<Count>) -> Self {
        self.messages.iter_mut().for_each(|count| *count = at_rest(count.id).unwrap_or(*count));
        self.messages.retain(|count| count.deaths > 0 || count.at_stake > 0);
        self
    }

    /// These messages leave the inbox.
    #[must_use]
    pub fn without(mut self, taken: &[MessageId]) -> Self {
        self.messages.retain(|count| !taken.contains(&count.id));
        self
    }
}
