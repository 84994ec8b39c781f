//! The method that `#[grain]` adds to a type with tasks. It takes alarms, outcomes, and the orders of operators.

use millet_core::{BoxFuture, PlatformError};
use millet_runtime::{Ctx, beside::AnyTurn};

use super::{
    counts::TaskEvent,
    field::{HasTasks, Tasks},
    kind::Delivery,
    link::Link,
    names::TaskId,
    rows::{Cancel, Head, Order, Part, TaskState},
    run::run,
    status::statuses_of,
};

/// While a drain waits, no run begins. So soon the alarm rings again, here or in the next activation.
const DRAIN_MS: u64 = 250;
/// An outcome that this build cannot deliver is offered again after this time (W11).
const OTHER_BUILD_MS: u64 = 60_000;
/// The runs and timed methods that one alarm begins. The others get the next alarm.
const AT_ONCE: usize = 256;

/// What is left to generated code.
pub enum Served {
    /// It answers with this.
    Answer(String),
    /// It calls the method that gets this outcome.
    Deliver(Delivery),
}

/// Carries out an [`Order`], which comes as JSON.
///
/// # Errors
/// The order is refused, and the text says why.
pub fn serve<G: HasTasks>(grain: &mut G, ctx: &Ctx<G>, order: &str) -> Result<Served, String> {
    let turn = grain.tasks().counted_turn(ctx);
    grain.tasks().serve(turn, order, &|run| ctx.spawn(run, |_, _, ()| ()))
}

