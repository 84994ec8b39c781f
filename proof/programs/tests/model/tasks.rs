//! The promises of stored tasks (docs/tasks.md, G15, W6 to W11).

use std::{collections::BTreeMap, time::Duration};

use millet::tasks::TaskId;

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{ActId, History, TurnId},
    plan::{Accepted, Deed, Ending, Note, Plan, Reversal, Stage, Stride, TaskEvent, TaskOp, WAIT_MS},
    program::Step,
};

/// Tasks keep their times in whole milliseconds.
const ROUNDING: Duration = Duration::from_millis(1);

/// An accepted [`TaskOp`].
#[derive(Clone, Copy)]
struct Order<'a> {
    act: ActId,
    turn: TurnId,
    op: &'a TaskOp,
    accepted: Accepted,
}

/// All that a history has of one start.
struct Life<'a> {
    start: Order<'a>,
    plan: &'a Plan,
    /// Those that have met it.
    orders: Vec<Order<'a>>,
    events: Vec<&'a TaskEvent>,
    /// A timed method that has run is done.
    endings: Vec<Ending>,
}

impl Model<'_> {
    pub(super) fn tasks_end_once(&mut self) -> Verdict {
        let lives = lives(self.history);
        let notes = self.history.notes.iter().filter(|(_, note)| !matches!(note, Note::Posted(_)));
        if notes.count() != lives.iter().map(|life| life.endings.len()).sum::<usize>() {
            return violated(Rule::TaskEnd, "a grain has heard of a task that it has not started".into());
        }
        for life in &lives {
            self.runs_with_its_commit(life)?;
            self.ends_as_ordered(life)?;
            self.begins_in_time(life)?;
            self.takes_its_signals(life)?;
        }
        Ok(())
    }

    pub(super) fn steps_take_effect_once(&self) -> Verdict {
        let mut keys = BTreeMap::new();
        for TaskEvent { stride, deed, .. } in &self.history.task_events {
            let Deed::Attempt(key) = deed else { continue };
            if keys.iter().any(|(other, other_key)| (other == stride) != (*other_key == key)) {
                return violated(Rule::StepOnce, format!("{stride:?} has no effect key of its own"));
            }
            keys.insert(*stride, key);
        }
        for life in lives(self.history) {
            life.never_repeats_a_stored_step()?;
            (0..life.plan.stages.len()).try_for_each(|position| self.has_its_effect(&life, position))?;
        }
        if self.history.restored_task_rows.as_ref().is_some_and(|rows| *rows != self.history.task_rows) {
            return violated(Rule::StoredStep, "a restore has changed the tasks".into());
        }
        Ok(())
    }

    fn runs_with_its_commit(&mut self, life: &Life<'_>) -> Verdict {
        let Order { act, turn, .. } = life.start;
        if life.endings.len() > 1 {
            return violated(Rule::TaskEnd, format!("the task of act {act} ends as {:?}", life.endings));
        }
        if !life.events.is_empty() || !life.endings.is_empty() {
            self.claim(turn, Fate::Stored, Rule::TaskEnd, &format!("the task of act {act} has run"))?;
        }
        // A timed method that is cancelled has no outcome.
        let may_be_silent = life.plan.is_timed_method() && !self.possible_cancels(life).is_empty();
        if life.endings.is_empty() && !may_be_silent {
            self.claim(turn, Fate::Lost, Rule::TaskEnd, &format!("the task of act {act} never ends"))?;
        }
        Ok(())
    }

    fn ends_as_ordered(&mut self, life: &Life<'_>) -> Verdict {
        let (act, cancels) = (life.start.act, self.possible_cancels(life));
        let is_late = |cancel: &&Order<'_>| {
            life.events.iter().any(|event| event.deed == Deed::Ring && event.next_act > cancel.act)
        };
        for cancel in life.cancels().filter(is_late) {
            let why = format!("the timed method of act {act} runs after act {}", cancel.act);
            self.claim(cancel.turn, Fate::Lost, Rule::Cancel, &why)?;
        }
        let Some(ending) = life.endings.first() else { return Ok(()) };
        let why = format!("the task of act {act} ends as {ending:?}");
        let is_cause = |cancel: &&Order<'_>| cancel.op.plan().is_some() == (*ending == Ending::Replaced);
        match (ending, &Vec::from_iter(cancels.iter().filter(is_cause))[..]) {
            (Ending::Done(_) | Ending::Failed, _) if life.plan.fails() != (*ending == Ending::Failed) => {
                violated(Rule::TaskEnd, format!("{why}, unlike its plan"))
            }
            (Ending::Done(_) | Ending::Failed, _) => {
                life.cancels().try_for_each(|cancel| self.claim(cancel.turn, Fate::Lost, Rule::Cancel, &why))
            }
            _ if life.has_passed_no_return() => violated(Rule::Cancel, format!("{why} after `no_return`")),
            (_, []) => violated(Rule::Cancel, format!("{why} without a stored order")),
            (_, [only]) => self.claim(only.turn, Fate::Stored, Rule::Cancel, &why),
            (_, _) => Ok(()),
        }
    }

    fn begins_in_time(&mut self, life: &Life<'_>) -> Verdict {
        let Some(first) = life.events.first() else { return Ok(()) };
        let why = format!("the task of act {} runs before its time", life.start.act);
        if first.at + ROUNDING <= life.start.accepted.at {
            return violated(Rule::TaskEnd, why);
        }
        let is_ignored = |order: &&Order<'_>| {
            let is_early =
                |event: &&TaskEvent| event.next_act > order.act && event.at + ROUNDING <= order.accepted.at;
            *order.op == TaskOp::PutOff && life.events.iter().any(is_early)
        };
        life.orders
            .iter()
            .filter(is_ignored)
            .try_for_each(|it| self.claim(it.turn, Fate::Lost, Rule::Cancel, &why))
    }

    /// Each signal is taken once and in order. No wait times out while one is there.
    fn takes_its_signals(&mut self, life: &Life<'_>) -> Verdict {
        let [Ending::Done(got)] = &life.endings[..] else { return Ok(()) };
        let why = format!("the task of act {} gets the signals {got:?}", life.start.act);
        let sent = || life.orders.iter().filter(|order| *order.op == TaskOp::Signal);
        let is_taken = |signal: &&Order<'_>| got.contains(&Some(signal.act));
        if !sent().filter(is_taken).map(|signal| signal.act).eq(got.iter().flatten().copied()) {
            return violated(Rule::Signal, format!("{why}, which are foreign, doubled or unordered"));
        }
        let first_time_out = life.start.accepted.at + Duration::from_millis(WAIT_MS) - ROUNDING;
        for signal in sent() {
            let is_overtaken = got.iter().flatten().any(|later| *later > signal.act);
            if is_taken(&signal) {
                self.claim(signal.turn, Fate::Stored, Rule::Signal, &why)?;
            } else if is_overtaken || (got.contains(&None) && signal.accepted.at < first_time_out) {
                self.claim(signal.turn, Fate::Lost, Rule::Signal, &why)?;
            }
        }
        Ok(())
    }

    fn has_its_effect(&self, life: &Life<'_>, position: usize) -> Verdict {
        let count = |position, is_undo| {
            let posted = Note::Posted(Stride { start: life.start.act, position, is_undo });
            self.history.notes.iter().filter(|(_, note)| *note == posted).count()
        };
        let (effects, undos) = (count(position, false), count(position, true));
        let mut later = life.plan.stages.iter().enumerate().skip(position + 1);
        let is_before_no_return = later.any(|(at, stage)| {
            matches!(stage, Stage::Post { reversal: Reversal::NoReturn, .. }) && count(at, false) > 0
        });
        let (rule, is_right) = match (life.plan.stages[position], life.endings.first()) {
            _ if effects.max(undos) > 1 => (Rule::StepOnce, false),
            (Stage::Post { .. }, Some(Ending::Done(_))) => (Rule::StepOnce, (effects, undos) == (1, 0)),
            (Stage::Post { .. }, _) if is_before_no_return => {
                (Rule::Compensation, (effects, undos) == (1, 0))
            }
            (Stage::Post { reversal: Reversal::Undo, .. }, _) => (Rule::Compensation, effects == undos),
            (Stage::Post { .. }, _) => (Rule::Compensation, undos == 0),
            _ => (Rule::StepOnce, effects + undos == 0),
        };
        if is_right {
            return Ok(());
        }
        let (act, endings) = (life.start.act, &life.endings);
        let text = format!("stage {position} has {effects} effects and {undos} compensations");
        violated(rule, format!("the task of act {act} ends as {endings:?}, and {text}"))
    }

    fn possible_cancels<'a>(&self, life: &Life<'a>) -> Vec<Order<'a>> {
        life.cancels().filter(|cancel| self.fate(cancel.turn) != Some(Fate::Lost)).copied().collect()
    }
}

