//! One inbox with two senders (G9; T10 to T12). One sends two messages, and the other one that always fails.
//!
//! A message gets its number before its commit shows, as in PostgreSQL.

use std::collections::{BTreeMap, BTreeSet};

use millet_commit::rules::{
    group::Group,
    plan::{Failed, Failures, Pass, Step},
};
use millet_core::{
    memory_store::Tables,
    sabotage,
    store::{Commit, MessageId},
};
use stateright::Property;

use super::{Memory, grain, stored};
use crate::scenario::{Scenario, Search, those};

/// A property.
pub const DISORDER: &str = "g9: a sender's messages take effect at most once, and in their order";
/// A property.
pub const LOST: &str = "g9: at rest, every message has taken effect or is parked";

const RECEIVER: usize = 2;
/// Of each sender, in order.
const MESSAGES: [&[u8]; 2] = [&[1, 2], &[POISON]];
const POISON: u8 = 9;
const TRIES: u32 = 2;

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Inbox {
    /// The messages of a page.
    pub page: usize,
    /// Faults, in all.
    pub faults: u8,
}

type Messages = BTreeMap<MessageId, u8>;

/// Everything at one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct State {
    store: Tables,
    inbox: Messages,
    parked: BTreeSet<u8>,
    numbers: u64,
    /// How many messages each has stored, and the one that is under way.
    senders: [(usize, Option<MessageId>); 2],
    receiver: Receiver,
    births: u32,
    late: Vec<Batch>,
    faults: u8,
}

/// What the receiver's node knows.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Receiver {
    memory: Option<Memory>,
    phase: Phase,
    failures: Failures,
    is_woken: bool,
    now_ms: u64,
    timer_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Reading(MessageId),
    /// Where the page begins, its messages, and whether there are more.
    Read(MessageId, Messages, bool),
    Committing(Batch),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Batch {
    commit: Commit,
    parked: Vec<u8>,
}

/// One thing that happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// A sender's message gets its number, or shows in the inbox.
    Send(usize),
    /// It shows, and the sender's node dies before it wakes the receiver.
    SendAndCrash(usize),
    /// The receiver takes its next step.
    Work,
    /// The same, and the first turn fails.
    Fail,
    /// The pause after a failure ends.
    Tick,
    /// The receiver's node dies.
    Crash,
    /// The commit of a dead receiver arrives.
    Land(usize),
}

impl Scenario for Inbox {
    type State = State;
    type Action = Action;

    fn begin(&self) -> State {
        State { faults: self.faults, ..State::default() }
    }

    fn due(&self, s: &State, actions: &mut Vec<Action>) {
        actions
            .extend((0..2).filter(|sender| s.senders[*sender].0 < MESSAGES[*sender].len()).map(Action::Send));
        actions.extend([Action::Work, Action::Tick]);
    }

    fn optional(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend((0..s.late.len()).map(Action::Land));
        if s.faults > 0 {
            actions.extend((0..2).filter(|sender| s.senders[*sender].1.is_some()).map(Action::SendAndCrash));
            let Receiver { memory, phase, .. } = &s.receiver;
            actions.extend(those([
                (memory.is_some(), Action::Crash),
                (matches!(phase, Phase::Read(..)), Action::Fail),
            ]));
        }
    }

    fn apply(&self, s: &mut State, action: Action) {
        s.faults -= u8::from(matches!(action, Action::SendAndCrash(_) | Action::Fail | Action::Crash));
        let is_swept = true;
        sabotage!(T11, let is_swept = false);
        match action {
            Action::Send(sender) => s.send(sender, true),
            Action::SendAndCrash(sender) => s.send(sender, is_swept),
            Action::Work | Action::Fail => self.work(s, action == Action::Fail),
            Action::Tick => {
                let Some(at_ms) = s.receiver.timer_ms.take() else { return };
                (s.receiver.now_ms, s.receiver.is_woken) = (at_ms.max(s.receiver.now_ms), true);
            }
            Action::Crash => {
                if let Phase::Committing(batch) = std::mem::take(&mut s.receiver).phase {
                    s.late.push(batch);
                }
                s.receiver.is_woken = is_swept;
            }
            Action::Land(at) => {
                let batch = s.late.remove(at);
                sabotage!(T10, return drop(s.store.commit(&batch.commit)));
                s.land(&batch);
            }
        }
    }