type Spawn<'a> = &'a dyn Fn(BoxFuture<'static, ()>) -> bool;

impl Tasks {
    fn serve(&mut self, turn: AnyTurn<'_>, order: &str, spawn: Spawn<'_>) -> Result<Served, String> {
        let order = serde_json::from_str(order).map_err(|e| format!("this is no order for tasks: {e}"))?;
        let only = match order {
            Order::Alarm { at_ms } => {
                self.ring(turn, at_ms, spawn).map_err(|error| error.to_string())?;
                return Ok(Served::Answer(String::new()));
            }
            Order::Deliver(id) => return self.deliver(turn, id),
            Order::List => None,
            Order::Retry { id, force } => Some(self.retry(turn, id, force).map(|()| id)?),
            Order::Cancel { id, force } => Some(self.cancel_for_operator(turn, id, force).map(|()| id)?),
        };
        let statuses =
            statuses_of(self.book.rows.iter().filter(|(key, _)| only.is_none_or(|id| key.1 == id.0)));
        Ok(Served::Answer(serde_json::to_string(&statuses).expect("plain data always encodes")))
    }

    /// Begins what is due, and sets the next alarm. A run stores nothing before this turn's commit, and checks again that
    /// its task is due. So it does no harm if this turn is rolled back.
    fn ring(&mut self, turn: AnyTurn<'_>, at_ms: u64, spawn: Spawn<'_>) -> Result<(), PlatformError> {
        let now_ms = turn.now_ms();
        self.book.note_alarm(at_ms);
        self.book.interrupt_cancelled();
        self.book.note_late_outcomes(now_ms);
        let due = self.book.heads().filter(|(id, head)| head.is_due(now_ms) && self.book.run(*id).is_none());
        let mut due = Vec::from_iter(due.map(|(id, head)| (head.due_ms, id)));
        due.sort_unstable();
        let mut has_room = !turn.is_draining();
        for (_, id) in due.into_iter().take(if has_room { AT_ONCE } else { 0 }) {
            let head = self.book.head(id);
            let (kind, is_suspect) =
                (self.kind(&head.kind), head.attempts.taken_over(turn.session().0).must_run_alone());
            if head.state == TaskState::Ending {
                self.book.conclude(turn, id, true)?;
            } else if kind.is_some_and(|kind| kind.function.is_none())
                && head.step_count == 0
                && head.cancel.is_none()
            {
                self.book.edit(id).returned = Some(Ok("null".into()));
                self.book.conclude(turn, id, true)?;
            } else {
                let (book_of, cancelled) = (self.book.book_of, self.book.add_run(id));
                let link = Link { beside: turn.beside(), book_of, id, cancelled };
                has_room &= spawn(Box::pin(run(link, kind, is_suspect)));
            }
        }
        let earliest_ms = if has_room { now_ms } else { now_ms + DRAIN_MS };
        self.book.next_ms(now_ms).map_or(Ok(()), |due_ms| self.book.set_alarm(turn, due_ms.max(earliest_ms)))
    }

    /// Ends a task in the turn that gets its outcome (W9). After a cancel or a put-off, its message may be stale.
    fn deliver(&mut self, turn: AnyTurn<'_>, id: TaskId) -> Result<Served, String> {
        let Some((_, head)) = self.book.find(id.into()).filter(|(_, head)| head.state == TaskState::Ending)
        else {
            return Ok(Served::Answer(String::new()));
        };
        let Some(kind) = self.kind(&head.kind) else {
            let due_ms = turn.now_ms() + OTHER_BUILD_MS;
            self.book.set_alarm(turn, due_ms).map_err(|error| error.to_string())?;
            self.book.tally.add(TaskEvent::Stuck);
            let head = self.book.edit(id);
            let why = "this build lacks its function; deploy one that has it, or cancel the task with force";
            (head.due_ms, head.error) = (Some(due_ms), Some(why.into()));
            return Ok(Served::Answer(String::new()));
        };
        let delivery = kind.receives(head.cancel.is_some()).then(|| Delivery {
            kind: head.kind.clone(),
            arguments: self.book.json(Part::Arguments, id).cloned().unwrap_or_default(),
            id,
            name: head.name.clone(),
            cancel: head.cancel,
            returned: head.returned.clone(),
        });
        self.book.end(turn, id);
        Ok(delivery.map_or(Served::Answer(String::new()), Served::Deliver))
    }

    fn retry(&mut self, turn: AnyTurn<'_>, id: TaskId, force: bool) -> Result<(), String> {
        let (now_ms, head) = (turn.now_ms(), self.book.find(id.into()).ok_or_else(|| no_task(id))?.1);
        head.check(&Order::Retry { id, force }, now_ms)?;
        match head.state {
            TaskState::Paused | TaskState::Stuck | TaskState::Retrying => {
                self.book.set_alarm(turn, now_ms).map_err(|error| error.to_string())?;
                let head = self.book.edit(id);
                (head.state, head.due_ms, head.attempts) =
                    (TaskState::Scheduled, Some(now_ms), head.attempts.renewed());
                head.attempts = if force { head.attempts.checked_at(now_ms) } else { head.attempts };
            }
            // Their message may have been dropped from the inbox.
            TaskState::Ending => self.book.conclude(turn, id, true).map_err(|error| error.to_string())?,
            TaskState::Scheduled | TaskState::Running | TaskState::Sleeping | TaskState::Waiting => {
                self.book.set_alarm(turn, now_ms).map_err(|error| error.to_string())?;
            }
            TaskState::Done | TaskState::Failed | TaskState::Cancelled => {}
        }
        Ok(())
    }

    fn cancel_for_operator(&mut self, turn: AnyTurn<'_>, id: TaskId, force: bool) -> Result<(), String> {
        let head = self.book.find(id.into()).ok_or_else(|| no_task(id))?.1;
        head.check(&Order::Cancel { id, force }, turn.now_ms())?;
        if !force {
            return self
                .cancel_as(turn, id.into(), Cancel::Cancelled)
                .map(drop)
                .map_err(|error| error.to_string());
        }
        let receives = self.kind(&head.kind).is_some_and(|kind| kind.receives(true));
        // The alarm stops its run.
        self.book.set_alarm(turn, turn.now_ms()).map_err(|error| error.to_string())?;
        let head = self.book.edit(id);
        (head.cancel, head.returned) = (head.cancel.or(Some(Cancel::Cancelled)), None);
        self.book.conclude(turn, id, receives).map_err(|error| error.to_string())
    }
}

impl Head {
    /// Refuses an operator's order that does not fit this task. A dry run asks this too.
    pub(super) fn check(&self, order: &Order, now_ms: u64) -> Result<(), String> {
        let is_halted = matches!(self.state, TaskState::Paused | TaskState::Stuck | TaskState::Retrying);
        match *order {
            Order::Retry { id, .. } if self.state.has_ended() => {
                Err(format!("task {id} has ended; let its grain start another"))
            }
            Order::Retry { id, force: false } if is_halted && self.attempts.is_too_late(now_ms) => {
                Err(format!(
                    "the step of task {id} may have taken effect a day ago, and a retry could repeat that; check it, and use force"
                ))
            }
            Order::Cancel { id, .. } if self.state.has_ended() => Err(format!("task {id} has ended")),
            Order::Cancel { id, force: false } if self.refuses_cancel => Err(format!(
                "task {id} has passed a step with `no_return`; retry it, or cancel it with force"
            )),
            Order::Retry { .. }
            | Order::Cancel { .. }
            | Order::Alarm { .. }
            | Order::Deliver(_)
            | Order::List => Ok(()),
        }
    }
}

fn no_task(id: TaskId) -> String {
    format!("the grain has no task {id}; list its tasks")
}
