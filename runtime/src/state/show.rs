//! Shows the states of an active grain to an operator, between two turns.

use super::fields;
use crate::{
    activation::{
        Activation,
        any_grain::AnyGrain,
        cold::{Look, Shown},
    },
    checks::LeaseStatus,
    unwind::caught_now,
};

/// The most bytes of JSON shown of one state, since people read it on a screen. A larger state is only named.
const STATE_SHOWN: usize = 64 * 1024;

/// The most bytes shown of all states of one grain, since the answer travels as one message.
const STATES_SHOWN: usize = 1024 * 1024;

/// Sends the states to an operator who still waits. They are an output of the activation, so they leave only under a
/// valid lease (R12).
pub(crate) fn show(act: &Activation, g: &mut dyn AnyGrain, look: Look) {
    if look.is_closed() {
        return;
    }
    let seen = caught_now(|| {
        let (mut shown, mut left) = (Shown::default(), STATES_SHOWN);
        fields::visit(g, |state| {
            let name = state.slot().name;
            if state.slot().is_secret() {
                return shown.notes.push(format!("state {name:?} is secret"));
            }
            match state.show(STATE_SHOWN.min(left)) {
                Ok(json) => {
                    left = left.saturating_sub(json.len());
                    shown.states.push((name, json));
                }
                Err(why) => shown.notes.push(why),
            }
            if state.dirty() {
                shown.notes.push(format!("state {name:?} has changes that are not saved yet"));
            }
        });
        shown
    });
    let shown = match (seen, act.lease_status()) {
        (Ok(shown), LeaseStatus::Valid) => shown,
        (Err(_), LeaseStatus::Valid) => {
            Shown::note("a state cannot be written as JSON: its Serialize panics, or `persist`")
        }
        (_, LeaseStatus::Frozen) => Shown::note("states are not shown: this node's session is frozen"),
        (_, LeaseStatus::Ended) => Shown::note("states are not shown: the right to run the grain has ended"),
    };
    // The operator may have stopped waiting.
    let _ = look.send(shown);
}
