//! Schedules an inbox's messages: order for each sender, retries with backoff, and dead letters (T10, T12, T16). Pure.
//!
//! A pass takes one page. Before it takes any page but the first, it reads the inbox from the start again: a slow commit may
//! have added a message there, which its sender's next one must not overtake.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use millet_core::{GrainId, error::beginning, limits, sabotage, store::MessageId, wait::Backoff};

use super::{
    deaths::{self, Count},
    fault::Fault,
    millis,
};

/// The backoff after a message's own failure. Eight tries take half a minute.
const BACKOFF: Backoff = Backoff::from_millis(250, 30_000);
/// A message that has waited this long behind a parked one skips the backoff.
const WAITED_MS: u64 = 30_000;
/// The pause between the tries of such a message.
const SHORT_PAUSE_MS: u64 = 100;
/// The backoff after a failure that is not the message's own.
const DELAY: Backoff = Backoff::from_millis(250, 10_000);
/// After so many tries with an unclear end, a quarter of an hour or more, further ones count as the message's own.
const UNCLEAR_TRIES: u32 = 100;
/// The time that a message's calls have in all. It doubles after each timeout, so that a slow step succeeds at last.
const CALL_TIME: Backoff = Backoff::new(limits::DEFAULT_DEADLINE, limits::MAX_DEADLINE);
/// A try that fails after this long has timed out. A transaction ends a little before its deadline.
const TIMEOUT: Duration = limits::DEFAULT_DEADLINE.saturating_sub(Duration::from_secs(1));
/// A try that takes this long counts as slow: it keeps other work from the grain.
const SLOW_MS: u64 = 1000;
/// Messages that were under way in the same deaths pause for such a time, each for another. So they neither wait for the
/// same failover nor meet again, also if they run on different nodes.
const SPREAD_MS: Range<u64> = 5_000..25_000;
/// How long a message waits for a build that can run it.
const BUILD_TIMEOUT_MS: u64 = 60 * 60 * 1000;
/// The pause between two checks of such a message.
const BUILD_PAUSE_MS: u64 = 10_000;
/// The most bytes of an error's text that are kept.
const WHY_BYTES: usize = 1024;

/// What a node remembers of the messages of one inbox that have failed.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub struct Failures {
    messages: BTreeMap<MessageId, Failure>,
    /// Senders whose last message was parked, and when.
    parked: BTreeMap<GrainId, u64>,
}

#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
struct Failure {
    own_count: u32,
    delay_count: u32,
    unclear_count: u32,
    timeout_count: u32,
    deaths: u32,
    /// The node's count of deaths at the start of the last try, if its end was unclear.
    lost_at: Option<u64>,
    took_ms: u64,
    next_ms: u64,
    /// When this node first found that its build cannot run it.
    unknown_since_ms: Option<u64>,
    /// Set when it is to be parked.
    last_error: Option<String>,
}

/// A try that has failed.
#[derive(Clone, Default, Debug)]
pub struct Failed {
    /// Whose fault it is.
    pub fault: Fault,
    /// For an operator.
    pub why: String,
    /// Since when the message could run.
    pub ready_ms: u64,
    /// When the try began and ended.
    pub times_ms: (u64, u64),
    /// The node's count of deaths at those times.
    pub deaths: (u64, u64),
    /// Any number that differs between messages.
    pub jitter: u64,
}

/// What a failed try means for its message.
#[derive(Clone, Copy, Debug)]
pub struct Setback {
    /// How many of its tries were delayed so far.
    pub delays: u32,
    /// The pause that repeated deaths of nodes add (T17).
    pub spread_ms: Option<u64>,
}

/// One walk through messages, in their order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Pass {
    failures: Failures,
    tries: u32,
    now_ms: u64,
    /// For each sender with a message that stays, the first such message. Those with higher ids wait.
    blocked: BTreeMap<GrainId, MessageId>,
    /// The first message that stays and whose sender is not known.
    unread: Option<MessageId>,
    next_ms: Option<u64>,
}

