//! The field by which a grain starts, cancels, signals and reads its tasks. Each change is part of the turn's commit (W6).

use std::{any::Any, time::SystemTime};

use millet_codec::stream::Page;
use millet_core::{ErrorKind, PlatformError, sabotage};
use millet_runtime::{
    Create, Ctx, Grain, RowValue, StateOrTable, beside::AnyTurn, commit::fields::field::Field,
};

use super::{
    book::Book,
    kind::{AnyNewTask, Kind, NewTask},
    names::{Signal, TaskId, WhichTask, check_name},
    rows::{Cancel, Head, Part, Row, SentSignal, StepRow, TABLE, TaskState, Value},
    status::TaskStatus,
    step::to_json,
    task::epoch_ms,
};

/// The tasks of a grain that have not ended. Each can have a run, and an activation has room for 1,024 of those.
const TASKS: usize = 1000;
/// The signals that a task has not taken yet. They are one row.
const SIGNALS: usize = 100;

/// A grain's stored tasks. Declare it as `#[tasks] tasks: Tasks`.
///
/// A turn that returns an error after one of these methods has refused stores nothing, as after a refused send.
pub struct Tasks {
    pub(super) book: Book,
    kinds: &'static [Kind],
}

/// A grain with a field of type [`Tasks`]. The derive implements it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has a #[task], but no place to store it",
    note = "add the field `#[tasks] tasks: Tasks`"
)]
pub trait HasTasks: Grain {
    /// That field.
    fn tasks(&mut self) -> &mut Tasks;
}

/// A grain whose `#[grain]` block has tasks.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no task",
    note = "add an `async fn` with #[task] to its #[grain] block, or remove its field `Tasks`"
)]
pub trait DeclaresTasks: Grain {
    /// All of them.
    const KINDS: &'static [Kind];
}

impl Tasks {
    /// Declares the field in a `create` of your own. Name it in `states!` too, and implement [`HasTasks`].
    pub fn declare<G: DeclaresTasks + HasTasks>(c: &mut Create<'_, G>) -> Self {
        millet_runtime::beside::note_tasks(c, || G::KINDS.iter().map(Kind::signature).collect());
        // A restore must not make a finished step run again (W11).
        Self { book: Book::new(c.table(TABLE).never_restored(), book_of::<G>), kinds: G::KINDS }
    }

    /// Starts a task with this turn's commit: `self.tasks.start(ctx, "order", Self::deliver(item))?`.
    ///
    /// # Errors
    /// `BadArgument` if a task of this name has not ended, the name has not 1 to 256 bytes, the arguments cannot be stored,
    /// or the grain has too many tasks.
    pub fn start<G: Grain>(
        &mut self,
        ctx: &Ctx<G>,
        name: &str,
        task: NewTask<G>,
    ) -> Result<TaskId, PlatformError> {
        let turn = self.counted_turn(ctx);
        self.add(turn, name, task.any, false)
    }

    /// As [`start`](Self::start), but first cancels a task of this name. Its compensations run beside the new task.
    ///
    /// # Errors
    /// As `start`; also if that task has passed a step with `no_return`.
    pub fn replace<G: Grain>(
        &mut self,
        ctx: &Ctx<G>,
        name: &str,
        task: NewTask<G>,
    ) -> Result<TaskId, PlatformError> {
        let turn = self.counted_turn(ctx);
        self.add(turn, name, task.any, true)
    }

