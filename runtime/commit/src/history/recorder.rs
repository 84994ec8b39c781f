//! Makes the history's part of a commit (H1), and keeps the history within its bounds (H2).
//!
//! A [`Draft`] changes nothing until it is accepted, so a transaction that aborts only drops it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::{try_join, try_join_all};
use millet_core::{
    GrainId, limits,
    store::{
        Change, MessageId, Outgoing, Part, RowChange, RowRange, StoreError, TableHeader, Version, remove_rows,
    },
};

use super::{
    commit_time::new_position,
    entry::{
        Bounds, Changed, Entry, Head, OTHERS, Position, SLOT, Undo, counted_bytes, counted_version, encode,
    },
    published::{ChangeTopic, GrainChange},
    reading::{RowValues, Source, read_head},
};
use crate::{
    fields::slots::Slot,
    message::{FORGET, Message},
    rules::{is_change, millis},
    wire,
};

/// Old entries go in batches of this part of a bound, so that few commits have to read them.
const BATCHES: u64 = 8;
/// The shortest wait for such a batch.
const PAUSE_MS: u64 = 60_000;
/// The bytes of a commit that an entry leaves for the head, removals, partners and a topic's message.
const RESERVE_BYTES: usize = 768 * 1024;

/// What a type with history has declared.
#[derive(Clone, Copy)]
pub struct Terms<'a> {
    /// For how long entries are kept.
    pub keep: Duration,
    /// The bytes of entries that a grain keeps.
    pub keep_bytes: u64,
    /// Where changes are published.
    pub topic: Option<&'static dyn ChangeTopic>,
    /// The name of the node's build.
    pub build: &'a str,
}

/// A grain's history and states, as the store has them once all staged commits are stored.
pub(crate) struct Recorder {
    version: Version,
    head: Head,
    /// Of each state that has history: its value, or the header of a table.
    values: BTreeMap<&'static str, Option<Bytes>>,
    /// The states that have changed without an entry (H3).
    gaps: Vec<String>,
}

/// The history's part of a commit.
pub(crate) struct Draft {
    head: Head,
    rows: Vec<RowChange>,
    sent: Vec<Outgoing>,
    /// Its change is too large to be undone.
    pub(crate) is_gap: bool,
}

impl Terms<'_> {
    fn bounds(self) -> Bounds {
        Bounds { keep_ms: millis(self.keep), keep_bytes: self.keep_bytes }
    }
}

impl Recorder {
    /// Fences earlier writers of the history, and reads it with these states.
    pub(crate) async fn open(source: &Source<'_>, slots: &[Arc<Slot>]) -> Result<Self, StoreError> {
        let (store, grain) = (source.up_to_date_store().await?, &source.grain);
        let mut table = store.open(grain, SLOT, source.owner.token()).await?;
        if table.value == Some(TableHeader::Void.encode()) {
            // An erasure was interrupted (H6).
            table.version = remove_rows(store, source.owner.write(grain, SLOT, table.version)).await?.0;
        }
        let (secret, recorded): (Vec<_>, Vec<_>) = slots.iter().partition(|slot| slot.is_secret());
        let looks = Vec::from_iter(recorded.iter().map(|slot| store.look(grain, slot.name)));
        let (head, states) = try_join(read_head(store, grain, &table), try_join_all(looks)).await?;
        let (version, mut values, mut gaps) = (table.version, BTreeMap::new(), Vec::new());
        let Some(mut head) = head else {
            tracing::warn!(%grain, "the grain's history has an unknown format, so its changes are not recorded");
            return Ok(Self { version, head: Head::default(), values, gaps });
        };
        head.versions.retain(|name, _| secret.iter().all(|slot| slot.name != name));
        for (slot, stored) in recorded.into_iter().zip(states) {
            let version = counted_version(stored.version, stored.value.as_ref());
            if head.versions.insert(slot.name.into(), version).unwrap_or(0) != version {
                gaps.push(slot.name.into());
            }
            // A copy, which does not keep the buffer of the store's whole answer.
            values.insert(slot.name, stored.value.as_deref().map(Bytes::copy_from_slice));
        }
        Ok(Self { version, head, values, gaps })
    }

