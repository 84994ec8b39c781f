//! Models whose promises also say what must happen in the end. Each tells the actions that are due from those that only
//! may happen. A state is at rest when no due action changes it.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    sync::Mutex,
};

use stateright::{Model, Property};

/// Violated by a loop of due actions, in which all properties of states at rest would hold unseen.
pub const RESTLESS: &str = "the work never comes to rest";

/// More due actions in a row than this are a loop. No model is half as deep.
const LONGEST_RUN: usize = 200;

/// A model whose actions are either due or optional.
pub trait Scenario: Sized {
    /// The product's parts, their drivers, and what the properties need to remember.
    type State: Clone + Eq + Hash;
    /// One step from a state to the next.
    type Action: Debug;

    /// The first state.
    fn begin(&self) -> Self::State;
    /// What happens sooner or later. Repeats come last.
    fn due(&self, state: &Self::State, actions: &mut Vec<Self::Action>);
    /// What may never happen: faults, late messages, and what clients and grains choose to do.
    fn optional(&self, state: &Self::State, actions: &mut Vec<Self::Action>);
    /// Takes one step.
    fn apply(&self, state: &mut Self::State, action: Self::Action);
    /// What must always hold, and what must be reached.
    fn properties(&self) -> Vec<Property<Search<Self>>>;
}

/// A [`Scenario`] as stateright takes it.
pub struct Search<S> {
    pub(crate) scenario: S,
    /// Fingerprints of the states that are known to come to rest.
    resting: Mutex<BTreeSet<u64>>,
}

impl<S: Scenario> Search<S> {
    /// A search of all states of `scenario`.
    pub fn of(scenario: S) -> Self {
        Self { scenario, resting: Mutex::default() }
    }

    pub(crate) fn is_at_rest(&self, state: &S::State) -> bool {
        self.after_first_due(state).is_none()
    }

    fn after_first_due(&self, state: &S::State) -> Option<S::State> {
        let mut due = Vec::new();
        self.scenario.due(state, &mut due);
        due.into_iter().find_map(|action| self.next_state(state, action))
    }

    fn comes_to_rest(&self, state: &S::State, steps: usize) -> bool {
        let resting = || self.resting.lock().expect("nothing panics under this lock");
        let fingerprint = BuildHasherDefault::<DefaultHasher>::new().hash_one(state);
        if resting().contains(&fingerprint) {
            return true;
        }
        let rests =
            self.after_first_due(state).is_none_or(|next| steps > 0 && self.comes_to_rest(&next, steps - 1));
        if rests {
            resting().insert(fingerprint);
        }
        rests
    }
}

impl<S: Scenario> Model for Search<S> {
    type State = S::State;
    type Action = S::Action;

    fn init_states(&self) -> Vec<S::State> {
        vec![self.scenario.begin()]
    }

    fn actions(&self, state: &S::State, actions: &mut Vec<S::Action>) {
        self.scenario.due(state, actions);
        self.scenario.optional(state, actions);
    }

    fn next_state(&self, state: &S::State, action: S::Action) -> Option<S::State> {
        let mut next = state.clone();
        self.scenario.apply(&mut next, action);
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = self.scenario.properties();
        all.push(Property::always(RESTLESS, |m: &Self, s| m.comes_to_rest(s, LONGEST_RUN)));
        all
    }
}

/// The items whose condition holds.
pub(crate) fn those<T, const N: usize>(items: [(bool, T); N]) -> impl Iterator<Item = T> {
    items.into_iter().filter_map(|(holds, item)| holds.then_some(item))
}