/// What becomes of a message in this pass.
#[derive(PartialEq, Eq, Debug)]
pub enum Step {
    /// It runs, and may share a commit.
    Run,
    /// It has failed before. It runs with a commit of its own, so that a refusal of that commit is its own.
    Retry,
    /// It stays.
    Skip,
    /// It is parked, for this reason.
    Park(String),
}

impl Failures {
    /// Forgets the messages that a page which begins at `start` shows to be gone.
    pub fn keep_to(&mut self, start: MessageId, page: &[MessageId], has_more: bool) {
        debug_assert!(page.is_sorted(), "a store lists an inbox in the order of its ids");
        self.messages.retain(|id, _| {
            *id < start || (has_more && Some(id) > page.last()) || page.binary_search(id).is_ok()
        });
    }

    /// Takes over a stored count (T17). Returns the pause that the message begins for it.
    pub fn note_deaths(&mut self, id: MessageId, deaths: u32, now_ms: u64, jitter: u64) -> Option<u64> {
        let failure = self.messages.entry(id).or_default();
        let pauses = deaths > failure.deaths.max(1);
        failure.deaths = failure.deaths.max(deaths);
        if !pauses {
            return None;
        }
        failure.next_ms = now_ms + spread_ms(jitter);
        (!failure.is_poison()).then_some(failure.next_ms - now_ms)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }
}

impl Pass {
    /// A pass in which a message may have failed `tries` times. `blocked` are the senders of the messages before its page.
    pub fn new(failures: Failures, blocked: BTreeSet<GrainId>, tries: u32, now_ms: u64) -> Self {
        let mut pass =
            Self { failures, tries, now_ms, blocked: BTreeMap::new(), unread: None, next_ms: None };
        blocked.iter().for_each(|sender| pass.stays(MessageId::default(), sender));
        pass
    }

    /// A message stays in the inbox during this pass, and blocks its sender's later ones.
    pub fn stays(&mut self, id: MessageId, from: &GrainId) {
        sabotage!(T10Start, return);
        self.block(id, from);
    }

    /// A message that cannot be read stays. Any later one may be its sender's.
    pub fn stays_unread(&mut self, id: MessageId) {
        self.unread = Some(self.unread.map_or(id, |first| first.min(id)));
    }

    /// See [`Failures::keep_to`].
    pub fn keep_to(&mut self, start: MessageId, page: &[MessageId], has_more: bool) {
        self.failures.keep_to(start, page, has_more);
    }

    /// The step for the next message.
    pub fn step(&mut self, id: MessageId, from: &GrainId) -> Step {
        if id.due_ms > self.now_ms {
            self.look_again(id.due_ms);
            return Step::Skip;
        }
        match self.failures.messages.get(&id) {
            _ if self.blocked.get(from).into_iter().chain(&self.unread).any(|first| *first <= id) => {
                Step::Skip
            }
            None => Step::Run,
            Some(failure) if failure.is_poison() => Step::Park(format!(
                "it was under way in {} or more deaths of nodes; its turn, or a call that it makes, may end the process",
                deaths::PARKED_AT
            )),
            Some(Failure { last_error: Some(why), .. }) => Step::Park(why.clone()),
            Some(failure) if failure.next_ms <= self.now_ms => Step::Retry,
            Some(failure) => {
                self.wait(id, from, failure.next_ms);
                Step::Skip
            }
        }
    }

    /// The time that the calls of the message's next try have in all.
    pub fn time_for(&self, id: MessageId) -> Duration {
        self.failures.messages.get(&id).map_or(limits::DEFAULT_DEADLINE, Failure::call_time)
    }

    /// What must be stored before the message runs, if anything (T17). With any deaths, it runs alone.
    pub fn count(&self, id: MessageId, is_suspect: bool) -> Option<Count> {
        sabotage!(T17, return None);
        let count = self.count_at_rest(id);
        (is_suspect || count.deaths > 0 || count.at_stake > 0)
            .then_some(Count { at_stake: count.at_stake + 1, ..count })
    }

