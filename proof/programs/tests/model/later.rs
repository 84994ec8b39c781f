//! The promises of later answers (docs/waiting.md, W1, W2).

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{ActId, End, TurnId, Value},
    program::{Step, Via},
};

impl Model<'_> {
    /// A second turn runs at most once, after its wait, in the activation of its first turn, and only if that is stored.
    pub(super) fn second_turns_follow_their_first(&mut self) -> Verdict {
        let history = self.history;
        for (id, first, act) in history.grain_acts() {
            let (Step::Invoke(Via::LaterMs(_), _), Some(Value::Due(due))) = (&act.step, act.value()) else {
                continue;
            };
            let fault = match history.tries(id)[..] {
                [] => continue,
                [second] if history.turns[second].at < *due => "runs early",
                [second] if history.turns[second].epoch != history.turns[first].epoch => {
                    "outlives its activation"
                }
                [_] if history.turns[first].end != End::Ok => "follows a turn that has failed",
                [_] => {
                    self.claim(first, Fate::Stored, Rule::Later, "its second turn has run")?;
                    continue;
                }
                _ => "runs twice",
            };
            return violated(Rule::Later, format!("the second turn of act {id} {fault}"));
        }
        Ok(())
    }

    /// The call that a turn answers. That of a second turn is its first turn's.
    pub(super) fn call_answered_by(&self, turn: TurnId) -> ActId {
        let turn = &self.history.turns[turn];
        match (turn.via, self.history.acts[turn.cause].turn) {
            (Via::LaterMs(_), Some(first)) => self.history.turns[first].cause,
            _ => turn.cause,
        }
    }
}