    /// Completes `entry` for the commit of these parts. `None` if they write no state that has history, and send
    /// nothing.
    pub(crate) async fn draft(
        &self,
        source: &Source<'_>,
        terms: Terms<'_>,
        (parts, old_rows): (&[Part], &BTreeMap<&str, RowValues>),
        mut entry: Entry,
    ) -> Result<Option<Draft>, StoreError> {
        let has_sent = !self.values.is_empty() && sends_to_program(parts);
        let (mut draft, mut changed, mut is_needed) = (self.begin(), Vec::new(), has_sent);
        for part in parts {
            let recorded = self.values.get_key_value(part.write().slot).filter(|_| is_change(part));
            let Some((&state, old)) = recorded else { continue };
            is_needed = true;
            draft.note_version(part, part.write().version.next());
            match source.changed((state, old.as_ref()), part, old_rows.get(state)).await? {
                Some(more) => changed.extend(more),
                None => entry.gaps.push(state.into()),
            }
        }
        if !is_needed {
            return Ok(None);
        }
        draft.note_time(source.now_ms);
        draft.head.follow(Some(terms.bounds()), source.now_ms);
        draft.head.learns_time = entry.transaction.is_some();
        if !self.gaps.is_empty() {
            let (gaps, unrecorded_since_ms) = (self.gaps.clone(), Some(self.head.last_ms));
            draft.append(encode(&Entry { gaps, unrecorded_since_ms, ..Entry::default() }));
        }
        if has_sent || !changed.is_empty() || !entry.gaps.is_empty() {
            draft.describe(source, terms, (parts, &changed), entry)?;
        }
        if draft.head.bytes > draft.head.keep_bytes {
            let row_count = 1 + draft.rows.len() + parts.iter().map(|part| part.rows().len()).sum::<usize>();
            let (room, bytes) = (limits::COMMIT_ROWS.saturating_sub(row_count), draft.head.keep_bytes);
            Box::pin(draft.remove_old(source, bytes - bytes / BATCHES, room)).await?;
        }
        draft.ensure_trim(source);
        Ok(Some(draft))
    }

    /// Removes expired entries, for the message that is due then. `None` if another has taken its place.
    pub(crate) async fn trim(
        &self,
        source: &Source<'_>,
        terms: Option<Terms<'_>>,
        due_ms: u64,
    ) -> Result<Option<Draft>, StoreError> {
        let mut draft = self.begin();
        if draft.head.trim_ms.take() != Some(due_ms) {
            return Ok(None);
        }
        draft.head.follow(terms.map(Terms::bounds), source.now_ms);
        match draft.remove_old(source, u64::MAX, limits::PAGE_ITEMS).await? {
            Some(oldest_ms) => draft.plan_trim(source, draft.trim_time(oldest_ms)),
            None if draft.rows.is_empty() || draft.head.first == draft.head.next => {}
            None => draft.plan_trim(source, due_ms + 1),
        }
        Ok(Some(draft))
    }

    /// Takes the rows and messages of a draft.
    pub(crate) fn part(&self, source: &Source<'_>, draft: &mut Draft) -> Part {
        let (head, (key, json)) = (&draft.head, draft.head_row());
        // A grain that has cleared its states leaves nothing behind.
        let is_gone = head.trim_ms.is_none()
            && head.first == head.next
            && head.versions.values().all(|version| *version == 0);
        let change = if is_gone {
            Change::Clear
        } else {
            Change::Save(TableHeader::Rows(1 + head.next - head.first).encode())
        };
        draft.rows.insert(0, (key, json.filter(|_| !is_gone)));
        Part::new(source.owner.write(&source.grain, SLOT, self.version), change)
            .with_rows(std::mem::take(&mut draft.rows))
            .with_sent(std::mem::take(&mut draft.sent))
    }