    /// The count of a message between two tries. The death that has cost its last call may not be known yet.
    pub fn count_at_rest(&self, id: MessageId) -> Count {
        let failure = self.failures.messages.get(&id);
        let (deaths, is_lost) =
            failure.map_or((0, false), |failure| (failure.deaths, failure.lost_at.is_some()));
        Count { id, deaths, at_stake: is_lost.into() }
    }

    /// The message's turn or its own commit has failed.
    pub fn failed(&mut self, id: MessageId, from: &GrainId, failed: &Failed) -> Setback {
        let (tries, fault, (began_ms, now_ms)) = (self.tries, failed.fault, failed.times_ms);
        sabotage!(T12Park, let tries = u32::MAX);
        sabotage!(T16, let fault = Fault::Own);
        let Failures { messages, parked } = &mut self.failures;
        let has_waited =
            parked.get(from).is_some_and(|at_ms| at_ms.saturating_sub(failed.ready_ms) >= WAITED_MS);
        let busy_ms: u64 = messages.values().map(|failure| failure.took_ms).sum();
        let failure = messages.entry(id).or_default();
        let spread_ms = failure.count_deaths(fault, failed);
        let is_too_slow = failure.count_timeout(fault, failed);
        let is_too_unclear = fault == Fault::Unclear && failure.unclear_count > UNCLEAR_TRIES;
        let pause_ms = match fault == Fault::Own || is_too_slow || is_too_unclear {
            true => failure.use_try(tries, has_waited, &failed.why),
            false => failure.delay(now_ms.saturating_sub(began_ms), busy_ms),
        };
        failure.next_ms = now_ms + pause_ms + spread_ms.unwrap_or(0);
        let Failure { next_ms, delay_count, .. } = *failure;
        self.wait(id, from, next_ms);
        Setback { delays: delay_count, spread_ms }
    }

    /// A commit that the message shared with others was refused.
    pub fn suspect(&mut self, id: MessageId) {
        self.failures.messages.entry(id).or_default();
    }

    /// The message has left the inbox.
    pub fn taken(&mut self, id: MessageId, from: &GrainId) {
        match self.failures.messages.remove(&id).and_then(|failure| failure.last_error) {
            Some(_) => self.failures.parked.insert(from.clone(), self.now_ms),
            None => self.failures.parked.remove(from),
        };
    }

    /// This build cannot run the message. Returns whether it still waits for another build.
    pub fn waits_for_build(&mut self, id: MessageId, from: &GrainId) -> bool {
        let failure = self.failures.messages.entry(id).or_default();
        let waits = self.now_ms.saturating_sub(*failure.unknown_since_ms.get_or_insert(self.now_ms))
            < BUILD_TIMEOUT_MS;
        if waits {
            failure.next_ms = self.now_ms + BUILD_PAUSE_MS;
            self.wait(id, from, self.now_ms + BUILD_PAUSE_MS);
        }
        waits
    }

    /// What the next pass begins with, and when a message that has stayed needs one.
    pub fn end(mut self) -> (Failures, Option<u64>) {
        self.failures.parked.retain(|sender, _| self.blocked.contains_key(sender));
        (self.failures, self.next_ms)
    }

    fn wait(&mut self, id: MessageId, sender: &GrainId, until_ms: u64) {
        self.look_again(until_ms);
        sabotage!(T10Order, return);
        self.block(id, sender);
    }

    fn block(&mut self, id: MessageId, sender: &GrainId) {
        let first = self.blocked.entry(sender.clone()).or_insert(id);
        *first = id.min(*first);
    }

    /// Another pass is needed by then.
    pub fn look_again(&mut self, at_ms: u64) {
        self.next_ms = Some(self.next_ms.map_or(at_ms, |next_ms| next_ms.min(at_ms)));
    }
}

