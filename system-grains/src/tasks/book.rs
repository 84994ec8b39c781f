//! A grain's table of tasks, with its bounds and its alarms, and the runs of this activation.
//!
//! A send cannot be taken back. So all tasks of a grain share their alarms, and an alarm only says "look what is due". One
//! is sent only if no earlier one is on its way, which makes it free to cancel a task or to put it off.

use std::{
    any::Any,
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use futures::FutureExt as _;
use millet_codec::stream::News;
use millet_core::{PlatformError, sabotage, store::MessageId};
use millet_runtime::{Table, beside::AnyTurn};
use serde::Serialize;
use tokio::sync::Notify;

use super::{
    counts::{Tally, TaskEvent},
    names::{TaskId, WhichTask},
    rows::{Head, Key, METHOD, OfGrain, Order, Part, Row, SentSignal, StepRow, TaskState, Value},
    status::TaskStatus,
};

/// While a task runs, an alarm is at most this far ahead. It finds the task after a crash, and costs a commit.
const WATCH_MS: u64 = 5_000;
/// An alarm that is this late may have been dropped by an operator, so it is no longer relied on.
const LOST_MS: u64 = 60_000;
/// The alarms that are remembered. One that is forgotten may be sent twice.
const ALARMS: usize = 16;
/// One value of a user, as JSON.
const VALUE_BYTES: usize = 256 * 1024;
/// All values and all rows of a grain's tasks. With escapes and names they stay within the bounds of a `Table`.
const GRAIN_BYTES: usize = 16 * 1024 * 1024;
const GRAIN_ROWS: usize = 20_000;
/// The ended tasks whose outcomes are kept, and their bytes.
const ENDED: usize = 100;
const ENDED_BYTES: usize = 2 * 1024 * 1024;

/// Finds the book in a grain of the right type.
pub(super) type BookOf = fn(&mut dyn Any) -> &mut Book;

pub(super) struct Book {
    pub(super) book_of: BookOf,
    pub(super) tally: Tally,
    pub(super) rows: Table<Key, Row>,
    pub(super) news: News,
    /// Each run owns its `Notify`, which tells it of a cancel.
    runs: BTreeMap<TaskId, Weak<Notify>>,
}

impl Book {
    pub(super) fn new(rows: Table<Key, Row>, book_of: BookOf) -> Self {
        Self { book_of, tally: Tally::NONE, rows, news: News::default(), runs: BTreeMap::new() }
    }

    /// The oldest first.
    pub(super) fn heads(&self) -> impl DoubleEndedIterator<Item = (TaskId, &Head)> {
        let heads = self.rows.range(Part::Head.of(TaskId(0))..Part::Arguments.of(TaskId(0)));
        heads.filter_map(|(key, Row(value))| match value {
            Value::Head(head) => Some((TaskId(key.1), &**head)),
            _ => None,
        })
    }

    pub(super) fn find(&self, which: WhichTask<'_>) -> Option<(TaskId, &Head)> {
        match which {
            WhichTask::Name(name) => self.heads().rfind(|(_, head)| head.name == name),
            WhichTask::Id(id) => match self.rows.get(&Part::Head.of(id))? {
                Row(Value::Head(head)) => Some((id, head)),
                _ => None,
            },
        }
    }

    /// The head of a task that was found in this turn.
    pub(super) fn head(&self, id: TaskId) -> &Head {
        self.find(id.into()).expect("the task was found in this turn").1
    }

    /// As [`head`](Self::head), for a change.
    pub(super) fn edit(&mut self, id: TaskId) -> &mut Head {
        self.news.announce();
        let Some(Row(Value::Head(head))) = self.rows.get_mut(&Part::Head.of(id)) else {
            unreachable!("the task was found in this turn")
        };
        head.revision += 1;
        head
    }

    pub(super) fn json(&self, part: Part, id: TaskId) -> Option<&String> {
        match self.rows.get(&part.of(id))? {
            Row(Value::Json(json)) => Some(json),
            _ => None,
        }
    }

    pub(super) fn step(&self, id: TaskId, name: &str) -> Option<&StepRow> {
        match self.rows.get(&Part::Step.named(id, name))? {
            Row(Value::Step(row)) => Some(row),
            _ => None,
        }
    }

    /// The steps or the compensations of a task, by name.
    pub(super) fn steps(&self, part: Part, id: TaskId) -> impl Iterator<Item = (&String, &StepRow)> {
        self.rows.range(part.all(id)).filter_map(|(key, Row(value))| match value {
            Value::Step(row) => Some((&key.2, row)),
            _ => None,
        })
    }

    pub(super) fn signals(&self, id: TaskId) -> Vec<SentSignal> {
        match self.rows.get(&Part::Signals.of(id)) {
            Some(Row(Value::Signals(signals))) => signals.clone(),
            _ => Vec::new(),
        }
    }

    pub(super) fn status(&self, id: TaskId, head: &Head) -> TaskStatus {
        TaskStatus::of(id, head, self.json(Part::Progress, id).cloned())
    }

    /// Whether a further value of this size fits. `what` names it.
    pub(super) fn check_room(&self, what: &str, bytes: usize) -> Result<(), String> {
        let stored: usize = self.heads().map(|(_, head)| head.bytes).sum();
        if bytes > VALUE_BYTES {
            Err(format!(
                "{what} has {bytes} bytes, and may have {VALUE_BYTES}; keep it in a grain, and pass its key"
            ))
        } else if stored + bytes > GRAIN_BYTES || self.rows.len() >= GRAIN_ROWS {
            Err(format!(
                "{what} does not fit: a grain's tasks may store {GRAIN_ROWS} steps and {GRAIN_BYTES} bytes; spread them \
                 over more grains"
            ))
        } else {
            Ok(())
        }
    }

    /// An id above all earlier ones. It follows the clock, so that ids do not repeat after the grain was erased.
    pub(super) fn new_id(&mut self, turn: AnyTurn<'_>, now_ms: u64) -> TaskId {
        let mut grain = self.of_grain();
        grain.last_id = (grain.last_id + 1).max(now_ms * 1000);
        let id = TaskId(grain.last_id);
        self.set_of_grain(grain);
        self.count_if_stored(turn, id, TaskEvent::Started);
        id
    }

    /// Counts a task's start or end if this turn's commit stores it.
    fn count_if_stored(&mut self, turn: AnyTurn<'_>, id: TaskId, event: TaskEvent) {
        let book_of = self.book_of;
        if self.tally.note(id, event) {
            // The first poll queues the turn, and nobody needs its end.
            let _queued = turn.beside().turn(move |grain, _| book_of(grain).settle_counts()).now_or_never();
        }
    }

    fn settle_counts(&mut self) {
        let mut tally = std::mem::replace(&mut self.tally, Tally::NONE);
        let has_ended = |id: TaskId| self.find(id.into()).map(|(_, head)| head.state.has_ended());
        tally.settle(TaskId(self.of_grain().last_id), &has_ended);
        self.tally = tally;
    }

    /// Makes sure that an alarm rings by this time.
    pub(super) fn set_alarm(&mut self, turn: AnyTurn<'_>, due_ms: u64) -> Result<(), PlatformError> {
        let (mut grain, now_ms) = (self.of_grain(), turn.now_ms());
        let at_ms = due_ms.max(now_ms);
        grain.alarms_ms.retain(|set_ms| set_ms.saturating_add(LOST_MS) > now_ms);
        if at_ms >= MessageId::NEVER_MS - 1 || grain.alarms_ms.first().is_some_and(|set_ms| *set_ms <= at_ms)
        {
            return Ok(());
        }
        send(turn, &Order::Alarm { at_ms }, if at_ms > now_ms { at_ms } else { 0 })?;
        grain.alarms_ms.insert(0, at_ms);
        grain.alarms_ms.truncate(ALARMS);
        self.set_of_grain(grain);
        Ok(())
    }

    /// Forgets an alarm that has rung.
    pub(super) fn note_alarm(&mut self, at_ms: u64) {
        let mut grain = self.of_grain();
        grain.alarms_ms.retain(|set_ms| *set_ms != at_ms);
        self.set_of_grain(grain);
    }

    /// When the grain has to look at its tasks again.
    pub(super) fn next_ms(&self, now_ms: u64) -> Option<u64> {
        let due_ms = |(id, head): (TaskId, &Head)| match (self.run(id), head.state) {
            (Some(_), _) => {
                sabotage!(G15, return None);
                Some(now_ms + WATCH_MS)
            }
            (None, TaskState::Running) => Some(now_ms),
            (None, _) => head.due_ms.or(head.outcome_due_ms()),
        };
        self.heads().filter_map(due_ms).min()
    }

    /// Gives an error to the tasks whose outcomes are late. A turn that fails is rolled back, so it cannot do that itself.
    /// The alarm that comes here waits behind the outcome's message, until that is a dead letter.
    pub(super) fn note_late_outcomes(&mut self, now_ms: u64) {
        let late =
            self.heads().filter(|(_, head)| head.outcome_due_ms().is_some_and(|due_ms| due_ms <= now_ms));
        for id in Vec::from_iter(late.map(|(id, _)| id)) {
            let why = "its grain has not taken the outcome, so its `then` may be failing; see `milletctl inbox show`";
            self.edit(id).error = Some(why.into());
        }
    }

    /// Sends the task's outcome to its grain, or ends the task if nothing `receives` that.
    pub(super) fn conclude(
        &mut self,
        turn: AnyTurn<'_>,
        id: TaskId,
        receives: bool,
    ) -> Result<(), PlatformError> {
        if !receives {
            self.end(turn, id);
            return Ok(());
        }
        send(turn, &Order::Deliver(id), 0)?;
        self.edit(id).settle(TaskState::Ending);
        Ok(())
    }

    /// Ends a task. Only its head and its progress stay.
    pub(super) fn end(&mut self, turn: AnyTurn<'_>, id: TaskId) {
        self.remove(id, &[Part::Arguments, Part::Step, Part::Undo, Part::Signals]);
        let progress_bytes = self.json(Part::Progress, id).map_or(0, String::len);
        let head = self.edit(id);
        head.returned.take_if(|returned| head.cancel.is_some() && returned.is_ok());
        let (state, event) = match (head.cancel, &head.returned) {
            (None, Some(Ok(_))) => (TaskState::Done, TaskEvent::Done),
            (None, Some(Err(_))) => (TaskState::Failed, TaskEvent::Failed),
            (Some(_), _) | (None, None) => (TaskState::Cancelled, TaskEvent::Cancelled),
        };
        head.settle(state);
        head.bytes = progress_bytes + head.returned.iter().flatten().map(String::len).sum::<usize>();
        self.count_if_stored(turn, id, event);
        self.forget_ended(id);
    }

    /// Forgets ended tasks whose names have a later start, and the oldest others. `last` has just been started or ended.
    pub(super) fn forget_ended(&mut self, last: TaskId) {
        let name = &self.head(last).name;
        let newest = self.find(name.into()).map(|(id, _)| id);
        let (mut count, mut bytes) = (0, 0);
        let gone = self.heads().rev().filter(|(_, head)| head.state.has_ended()).filter(|(id, head)| {
            let is_replaced = head.name == *name && Some(*id) != newest;
            (count, bytes) = if is_replaced { (count, bytes) } else { (count + 1, bytes + head.bytes) };
            is_replaced || (*id != last && (count > ENDED || bytes > ENDED_BYTES))
        });
        for id in Vec::from_iter(gone.map(|(id, _)| id)) {
            self.remove(id, &[Part::Head, Part::Progress]);
        }
    }

    /// The run that this activation has of a task.
    pub(super) fn run(&self, id: TaskId) -> Option<Arc<Notify>> {
        self.runs.get(&id)?.upgrade()
    }

    pub(super) fn add_run(&mut self, id: TaskId) -> Arc<Notify> {
        let run = Arc::default();
        self.runs.insert(id, Arc::downgrade(&run));
        run
    }

    pub(super) fn remove_run(&mut self, id: TaskId) {
        self.runs.remove(&id);
    }

    /// Tells the runs of cancelled tasks, and forgets those that have gone.
    pub(super) fn interrupt_cancelled(&mut self) {
        sabotage!(W9, return);
        self.runs.retain(|_, run| run.strong_count() > 0);
        let is_cancelled =
            |id: &&TaskId| self.find((**id).into()).is_none_or(|(_, head)| head.cancel.is_some());
        self.runs.keys().filter(is_cancelled).filter_map(|id| self.run(*id)).for_each(|run| run.notify_one());
    }

    fn remove(&mut self, id: TaskId, parts: &[Part]) {
        let keys = parts.iter().flat_map(|part| self.rows.range(part.all(id))).map(|(key, _)| key.clone());
        for key in Vec::from_iter(keys) {
            self.rows.remove(&key);
        }
    }

    fn of_grain(&self) -> OfGrain {
        match self.rows.get(&Part::Grain.of(TaskId(0))) {
            Some(Row(Value::Grain(grain))) => grain.clone(),
            _ => OfGrain::default(),
        }
    }

    fn set_of_grain(&mut self, grain: OfGrain) {
        self.rows.insert(Part::Grain.of(TaskId(0)), Row(Value::Grain(grain)));
    }
}

impl Head {
    /// When the outcome that is on its way counts as late, unless the task shows an error already.
    fn outcome_due_ms(&self) -> Option<u64> {
        let is_watched = self.state == TaskState::Ending && self.error.is_none();
        self.ending_ms.filter(|_| is_watched).map(|sent_ms| sent_ms + WATCH_MS)
    }

    /// Its function and its compensations have ended.
    fn settle(&mut self, state: TaskState) {
        (self.state, self.due_ms, self.attempts) = (state, None, Default::default());
        (self.step, self.signal, self.error) = (None, None, None);
    }
}

/// Sends the grain an order with this turn's commit. A `due_ms` of 0 means at once.
fn send(turn: AnyTurn<'_>, order: &Order, due_ms: u64) -> Result<(), PlatformError> {
    turn.send_to_self(METHOD, order.arguments(), due_ms)
}

impl Order {
    /// The encoded arguments of a call of [`METHOD`].
    pub fn arguments(&self) -> bytes::Bytes {
        #[derive(Serialize)]
        struct Arguments {
            order: String,
        }
        let order = serde_json::to_string(self).expect("plain data always encodes");
        millet_codec::calls::encode_named(&Arguments { order }, METHOD).expect("a short text always encodes")
    }

    /// Why the grain has refused an order, from the encoded error of its call.
    pub fn refusal(encoded: &bytes::Bytes) -> String {
        millet_codec::calls::decode_named(encoded, METHOD).unwrap_or_else(|error| error.to_string())
    }
}