    /// The draft's commit is stored or staged, and its changes have these versions. They differ from the draft's if the
    /// turn shares an earlier one's commit. Then this returns the part that corrects the head.
    pub(crate) fn accept(&mut self, mut draft: Draft, saved: &[(&Part, Version)]) -> Option<Part> {
        let (mut own, mut is_shared) = (None, false);
        for &(part, version) in saved {
            if let Some(value) = self.values.get_mut(part.write().slot) {
                *value = part.value().cloned();
                is_shared |= version != part.write().version.next();
                draft.note_version(part, version);
            } else if part.write().slot == SLOT {
                (own, self.version) = (Some(part), version);
                new_position(part).into_iter().for_each(|position| draft.note_time(position.at_ms));
            }
        }
        let corrected =
            |own: &Part| Part::new(own.write(), own.change().clone()).with_rows(vec![draft.head_row()]);
        let correction = own.filter(|_| is_shared).map(corrected);
        (self.head, self.gaps) = (draft.head, Vec::new());
        correction
    }

    fn begin(&self) -> Draft {
        Draft { head: self.head.clone(), rows: Vec::new(), sent: Vec::new(), is_gap: false }
    }
}

impl Draft {
    /// Its commit has this time, unless the history has a later one (H1).
    pub(super) fn note_time(&mut self, at_ms: u64) {
        self.head.last_ms = self.head.last_ms.max(at_ms);
    }

    fn head_row(&self) -> RowChange {
        (Position::default().key(), Some(encode(&self.head)))
    }

    fn note_version(&mut self, part: &Part, version: Version) {
        if let Some(noted) = self.head.versions.get_mut(part.write().slot) {
            *noted = counted_version(version, part.value());
        }
    }

    fn append(&mut self, json: Bytes) -> Position {
        let position = Position { at_ms: self.head.last_ms, number: self.head.next };
        let key = position.key();
        self.head.next += 1;
        self.head.bytes += (key.len() + json.len()) as u64;
        self.rows.push((key, Some(json)));
        position
    }

    /// Adds the entry and its message. An entry that has no room keeps its causes, and becomes a gap.
    fn describe(
        &mut self,
        Source { grain, owner, .. }: &Source<'_>,
        terms: Terms<'_>,
        (parts, changed): (&[Part], &[Changed]),
        mut entry: Entry,
    ) -> Result<(), StoreError> {
        entry.receivers =
            BTreeSet::from_iter(receivers(parts)).iter().take(OTHERS).map(ToString::to_string).collect();
        entry.build = terms.build.into();
        entry.undo = changed.iter().filter_map(Undo::of).collect();
        // A transaction's parts travel in an answer.
        let limit = if entry.transaction.is_some() { limits::MESSAGE_BYTES } else { limits::COMMIT_BYTES };
        let room = limit.saturating_sub(parts.iter().map(Part::bytes).sum()).min(limits::STATE_BYTES);
        let mut json = encode(&entry);
        if entry.undo.len() < changed.len()
            || json.len() + RESERVE_BYTES > room
            || json.len() as u64 > self.head.keep_bytes
        {
            entry.gaps.extend(
                BTreeSet::from_iter(changed.iter().map(|one| one.state)).into_iter().map(String::from),
            );
            entry.undo.clear();
            json = encode(&entry);
        }
        self.is_gap = !entry.gaps.is_empty();
        let position = self.append(json);
        let Some(topic) = terms.topic.filter(|_| self.is_gap || !changed.is_empty()) else { return Ok(()) };
        let send = topic.send_of(&GrainChange::of(grain, position, entry, changed));
        let (to, method, args) = send.map_err(|error| StoreError::Invalid(error.to_string()))?;
        let mut message = Message::new(grain.clone(), method, args, position.at_ms);
        message.request = xxhash_rust::xxh3::xxh3_128(&wire::encode(&(grain, owner.token(), position)));
        self.sent.push(Outgoing { to, due_ms: 0, body: message.encode() });
        Ok(())
    }