impl Failure {
    /// The last lost call counts without waiting for its death to be known, which would take another try.
    fn is_poison(&self) -> bool {
        self.deaths + u32::from(self.lost_at.is_some()) >= deaths::PARKED_AT
    }

    /// A call that ends its callee's process fails unclearly. The death is often known only during the next try, so it is
    /// counted when that fails alike. Returns a further pause.
    fn count_deaths(
        &mut self,
        fault: Fault,
        Failed { deaths: (before, after), jitter, .. }: &Failed,
    ) -> Option<u64> {
        debug_assert!(before <= after, "a node's count of deaths only rises");
        if fault != Fault::Unclear {
            return None;
        }
        self.unclear_count = self.unclear_count.saturating_add(1);
        let earlier = self.lost_at.replace(*before)?;
        self.deaths += u32::from(earlier < *after);
        (earlier < *after && !self.is_poison()).then(|| spread_ms(*jitter))
    }

    fn call_time(&self) -> Duration {
        CALL_TIME.after(self.timeout_count)
    }

    /// Returns whether the try has timed out although it had the longest time. A wait for a busy grain is no timeout, nor
    /// is one for a node that has died.
    fn count_timeout(&mut self, fault: Fault, Failed { times_ms, deaths, .. }: &Failed) -> bool {
        let took_ms = times_ms.1.saturating_sub(times_ms.0);
        if fault == Fault::Blocked || deaths.0 < deaths.1 || took_ms < millis(TIMEOUT) {
            return false;
        }
        let had_longest = self.call_time() >= limits::MAX_DEADLINE;
        self.timeout_count = self.timeout_count.saturating_add(1);
        had_longest
    }

    /// Returns the pause.
    fn use_try(&mut self, tries: u32, has_waited: bool, why: &str) -> u64 {
        let pause_ms = if has_waited { SHORT_PAUSE_MS } else { millis(BACKOFF.after(self.own_count)) };
        (self.own_count, self.lost_at) = (self.own_count.saturating_add(1), None);
        self.last_error = (self.own_count >= tries).then(|| beginning(why, WHY_BYTES).to_owned());
        if self.last_error.is_some() { 0 } else { pause_ms }
    }

    /// Returns the pause. `busy_ms` is what the last tries of all delayed messages took. Those that are slow again and again
    /// leave the grain to others for most of the time.
    fn delay(&mut self, took_ms: u64, busy_ms: u64) -> u64 {
        let pause_ms = millis(DELAY.after(self.delay_count));
        self.delay_count = self.delay_count.saturating_add(1);
        let is_slow = std::mem::replace(&mut self.took_ms, took_ms).min(took_ms) >= SLOW_MS;
        if is_slow { pause_ms.max(2 * busy_ms) } else { pause_ms }
    }
}

fn spread_ms(jitter: u64) -> u64 {
    SPREAD_MS.start + jitter % (SPREAD_MS.end - SPREAD_MS.start)
}

/// Puts due messages without a time and with one into one order: a timed one goes ahead of those that were sent after its
/// time. Each list says whether it goes on unseen; the order ends where that matters.
pub fn merge<T>(
    (immediate, has_more_immediate): (Vec<T>, bool),
    (timed, has_more_timed): (Vec<T>, bool),
    ready_ms: impl Fn(&T) -> u64,
) -> Vec<T> {
    let (mut immediate, mut timed) = (immediate.into_iter().peekable(), timed.into_iter().peekable());
    let next = || match (immediate.peek(), timed.peek()) {
        (Some(sent), Some(due)) if ready_ms(due) < ready_ms(sent) => timed.next(),
        (Some(_), Some(_)) => immediate.next(),
        (Some(_), None) => immediate.next().filter(|_| !has_more_timed),
        (None, _) => timed.next().filter(|_| !has_more_immediate),
    };
    std::iter::from_fn(next).collect()
}
