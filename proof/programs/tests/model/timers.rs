//! The promises of timers (docs/reminders.md, "Timers").

use super::{Model, Rule, Verdict, violated};
use crate::{
    history::{Act, Value},
    program::{Step, Via},
};

impl Model<'_> {
    /// A timer fires once, not early, and in the activation that has set it. Only that activation's end drops it.
    pub(super) fn timers_fire_once(&self) -> Verdict {
        let history = self.history;
        for (id, setter, act) in history.grain_acts() {
            let (Step::Invoke(Via::Timer, script), Some(Value::Due(due))) = (&act.step, act.value()) else {
                continue;
            };
            let tries = history.tries(id);
            let fault = match tries.first().map(|turn| &history.turns[*turn]) {
                None if self.stays_active(script.grain) => "never fires",
                None => continue,
                Some(turn) if turn.at < *due => "fires early",
                Some(turn) if turn.epoch != history.turns[setter].epoch => "outlives its activation",
                // Millet retries a transaction.
                Some(_) if tries.len() > 1 && !script.method.is_transaction() => "fires twice",
                Some(_) => continue,
            };
            return violated(Rule::Timer, format!("the timer of act {id} {fault}"));
        }
        Ok(())
    }

    fn stays_active(&self, grain: usize) -> bool {
        let ends_it = |(_, turn, act): (_, _, &Act)| {
            self.history.grain(turn) == grain && matches!(act.step, Step::Deactivate | Step::Migrate)
        };
        self.is_undisturbed() && !self.history.grain_acts().any(ends_it)
    }
}