    fn properties(&self) -> Vec<Property<Search<Self>>> {
        vec![
            Property::always(DISORDER, |_, s: &State| stored(&s.store, RECEIVER).is_sorted_by(|a, b| a < b)),
            Property::always(LOST, |m: &Search<Self>, s: &State| {
                let log = stored(&s.store, RECEIVER);
                MESSAGES.concat().iter().all(|message| log.contains(message) != s.parked.contains(message))
                    || !m.is_at_rest(s)
            }),
            Property::sometimes("messages pass another sender's", |_, s: &State| {
                stored(&s.store, RECEIVER).len() == 2 && s.inbox.contains_key(&MessageId::default())
            }),
        ]
    }
}

impl Inbox {
    fn work(&self, s: &mut State, fails: bool) {
        let own = &mut s.receiver;
        match std::mem::take(&mut own.phase) {
            Phase::Idle if !std::mem::take(&mut own.is_woken) => {}
            Phase::Idle => {
                s.births += u32::from(own.memory.is_none());
                own.memory.get_or_insert_with(|| Memory::load(&mut s.store, RECEIVER, s.births, true));
                own.phase = Phase::Reading(MessageId::default());
            }
            Phase::Reading(start) => {
                let mut rest = s.inbox.range(start..).map(|(id, message)| (*id, *message));
                own.phase =
                    Phase::Read(start, rest.by_ref().take(self.page).collect(), rest.next().is_some());
            }
            Phase::Read(start, page, has_more) => {
                let ids = Vec::from_iter(page.keys().copied());
                own.failures.keep_to(start, &ids, has_more);
                let blocked = s
                    .inbox
                    .range(..start)
                    .map(|(_, message)| grain(usize::from(*message == POISON)))
                    .collect();
                let batch =
                    own.pass(Pass::new(own.failures.clone(), blocked, TRIES, own.now_ms), page, fails);
                if !batch.commit.parts().is_empty() {
                    (own.phase, own.is_woken) = (Phase::Committing(batch), own.is_woken || has_more);
                } else if let Some(last) = ids.last().filter(|_| has_more) {
                    own.phase = Phase::Reading(MessageId { number: last.number + 1, ..*last });
                }
            }
            Phase::Committing(batch) => s.land(&batch),
        }
    }
}

impl Receiver {
    fn pass(&mut self, mut pass: Pass, page: Messages, mut fails: bool) -> Batch {
        let (memory, mut group, mut parked) =
            (self.memory.as_mut().expect("it was woken"), Group::default(), Vec::new());
        let stays = true;
        sabotage!(T12, let stays = false);
        for (id, message) in page {
            let from = grain(usize::from(message == POISON));
            match pass.step(id, &from) {
                Step::Skip => continue,
                Step::Park(_) => parked.push(message),
                _ if message != POISON && !std::mem::take(&mut fails) => memory.log.push(message),
                _ if stays => {
                    pass.failed(
                        id,
                        &from,
                        &Failed { times_ms: (self.now_ms, self.now_ms), ..Failed::default() },
                    );
                    continue;
                }
                _ => {}
            }
            pass.taken(id, &from);
            memory.version = group.add(&memory.part(true).with_taken(vec![id])).expect("it is a change");
        }
        let (failures, next_ms) = pass.end();
        (self.failures, self.timer_ms) = (failures, self.timer_ms.into_iter().chain(next_ms).min());
        Batch { commit: group.into_commit().expect("it is small"), parked }
    }
}

impl State {
    fn send(&mut self, sender: usize, wakes: bool) {
        let (count, under_way) = &mut self.senders[sender];
        let Some(id) = under_way.take() else {
            *under_way = Some(MessageId { due_ms: 0, number: self.numbers });
            self.numbers += 1;
            return;
        };
        self.inbox.insert(id, MESSAGES[sender][*count]);
        *count += 1;
        self.receiver.is_woken |= wakes;
    }

    fn land(&mut self, Batch { commit, parked }: &Batch) {
        if self.store.commit(commit).is_ok() {
            self.inbox.retain(|id, _| !commit.parts()[0].taken().contains(id));
            self.parked.extend(parked);
        }
    }
}
