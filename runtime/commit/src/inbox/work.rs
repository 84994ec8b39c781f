//! The state of one pass: picks the next message that this build can run, and records failures for the next pass.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use millet_core::{
    ErrorKind, MethodId,
    hash::grain_hash,
    sabotage,
    store::{Incoming, MessageId},
};

use crate::{
    Active, Counter,
    borrowed::Needs,
    message::{FORGET, Message},
    rules::{
        deaths::{ACTIVATION, PARKED_AT},
        fault::Fault,
        plan::{Failed, Pass, Setback, Step},
    },
};

/// Stands for the method of a message that this build cannot read.
pub(super) const UNREADABLE: &str = "(unreadable)";
/// The inboxes with failures that a node remembers. Beyond them, tries are counted from the start again.
const FAILING_INBOXES: usize = 16_384;
/// A message that is delayed so often is logged, and again at each doubling.
const QUIET_DELAYS: u32 = 8;

/// A message of the inbox.
pub(super) struct Entry {
    pub(super) id: MessageId,
    pub(super) message: Message,
}

/// A message that this pass runs or parks.
pub(super) struct Next {
    pub(super) entry: Entry,
    pub(super) step: Step,
    pub(super) is_transaction: bool,
    /// The time that its calls have in all.
    pub(super) within: Duration,
    /// The wall time and the node's count of deaths when its try began.
    began: (u64, u64),
}

/// A pass, with the messages that it has not come to.
pub(super) struct Work {
    pub(super) pass: Pass,
    pub(super) left: VecDeque<Entry>,
    /// Whether it has run or parked any message.
    pub(super) has_tried: bool,
    /// A message waits for a host of this version.
    version: Option<u32>,
    /// Why no message may activate the grain.
    barred: Option<String>,
}

impl Entry {
    pub(super) fn read(active: &Active, Incoming { id, body }: Incoming) -> Self {
        let message = Message::decode(&body);
        Self {
            id,
            message: message.unwrap_or_else(|| Message::new(active.owner().grain(), UNREADABLE, body, 0)),
        }
    }

    /// Since when it could run.
    pub(super) fn ready_ms(&self) -> u64 {
        self.id.due_ms.max(self.message.sent_ms)
    }

    pub(super) fn needs(&self, step: &Step) -> Needs {
        match step {
            Step::Run | Step::Retry if self.message.method != FORGET => Needs::Grain,
            Step::Run | Step::Retry | Step::Skip | Step::Park(_) => Needs::Lease,
        }
    }
}

impl Next {
    /// Whether it can be in one commit with others.
    pub(super) fn shares(&self) -> bool {
        self.step == Step::Run && !self.is_transaction && self.entry.needs(&self.step) == Needs::Grain
    }
}

impl Work {
    /// A pass without messages. The caller holds the inbox's lock until its [`end`](Self::end).
    pub(super) fn begin(active: &Active, now_ms: u64) -> Self {
        let mut failures =
            active.node().failures.lock().get(&active.owner().grain()).cloned().unwrap_or_default();
        let state = active.state();
        for (id, deaths) in state.deaths.deaths().filter(|(id, _)| *id != ACTIVATION) {
            let jitter = jitter(grain_hash(&active.owner().grain()).into(), deaths.into());
            report_pause(active, failures.note_deaths(id, deaths, now_ms, jitter));
        }
        let barred = (state.dormant.is_some() && state.deaths.of_activation() >= PARKED_AT).then(|| {
            format!("its receiver's activation was under way in {PARKED_AT} deaths of nodes, and may end the process")
        });
        let pass = Pass::new(failures, BTreeSet::new(), active.resident.settings().message_tries, now_ms);
        Self { pass, left: VecDeque::new(), has_tried: false, version: None, barred }
    }

    /// A copy without messages, to see what would run.
    pub(super) fn probe(&self) -> Self {
        Self { pass: self.pass.clone(), left: VecDeque::new(), barred: self.barred.clone(), ..*self }
    }

    /// Leaves the failures to the next pass, and has the node begin that in time. Returns when.
    pub(super) fn end(&self, active: &Active) -> Option<u64> {
        let (node, grain, (failures, next_ms)) =
            (active.node(), active.owner().grain(), self.pass.clone().end());
        let mut failing = node.failures.lock();
        failing.remove(&grain);
        if !failures.is_empty() {
            if failing.len() >= FAILING_INBOXES {
                failing.pop_last();
            }
            failing.insert(grain.clone(), failures);
        }
        drop(failing);
        self.version.into_iter().for_each(|version| node.wake_for_version(&grain, version));
        next_ms.inspect(|at_ms| node.wake_at(&grain, *at_ms))
    }