    /// Cancels a task: it begins no further step, runs its compensations, and ends as cancelled. Returns false, and changes
    /// nothing, if there is no such task, it has ended, or it has passed a step with `no_return`.
    ///
    /// # Errors
    /// Those of a send.
    pub fn cancel<'a, G: Grain>(
        &mut self,
        ctx: &Ctx<G>,
        task: impl Into<WhichTask<'a>>,
    ) -> Result<bool, PlatformError> {
        let turn = self.counted_turn(ctx);
        self.cancel_as(turn, task.into(), Cancel::Cancelled)
    }

    /// Gives a task that has not begun another time. Returns false, and changes nothing, for any other.
    ///
    /// # Errors
    /// Those of a send.
    pub fn put_off<'a, G: Grain>(
        &mut self,
        ctx: &Ctx<G>,
        task: impl Into<WhichTask<'a>>,
        until: SystemTime,
    ) -> Result<bool, PlatformError> {
        self.reschedule(AnyTurn::of(ctx), task.into(), epoch_ms(until))
    }

    /// Gives a task a signal, which is kept until the task waits for it.
    ///
    /// # Errors
    /// `BadArgument` if there is no such task, it has ended or was cancelled, its wait for this signal is over, the value
    /// cannot be stored, or 100 signals wait already.
    pub fn signal<'a, G: Grain, T: RowValue>(
        &mut self,
        ctx: &Ctx<G>,
        task: impl Into<WhichTask<'a>>,
        signal: Signal<T>,
        value: T,
    ) -> Result<(), PlatformError> {
        self.add_signal(AnyTurn::of(ctx), task.into(), signal.name, to_json(&value))
    }

    /// What a task is doing, or how it has ended. A grain remembers its last 100 ended tasks, one for each name.
    pub fn status<'a>(&self, task: impl Into<WhichTask<'a>>) -> Option<TaskStatus> {
        self.book.find(task.into()).map(|(id, head)| self.book.status(id, head))
    }

    /// All tasks, the oldest first.
    pub fn all(&self) -> impl Iterator<Item = TaskStatus> {
        self.book.heads().map(|(id, head)| self.book.status(id, head))
    }

    /// The page of a `#[stream]` method that follows a task. Its items are the task's newest status whenever that has
    /// changed, and the last one has the outcome. `seen` is 0 at first, and `next` makes the method's arguments of the next
    /// `seen`. Without such a task the stream ends at once.
    pub fn follow<'a, A>(
        &self,
        task: impl Into<WhichTask<'a>>,
        seen: u64,
        next: impl FnOnce(u64) -> A,
    ) -> Page<TaskStatus, A> {
        match self.status(task) {
            None => Page::last(Vec::new()),
            Some(status) if status.state.has_ended() => Page::last(vec![status]),
            Some(status) if status.revision == seen => Page::wait(&self.book.news),
            Some(status) => {
                let next = next(status.revision);
                Page::more(vec![status], next)
            }
        }
    }

    /// A turn that may start or end a task.
    pub(super) fn counted_turn<'a, G: Grain>(&mut self, ctx: &'a Ctx<G>) -> AnyTurn<'a> {
        let turn = AnyTurn::of(ctx);
        self.book.tally.attach(turn, &|| ctx.resource().ok());
        turn
    }

    pub(super) fn kind(&self, name: &str) -> Option<&'static Kind> {
        self.kinds.iter().find(|kind| kind.name == name)
    }

    fn add(
        &mut self,
        turn: AnyTurn<'_>,
        name: &str,
        task: AnyNewTask,
        replaces: bool,
    ) -> Result<TaskId, PlatformError> {
        let refuse = |why: String| turn.refuse(ErrorKind::BadArgument { why });
        check_name("task", name).map_err(refuse)?;
        let what = format!("the arguments of task {name:?}");
        let arguments = task.arguments.map_err(|why| refuse(format!("{what} {why}")))?;
        self.book.check_room(&format!("the JSON of {what}"), arguments.len()).map_err(refuse)?;
        if self.book.heads().filter(|(_, head)| !head.state.has_ended()).count() >= TASKS {
            return Err(refuse(format!(
                "a grain may have {TASKS} tasks that have not ended; spread them over more grains"
            )));
        }
        let live =
            self.book.find(name.into()).filter(|(_, head)| !head.state.has_ended() && head.cancel.is_none());
        match live {
            Some(_) if !replaces => {
                return Err(refuse(format!("task {name:?} has not ended; use `replace`, or another name")));
            }
            Some((_, head)) if head.refuses_cancel => {
                return Err(refuse(format!("task {name:?} can no longer be cancelled; wait for its end")));
            }
            Some(_) | None => {}
        }
        let now_ms = turn.now_ms();
        let due_ms = task.not_before_ms.max(now_ms.saturating_add(task.delay_ms));
        self.book.set_alarm(turn, due_ms)?;
        self.cancel_as(turn, name.into(), Cancel::Replaced)?;
        let id = self.book.new_id(turn, now_ms);
        let head = Head::new(id, name, task.kind, turn.random_u64(), (now_ms, due_ms), arguments.len());
        self.book.rows.insert(Part::Head.of(id), Row(Value::Head(Box::new(head))));
        self.book.rows.insert(Part::Arguments.of(id), Row(Value::Json(arguments)));
        self.book.news.announce();
        self.book.forget_ended(id);
        Ok(id)
    }

    pub(super) fn cancel_as(
        &mut self,
        turn: AnyTurn<'_>,
        task: WhichTask<'_>,
        cancel: Cancel,
    ) -> Result<bool, PlatformError> {
        let found = self.book.find(task).filter(|(_, head)| !head.state.has_ended() && !head.refuses_cancel);
        let Some((id, head)) = found else { return Ok(false) };
        sabotage!(W6, return Ok(true));
        let (now_ms, receives) =
            (turn.now_ms(), self.kind(&head.kind).is_none_or(|kind| kind.receives(true)));
        let has_compensated = head.state == TaskState::Ending && !matches!(head.returned, Some(Ok(_)));
        if let Some(earlier) = head.cancel {
            // Once another start has its name, the grain must not take this outcome for that one's.
            self.book.edit(id).cancel = Some(if cancel == Cancel::Replaced { cancel } else { earlier });
        } else if !head.has_begun {
            self.book.edit(id).cancel = Some(cancel);
            self.book.conclude(turn, id, receives)?;
        } else if has_compensated {
            self.book.edit(id).cancel = Some(cancel);
        } else {
            self.book.set_alarm(turn, now_ms)?;
            let head = self.book.edit(id);
            head.cancel = Some(cancel);
            if head.state != TaskState::Running && !head.is_undoing {
                (head.state, head.due_ms, head.attempts) =
                    (TaskState::Scheduled, Some(now_ms), head.attempts.renewed());
            }
        }
        Ok(true)
    }

    fn reschedule(
        &mut self,
        turn: AnyTurn<'_>,
        task: WhichTask<'_>,
        due_ms: u64,
    ) -> Result<bool, PlatformError> {
        let waits =
            |(_, head): &(TaskId, &Head)| !head.state.has_ended() && !head.has_begun && head.cancel.is_none();
        let Some((id, _)) = self.book.find(task).filter(waits) else { return Ok(false) };
        self.book.set_alarm(turn, due_ms)?;
        let head = self.book.edit(id);
        (head.state, head.due_ms, head.returned) = (TaskState::Scheduled, Some(due_ms), None);
        Ok(true)
    }

    fn add_signal(
        &mut self,
        turn: AnyTurn<'_>,
        task: WhichTask<'_>,
        name: &str,
        json: Result<String, String>,
    ) -> Result<(), PlatformError> {
        let refuse = |why: &str| {
            turn.refuse(ErrorKind::BadArgument {
                why: format!("signal {name:?} is refused: task {task} {why}"),
            })
        };
        let (now_ms, found) = (turn.now_ms(), self.book.find(task));
        let (id, head) = found.ok_or_else(|| refuse("does not exist; start it first"))?;
        let is_over =
            |row: &StepRow| row.until_ms.is_some_and(|until_ms| row.end.is_some() || until_ms < now_ms);
        let mut signals = self.book.signals(id);
        if head.cancel.is_some() {
            return Err(refuse("was cancelled or replaced"));
        } else if !head.needs_runs() || head.is_undoing {
            return Err(refuse("has ended"));
        } else if self.book.step(id, name).is_some_and(is_over) {
            return Err(refuse("no longer waits for it"));
        } else if signals.len() >= SIGNALS {
            return Err(refuse(&format!("has {SIGNALS} signals that it has not taken; try again later")));
        }
        let json = json.map_err(|why| refuse(&format!("would get a value that {why}")))?;
        let bytes = json.len() + signals.iter().map(|sent| sent.json.len()).sum::<usize>();
        self.book
            .check_room("with it, its signals' JSON", bytes)
            .map_err(|why| refuse(&format!("has no room: {why}")))?;
        let is_awaited = matches!(head.state, TaskState::Waiting | TaskState::Stuck)
            && head.signal.as_deref() == Some(name);
        sabotage!(
            W10,
            if !is_awaited {
                return Ok(());
            }
        );
        if is_awaited {
            self.book.set_alarm(turn, now_ms)?;
        }
        let head = self.book.edit(id);
        head.bytes += json.len();
        head.due_ms = if is_awaited { Some(now_ms) } else { head.due_ms };
        signals.push(SentSignal { name: name.into(), json, at_ms: now_ms });
        self.book.rows.insert(Part::Signals.of(id), Row(Value::Signals(signals)));
        Ok(())
    }
}

fn book_of<G: HasTasks>(grain: &mut dyn Any) -> &mut Book {
    &mut grain.downcast_mut::<G>().expect("a book's turns are those of its own grain").tasks().book
}

impl StateOrTable for Tasks {
    fn as_state_or_table(&mut self) -> &mut dyn Field {
        self.book.rows.as_state_or_table()
    }
}
