//! Shows the states of an active grain to an operator, between two turns.

use super::{Stateful, saving};
use crate::{
    activation::{
        Activation,
        cold::{Look, Shown},
    },
    checks::LeaseStatus,
    unwind::caught_now,
};

/// A state of one grain, as JSON; a larger one is named, not shown. People read it on a screen.
const STATE_SHOWN: usize = 64 * 1024;

/// All states of one grain together: what is answered travels as one message.
const STATES_SHOWN: usize = 1024 * 1024;

/// Shows the states to someone who looks, unless they have gone away meanwhile. What is shown is an output
/// of the activation: under a right that has gone or is frozen it does not leave (R12).
pub(crate) fn show<G: Stateful>(act: &Activation<G>, g: &mut G, look: Look) {
    if look.is_closed() {
        return;
    }
    let seen = caught_now(|| {
        let (mut shown, mut left) = (Shown::default(), STATES_SHOWN);
        saving::visit(g, |state| {
            let name = state.slot().name;
            match state.show(STATE_SHOWN.min(left)) {
                Ok(json) => {
                    left -= json.len();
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
    let note = |text: String| Shown { states: Vec::new(), notes: vec![text] };
    let shown = match (seen, act.lease_status()) {
        (Ok(shown), LeaseStatus::Valid) => shown,
        (Err(_), LeaseStatus::Valid) => {
            note("a state cannot be written as JSON: its Serialize panics".into())
        }
        (_, LeaseStatus::Frozen) => note("states are not shown: this node's session is frozen".into()),
        (_, LeaseStatus::Ended) => note("states are not shown: the right to run the grain has ended".into()),
    };
    // Whoever looked may be gone.
    let _ = look.send(shown);
}
