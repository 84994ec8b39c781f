//! What the contents of states and tables say about commits (docs/grains.md, docs/tables.md).

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{ActId, TurnId, Value},
    program::{Field, Step},
};

/// How a change reaches the store.
#[derive(Clone, Copy, PartialEq)]
enum Write {
    /// With its turn's commit.
    Commit,
    /// A `save` or `clear` has written it at once.
    Saved,
    /// Such a write has failed, or has not returned.
    InDoubt,
    /// Some time after its turn, or never: write-behind and manual states.
    Later,
}

/// What a field has held at some moment.
struct Sight<'a> {
    grain: usize,
    field: Field,
    entries: &'a [ActId],
    /// The act that has read it. `None` for the store at the end.
    reader: Option<ActId>,
}

impl Model<'_> {
    /// A read counts if its own turn is stored. It then sees all earlier stored changes, and no others.
    pub(super) fn reads_see_what_is_stored(&mut self) -> Verdict {
        let history = self.history;
        for (&(grain, field), entries) in &history.stored {
            self.explain(&Sight { grain, field, entries, reader: None })?;
        }
        for (id, turn, act) in history.grain_acts() {
            if let (&Step::Read(field), Some(Value::Entries(entries))) = (&act.step, act.value())
                && self.fate(turn) == Some(Fate::Stored)
            {
                self.explain(&Sight { grain: history.grain(turn), field, entries, reader: Some(id) })?;
            }
        }
        Ok(())
    }

    fn explain(&mut self, &Sight { grain, field, entries, reader }: &Sight<'_>) -> Verdict {
        let history = self.history;
        let place = reader.map_or("the store".into(), |act| format!("the read of act {act}"));
        let earlier = history.grain_acts().take_while(|(id, ..)| Some(*id) != reader);
        let (adds, removals): (Vec<_>, Vec<_>) = earlier
            .filter(|(_, turn, act)| history.grain(*turn) == grain && act.step.changed_field() == Some(field))
            .partition(|(.., act)| act.step == Step::Add(field));
        if !adds.iter().map(|(id, ..)| id).filter(|id| entries.contains(id)).eq(entries) {
            return violated(
                Rule::Atomic,
                format!("{place} has foreign, doubled or unordered entries: {entries:?}"),
            );
        }
        for (entry, turn, _) in adds {
            let removed = Value::Entries(vec![entry]);
            let mut removals = removals.iter().filter(|(id, _, act)| {
                *id > entry && (act.step == Step::Clear(field) || act.value() == Some(&removed))
            });
            if entries.contains(&entry) {
                let why = format!("{place} has the entry of act {entry}");
                if matches!(self.write(entry, turn, field), Write::Commit | Write::Later) {
                    self.claim(turn, Fate::Stored, Rule::Atomic, &why)?;
                }
                removals.try_for_each(|(id, turn, _)| self.has_no_effect(*id, *turn, field, &why))?;
            } else if removals.all(|(id, turn, _)| self.is_lost(*id, *turn, field)) {
                self.has_no_effect(entry, turn, field, &format!("{place} lacks the entry of act {entry}"))?;
            }
        }
        Ok(())
    }

    fn has_no_effect(&mut self, change: ActId, turn: TurnId, field: Field, why: &str) -> Verdict {
        match self.write(change, turn, field) {
            Write::Commit => self.claim(turn, Fate::Lost, Rule::Atomic, why),
            Write::Saved => violated(Rule::Answer, format!("act {change} was saved, but {why}")),
            // Only a failure loses a write-behind change.
            Write::Later
                if field == Field::WriteBehind
                    && self.is_spared_and_never_panics(self.history.grain(turn)) =>
            {
                self.claim(turn, Fate::Lost, Rule::Atomic, why)
            }
            Write::Later | Write::InDoubt => Ok(()),
        }
    }

    fn is_lost(&self, change: ActId, turn: TurnId, field: Field) -> bool {
        matches!(self.write(change, turn, field), Write::Commit | Write::Later)
            && self.fate(turn) == Some(Fate::Lost)
    }

    fn write(&self, change: ActId, turn: TurnId, field: Field) -> Write {
        let (history, own) = (self.history, &self.history.turns[turn]);
        if field.is_table() || own.via.is_message() || history.in_transaction(turn) {
            return Write::Commit;
        }
        let acts = || own.acts.iter().map(|id| (*id, &history.acts[*id]));
        let first_send =
            acts().find(|(_, act)| act.step.is_send() && act.value().is_some()).map(|(id, _)| id);
        match acts()
            .find(|(id, act)| *id >= change && [Step::Save(field), Step::Clear(field)].contains(&act.step))
        {
            Some((id, _)) if !self.is_plain(turn) || first_send.is_some_and(|send| send < id) => {
                Write::Commit
            }
            // An order for a task may have sent an alarm, or not.
            Some((id, _)) if acts().any(|(order, act)| order < id && act.step.is_for_task()) => {
                Write::InDoubt
            }
            Some((_, save)) if save.value().is_some() => Write::Saved,
            Some(_) => Write::InDoubt,
            None if field == Field::WriteThrough || (field == Field::WriteBehind && first_send.is_some()) => {
                Write::Commit
            }
            None => Write::Later,
        }
    }
}