impl<'a> Life<'a> {
    /// A later start cancels too.
    fn cancels(&self) -> impl Iterator<Item = &Order<'a>> {
        self.orders.iter().filter(|order| !matches!(order.op, TaskOp::Signal | TaskOp::PutOff))
    }

    fn has_passed_no_return(&self) -> bool {
        let stage = |event: &&TaskEvent| self.plan.stages.get(event.stride.position);
        self.events
            .iter()
            .filter_map(stage)
            .any(|it| matches!(it, Stage::Post { reversal: Reversal::NoReturn, .. }))
    }

    /// A task goes on only when its step is stored. So its attempts go up the steps, and then down the compensations.
    fn never_repeats_a_stored_step(&self) -> Verdict {
        let place = |TaskEvent { stride, deed, .. }: &TaskEvent| {
            let position = if stride.is_undo { usize::MAX - stride.position } else { stride.position };
            (position, *deed == Deed::Pass)
        };
        match self.events.windows(2).find(|pair| place(pair[1]) < place(pair[0])) {
            Some(pair) => violated(Rule::StoredStep, format!("{:?} comes after {:?}", pair[1], pair[0])),
            None => Ok(()),
        }
    }
}

fn lives(history: &History) -> Vec<Life<'_>> {
    let mut lives = Vec::<Life<'_>>::new();
    // A start that was rolled back may leave its id to a later one.
    let mut newest = BTreeMap::<(usize, TaskId), usize>::new();
    for (id, turn, act) in history.grain_acts() {
        let (Step::Task(_, op), Some(accepted)) = (&act.step, act.accepted()) else { continue };
        let (order, grain) = (Order { act: id, turn, op, accepted }, history.grain(turn));
        if let Some(met) = accepted.target.and_then(|target| newest.get(&(grain, target))) {
            lives[*met].orders.push(order);
        }
        if let Some((started, plan)) = accepted.started.zip(op.plan()) {
            newest.insert((grain, started), lives.len());
            let events = history.task_events.iter().filter(|event| event.stride.start == id).collect();
            let rings = history.notes.iter().filter(|(_, note)| *note == Note::Rang(id));
            let endings = rings.map(|_| Ending::Done(Vec::new())).collect();
            lives.push(Life { start: order, plan, orders: Vec::new(), events, endings });
        }
    }
    for (grain, note) in &history.notes {
        if let Note::Ended(id, ending) = note
            && let Some(life) = newest.get(&(*grain, *id))
        {
            lives[*life].endings.push(ending.clone());
        }
    }
    lives
}
