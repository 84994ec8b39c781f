//! The promises of history and of restores (docs/history.md, G13).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::SystemTime,
};

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    counts::Counts,
    history::{ActId, Contents},
    program::Step,
};

impl Model<'_> {
    /// No time shows a foreign entry, or one of a transaction or message that was rolled back.
    pub(super) fn history_has_only_stored_changes(&mut self) -> Verdict {
        let history = self.history;
        if let Some(refusal) = &history.refusal {
            return violated(Rule::History, format!("the history cannot be used: {refusal}"));
        }
        for (&(grain, field), past) in &history.past {
            for &entry in past.iter().flat_map(|(_, entries)| entries) {
                let adder = history.acts.get(entry).filter(|act| act.step == Step::Add(field));
                let Some(turn) = adder.and_then(|act| act.turn).filter(|turn| history.grain(*turn) == grain)
                else {
                    return violated(Rule::History, format!("g{grain} once had the foreign entry {entry}"));
                };
                if history.in_transaction(turn) || history.turns[turn].via.is_message() {
                    self.claim(turn, Fate::Stored, Rule::History, "a history has its entry")?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn history_ends_with_the_store(&self) -> Verdict {
        let last = self.contents_at(None);
        if self.case.has_history && last != self.history.stored {
            return violated(Rule::History, format!("the histories end with {last:?}"));
        }
        Ok(())
    }

    /// If a transaction's entries appeared at two times, the histories would not add up between them.
    pub(super) fn transactions_have_one_time(&self, counts: &mut Counts) -> Verdict {
        let (history, mut times, mut grains) =
            (self.history, BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for (id, turn, _) in history.grain_acts().filter(|(_, turn, _)| history.in_transaction(*turn)) {
            let Some(at) = self.first_seen(id) else { continue };
            let (other, other_at) = *times.entry(self.commit(turn)).or_insert((id, at));
            if other_at != at {
                let text =
                    format!("acts {other} and {id} are of one transaction, and have two times in history");
                return violated(Rule::History, text);
            }
            grains.entry(self.commit(turn)).or_default().insert(history.grain(turn));
        }
        counts.add(
            "model: transaction in several histories",
            grains.values().filter(|it| it.len() > 1).count(),
        );
        Ok(())
    }

    pub(super) fn restore_brings_back_the_past(&self) -> Verdict {
        match &self.history.restored {
            Some((at, restored)) if *restored != self.contents_at(Some(*at)) => {
                violated(Rule::History, format!("a restore gives {restored:?}, unlike the history at {at:?}"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn first_seen(&self, entry: ActId) -> Option<SystemTime> {
        self.history.past.values().flatten().find(|(_, entries)| entries.contains(&entry)).map(|(at, _)| *at)
    }

    /// What the histories show at a time, or at their end.
    fn contents_at(&self, time: Option<SystemTime>) -> Contents {
        let then = |past: &[(SystemTime, Vec<ActId>)]| {
            let last = past.iter().rfind(|(at, _)| time.is_none_or(|time| *at <= time));
            last.map(|(_, entries)| entries.clone()).unwrap_or_default()
        };
        self.history.past.iter().map(|(place, past)| (*place, then(past))).collect()
    }
}
