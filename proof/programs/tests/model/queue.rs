//! What a program can see of the queue of commits (Q1 to Q11 in proof/guarantees.md).

use std::collections::BTreeMap;

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    counts::Counts,
    history::{TurnId, Value},
    program::{Field, Step},
};

impl Model<'_> {
    /// Also if the reader's own turn is lost: it may have acted outside of Millet.
    pub(super) fn plain_turns_see_only_stored_transactions(&self) -> Verdict {
        let history = self.history;
        for (id, reader, act) in history.grain_acts() {
            let Some(Value::Entries(entries)) = act.value() else { continue };
            if history.in_transaction(reader) || self.is_hot(reader) {
                continue;
            }
            let writers = entries.iter().filter_map(|entry| history.acts.get(*entry)?.turn);
            for writer in writers.filter(|writer| history.in_transaction(*writer)) {
                if self.fate(writer) == Some(Fate::Lost) {
                    return violated(
                        Rule::DirtyRead,
                        format!("act {id} has seen turn {writer}, which is lost"),
                    );
                }
            }
        }
        Ok(())
    }

    /// Only for contests. Other programs end and move their grains, or wait until these are idle.
    pub(super) fn activations_last(&self) -> Verdict {
        if !self.case.is_contest || !self.is_undisturbed() {
            return Ok(());
        }
        let mut epochs = BTreeMap::new();
        for (id, turn) in self.history.turns.iter().enumerate() {
            if *epochs.entry(turn.script.grain).or_insert(turn.epoch) != turn.epoch {
                return violated(
                    Rule::NeedlessEnd,
                    format!("turn {id} runs in a new activation without any fault"),
                );
            }
        }
        Ok(())
    }

    /// A turn has shared a queued commit if the next one finds its change, but no higher version.
    pub(super) fn count_queued(&self, counts: &mut Counts) {
        let (history, mut last_writers) = (self.history, BTreeMap::new());
        for (id, turn) in
            history.turns.iter().enumerate().filter(|(id, _)| self.fate(*id) == Some(Fate::Stored))
        {
            if let Some(writer) = last_writers.remove(&turn.script.grain)
                && self.commit(writer) != self.commit(id)
                && history.turns[writer].version == turn.version
            {
                let method = history.turns[writer].script.method;
                counts.add("queue: merged transaction", method.is_transaction().into());
                let is_hot_request = method.is_once() && !method.is_transaction() && self.is_hot(writer);
                counts.add("queue: merged request of a hot grain", is_hot_request.into());
            }
            if history.acts_of(id).any(|act| act.step == Step::Add(Field::WriteThrough)) {
                last_writers.insert(turn.script.grain, id);
            }
        }
    }

    fn is_hot(&self, turn: TurnId) -> bool {
        self.program.grains[self.history.grain(turn)].is_hot()
    }
}
