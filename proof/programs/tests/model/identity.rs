//! Whose request a turn serves (W15). The request context stands for all that names a caller, such as a player's id.

use super::{Model, Rule, Verdict, violated};
use crate::history::{ActId, TurnId};

impl Model<'_> {
    /// Calls pass the context on, also through a reference that an earlier turn has kept. Stored work may drop it.
    pub(super) fn turns_serve_their_own_request(&self) -> Verdict {
        for (id, turn) in self.history.turns.iter().enumerate() {
            let (request, is_by_calls) = self.request_behind(id);
            if turn.served != [request] && (is_by_calls || !turn.served.is_empty()) {
                let text =
                    format!("turn {id} follows from act {request}, and its context names {:?}", turn.served);
                return violated(Rule::Identity, text);
            }
        }
        Ok(())
    }

    /// The request from outside that has led to a turn, and whether only calls lie between them.
    fn request_behind(&self, turn: TurnId) -> (ActId, bool) {
        let turn = &self.history.turns[turn];
        let caller = self.history.acts[turn.cause].turn;
        let (request, is_by_calls) = caller.map_or((turn.cause, true), |caller| self.request_behind(caller));
        (request, is_by_calls && turn.via.is_call())
    }
}