    /// Removes up to `count` entries of the oldest page that have expired, or are beyond `bytes`. Returns the time of the
    /// first one that stays.
    async fn remove_old(
        &mut self,
        source: &Source<'_>,
        bytes: u64,
        count: usize,
    ) -> Result<Option<u64>, StoreError> {
        let mut range = RowRange::all(&source.grain, SLOT);
        range.skip_past(&Position::default().key());
        let (head, mut removals, mut oldest_ms) = (&mut self.head, Vec::new(), None);
        for (key, json) in
            source.up_to_date_store().await?.rows(range).await?.rows.items.into_iter().take(count)
        {
            let at_ms = Position::of(&key).map_or(head.since_ms, |position| position.at_ms);
            if head.bytes <= bytes && at_ms.saturating_add(head.keep_ms) > source.now_ms {
                oldest_ms = Some(at_ms);
                break;
            }
            head.bytes = head.bytes.saturating_sub(counted_bytes(&key, &json));
            (head.first, head.since_ms) = (head.next.min(head.first + 1), at_ms);
            removals.push((key, None));
        }
        self.rows.splice(..0, removals);
        Ok(oldest_ms)
    }

    /// While there are entries, one timed message to the grain itself is under way.
    fn ensure_trim(&mut self, source: &Source<'_>) {
        let latest_ms = self.trim_time(self.head.last_ms);
        match self.head.trim_ms {
            None => self.plan_trim(source, latest_ms),
            // The retention has become shorter, or an operator or an older build has taken the message.
            Some(due_ms) if due_ms > latest_ms || due_ms.saturating_add(self.pause_ms()) < source.now_ms => {
                self.plan_trim(source, source.now_ms);
            }
            Some(_) => {}
        }
    }

    fn trim_time(&self, entry_ms: u64) -> u64 {
        let expired_ms = entry_ms.saturating_add(self.head.keep_ms).saturating_add(self.pause_ms());
        self.head.lowering.map_or(expired_ms, |lowering| lowering.at_ms.min(expired_ms))
    }

    fn pause_ms(&self) -> u64 {
        (self.head.keep_ms / BATCHES).max(PAUSE_MS)
    }

    /// The message has the form of one that forgets answers, for a round that does not exist. So 0.1.1 drops it.
    fn plan_trim(&mut self, Source { grain, now_ms, .. }: &Source<'_>, due_ms: u64) {
        self.head.trim_ms = Some(due_ms);
        if due_ms < MessageId::NEVER_MS {
            let args = wire::encode(&(0, (0, format!("{SLOT}{due_ms}"))));
            let body = Message::new(grain.clone(), FORGET, args, *now_ms).encode();
            self.sent.push(Outgoing { to: grain.clone(), due_ms, body });
        }
    }
}

/// Whether these parts send to one of the program's grains. An earlier commit may have paid for that (H5).
pub(crate) fn sends_to_program(parts: &[Part]) -> bool {
    receivers(parts).any(|to| !to.ty.as_str().starts_with("millet."))
}

/// The grain itself counts too, but not for a message that it parks, or by which it forgets.
fn receivers(parts: &[Part]) -> impl Iterator<Item = &GrainId> {
    let is_new_call = |message: Message| message.method != FORGET && message.parked.is_none();
    let counts = move |sent: &&Outgoing| {
        sent.to != *parts[0].write().grain || Message::decode(&sent.body).is_some_and(is_new_call)
    };
    parts.iter().flat_map(Part::sent).filter(counts).map(|sent| &sent.to)
}

/// The time in the arguments of a [`FORGET`] message, if it is for the history.
pub(crate) fn trim_time_of(args: &[u8]) -> Option<u64> {
    let (_, (_, name)): (u64, (u32, String)) = wire::decode(args).ok()?;
    name.strip_prefix(SLOT)?.parse().ok()
}