    /// What becomes of a message on this host.
    pub(super) fn step(&mut self, active: &Active, entry: &Entry) -> Step {
        let Entry { id, message } = entry;
        let mut step = self.pass.step(*id, &message.from);
        if entry.needs(&step) == Needs::Grain {
            step = match self.why_unfit(active, message) {
                Some(_) if self.pass.waits_for_build(*id, &message.from) => Step::Skip,
                why => why.or_else(|| self.barred.clone()).map_or(step, Step::Park),
            };
        }
        if step == Step::Skip && message.method == UNREADABLE {
            self.pass.stays_unread(*id);
        }
        step
    }

    pub(super) fn next(&mut self, active: &Active) -> Option<Next> {
        loop {
            let entry = self.left.pop_front()?;
            let step = self.step(active, &entry);
            if step != Step::Skip {
                let method = active.resident.method(MethodId::of(&entry.message.method));
                let is_transaction = entry.needs(&step) == Needs::Grain
                    && method.is_some_and(|(_, marks)| marks.transaction.is_some());
                self.has_tried = true;
                let within = self.pass.time_for(entry.id);
                return Some(Next { entry, step, is_transaction, within, began: moment(active) });
            }
        }
    }

    /// The next message, if it can share a commit.
    pub(super) fn next_in_batch(&mut self, active: &Active) -> Option<Next> {
        let next = self.next(active)?;
        if next.shares() {
            return Some(next);
        }
        self.left.push_front(next.entry);
        None
    }

    pub(super) fn taken(&mut self, active: &Active, Next { entry: Entry { id, message }, step, .. }: &Next) {
        self.pass.taken(*id, &message.from);
        if let Step::Park(why) = step {
            active.node().count(Counter::Parked, 1);
            let (grain, from, method) = (active.owner().grain(), &message.from, &message.method);
            tracing::warn!(%grain, %from, method, why, "a message was parked; see `milletctl inbox list`");
        }
    }

    pub(super) fn failed(
        &mut self,
        active: &Active,
        Next { entry, began, .. }: &Next,
        fault: Fault,
        why: String,
    ) {
        let (grain, Message { from, method, request, .. }, now) =
            (active.owner().grain(), &entry.message, moment(active));
        tracing::debug!(%grain, %from, method, why, ?fault, "the turn of a message has failed");
        active.node().count(Counter::MessageFailures, 1);
        if fault == Fault::Own
            && is_for_other_build(active, &entry.message)
            && self.pass.waits_for_build(entry.id, from)
        {
            return;
        }
        let jitter = jitter(*request, now.1);
        let (times_ms, deaths) = ((began.0, now.0), (began.1, now.1));
        let failed = Failed { fault, why, ready_ms: entry.ready_ms(), times_ms, deaths, jitter };
        let Setback { delays, spread_ms } = self.pass.failed(entry.id, from, &failed);
        report_pause(active, spread_ms);
        if fault != Fault::Own && delays >= QUIET_DELAYS && delays.is_power_of_two() {
            tracing::warn!(%grain, %from, method, why = failed.why, delays, "a message is delayed");
        }
    }

    /// Why this build must not run the message (T12, T15).
    fn why_unfit(&mut self, active: &Active, Message { method, version, .. }: &Message) -> Option<String> {
        let (oldest, newest) = active.resident.settings().versions;
        // A stored call outlives its build, so a later one runs it once no host serves its version.
        let has_host = |version| active.node().owners.has_host(&active.owner().grain().ty, version);
        let version =
            version.filter(|version| *version > newest || (*version < oldest && has_host(*version)));
        sabotage!(T15, let version = None);
        if let Some(version) = version {
            self.version.get_or_insert(version);
            return Some(format!(
                "it needs version {version}, and the receiver's build serves {oldest} to {newest}; deploy that version, or \
                 use `milletctl inbox retry --any-version`"
            ));
        }
        let is_missing = active.resident.method(MethodId::of(method)).is_none();
        is_missing.then(|| format!("the receiver's build has no method `{method}`"))
    }
}

/// Whether this build cannot read the arguments. The sender's build has read them back, so a rollout may be under way (T15).
/// Millet's own senders are left out: a topic retries its parked batch by itself, and a job reports its failure.
fn is_for_other_build(active: &Active, Message { from, method, args, .. }: &Message) -> bool {
    !from.ty.as_str().starts_with("millet.")
        && matches!(
            active.resident.check_arguments(MethodId::of(method), args.clone()),
            Err(ErrorKind::BadArgument { .. })
        )
}

/// The simulator reads `pause_ms`, and allows the grain's messages just that much more time (T17).
fn report_pause(active: &Active, pause_ms: Option<u64>) {
    if let Some(pause_ms) = pause_ms {
        let grain = active.owner().grain();
        tracing::warn!(%grain, pause_ms, "a message pauses, because it was under way in repeated deaths of nodes");
    }
}

fn jitter(of: u128, round: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&of.to_le_bytes(), round)
}

fn moment(active: &Active) -> (u64, u64) {
    (active.node().clock.wall_ms(), active.node().owners.deaths().count)
}
