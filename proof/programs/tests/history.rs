//! What one program has done: every turn and step that ran, whether stored or not, and what the store has at the end.
//!
//! Grains write it outside of Millet, so no crash or rollback touches it. The model reads it.

use std::{collections::BTreeMap, fmt, sync::Arc, time::SystemTime};

use millet::{
    CallError, PlatformError,
    core::{Epoch, store::Version},
};

use crate::{
    plan::{Accepted, Note, TaskEvent},
    program::{Build, Field, Script, Step, Via},
};

/// An index into [`History::turns`].
pub type TurnId = usize;
/// An index into [`History::acts`]. The entries of fields and topics are the ids of the acts that added them.
pub type ActId = usize;
/// A method's own error names the turn that returned it.
pub type Error = CallError<TurnId>;
/// Entries, by grain and field.
pub type Contents = BTreeMap<(usize, Field), Vec<ActId>>;
/// The entries of one field, each list with the time from which it holds.
pub type Timeline = Vec<(SystemTime, Vec<ActId>)>;

#[derive(Clone, Default)]
pub struct History {
    pub turns: Vec<Turn>,
    pub acts: Vec<Act>,
    /// What the store has at the end.
    pub stored: Contents,
    /// The sends whose message is parked at the end, each with the message's text.
    pub parked: Vec<(ActId, String)>,
    /// What the topic's subscriber has stored, in its order.
    pub received: Vec<ActId>,
    /// The same of the subscriber that takes each key by itself.
    pub received_by_key: Vec<ActId>,
    /// With history: what each grain's field held after each of its recorded changes, the oldest first.
    pub past: BTreeMap<(usize, Field), Timeline>,
    /// With history: a time, and what the store has after all grains were restored to it.
    pub restored: Option<(SystemTime, Contents)>,
    /// What tasks have done.
    pub task_events: Vec<TaskEvent>,
    /// The notes that the store has at the end, each with its grain.
    pub notes: Vec<(usize, Note)>,
    /// The rows of the tasks at the end, as JSON.
    pub task_rows: Vec<String>,
    /// The same after the restore.
    pub restored_task_rows: Option<Vec<String>>,
    /// Why a history could not be read or restored.
    pub refusal: Option<String>,
    /// The work that was left when the run gave up waiting.
    pub unfinished: Option<String>,
}

/// One run of a script.
#[derive(Clone)]
pub struct Turn {
    /// The call, send, reminder or timer.
    pub cause: ActId,
    pub via: Via,
    pub script: Arc<Script>,
    pub at: SystemTime,
    /// Of its activation.
    pub epoch: Epoch,
    /// Of the write-through state, when the turn began.
    pub version: Version,
    /// Whether it has got the argument that the new build adds.
    pub has_new_argument: bool,
    /// The requests from outside that its context names.
    pub served: Vec<ActId>,
    pub acts: Vec<ActId>,
    pub end: End,
}

#[derive(Clone, PartialEq, Debug)]
pub enum End {
    /// It has not returned, as after a crash.
    Cut,
    Ok,
    OwnError,
    PlatformError(PlatformError),
    Panic,
}

/// One run of a step.
#[derive(Clone)]
pub struct Act {
    /// `None` for a request from outside.
    pub turn: Option<TurnId>,
    pub build: Build,
    pub step: Step,
    /// `None` if it has not returned.
    pub result: Option<Result<Value, Error>>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    Done,
    /// Those that were read or removed.
    Entries(Vec<ActId>),
    AnswerOf(TurnId),
    Due(SystemTime),
    Id(u64),
    EffectKey(String),
    /// Whether the job counts its call as a success.
    JobCall(bool),
    Accepted(Accepted),
    /// A cancel or a put-off has returned false.
    TooLate,
    /// A start or a signal has got `BadArgument`.
    Refused,
}

impl History {
    pub fn begin_act(&mut self, turn: Option<TurnId>, build: Build, step: Step) -> ActId {
        let act = self.acts.len();
        self.acts.push(Act { turn, build, step, result: None });
        turn.inspect(|turn| self.turns[*turn].acts.push(act));
        act
    }

    pub fn acts_of(&self, turn: TurnId) -> impl Iterator<Item = &Act> {
        self.turns[turn].acts.iter().map(|act| &self.acts[*act])
    }

    /// The acts of grains, each with its id and its turn.
    pub fn grain_acts(&self) -> impl Iterator<Item = (ActId, TurnId, &Act)> {
        self.acts.iter().enumerate().filter_map(|(id, act)| Some((id, act.turn?, act)))
    }

    /// The turns that a call, send, reminder or timer has started.
    pub fn tries(&self, cause: ActId) -> Vec<TurnId> {
        (0..self.turns.len()).filter(|turn| self.turns[*turn].cause == cause).collect()
    }

    pub fn grain(&self, turn: TurnId) -> usize {
        self.turns[turn].script.grain
    }

    pub fn in_transaction(&self, turn: TurnId) -> bool {
        self.turns[turn].script.method.is_transaction()
    }

    /// The caller whose transaction this turn has joined.
    pub fn joined(&self, turn: TurnId) -> Option<TurnId> {
        let Turn { cause, via, .. } = self.turns[turn];
        self.acts[cause].turn.filter(|caller| via.is_call() && self.in_transaction(*caller))
    }
}

impl Act {
    pub fn value(&self) -> Option<&Value> {
        self.result.as_ref()?.as_ref().ok()
    }

    pub fn error(&self) -> Option<&Error> {
        self.result.as_ref()?.as_ref().err()
    }

    pub fn accepted(&self) -> Option<Accepted> {
        let Some(Value::Accepted(accepted)) = self.value() else { return None };
        Some(*accepted)
    }

    /// The script that it calls, if it is a call.
    pub fn callee(&self) -> Option<&Script> {
        let Step::Invoke(via, script) = &self.step else { return None };
        via.is_call().then_some(script)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |id: ActId| match &self.acts[id] {
            Act { step, result: Some(result), .. } => format!("act {id}: {step:?} -> {result:?}"),
            Act { step, result: None, .. } => format!("act {id}: {step:?}"),
        };
        for id in (0..self.acts.len()).filter(|id| self.acts[*id].turn.is_none()) {
            writeln!(f, "{}", line(id))?;
        }
        for (id, Turn { cause, script, at, acts, end, .. }) in self.turns.iter().enumerate() {
            let time = at.duration_since(self.turns[0].at).unwrap_or_default();
            writeln!(f, "turn {id} at {time:?}: {script:?} for act {cause} -> {end:?}")?;
            acts.iter().try_for_each(|act| writeln!(f, "    {}", line(*act)))?;
        }
        self.task_events.iter().try_for_each(|event| writeln!(f, "{event:?}"))?;
        writeln!(f, "notes {:?}, tasks {}", self.notes, self.task_rows.join(", "))?;
        writeln!(f, "stored {:?}, received {:?}, parked {:?}", self.stored, self.received, self.parked)?;
        writeln!(f, "past {:?}, restored {:?}", self.past, self.restored)
    }
}
