//! One stream's [`Owner`], the gateways' [`Replica`]s, and the [`Place`] of one client that hops between
//! them (C2). `step` mirrors their drivers.
//!
//! Each message's body is its number among all that were ever published. The properties read only these
//! numbers, and the product only positions.

mod step;

use millet_core::{Epoch, SessionId};
use millet_edge::{
    hub::Place,
    stream::{Append, Appended, Image, Owner, Position, Replica, Tail},
};
use stateright::Property;

use super::{Scenario, Search, those};

/// The name of a property that checks C2.
pub const DISORDER: &str = "a message arrives twice or out of order";
/// The name of a property that checks C2.
pub const SKIPPED: &str = "a message is skipped and no gap is told";
/// The name of a property that checks C2 in states at rest.
pub const NEVER_ARRIVES: &str = "the last message never arrives and no gap is told";
/// The name of a property that checks C2 and C6.
pub const FALSE_GAP: &str = "a gap is told although nothing was lost";

/// The bounds of one search.
#[derive(Clone, Copy)]
pub struct Streams {
    /// How many gateways there are. The first has other members at the beginning.
    pub gateways: usize,
    /// The ways in which the client may join, at any moment. With none, it is a member from the beginning.
    pub starts: &'static [Start],
    /// How often each thing may happen.
    pub budget: Budget,
}

/// Where a new member begins.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Start {
    /// At its join.
    Join,
    /// One message before its join.
    History,
    /// At the end of the first copy that it reads.
    Newest,
}

/// How often each thing may happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Budget {
    /// A message is published.
    pub messages: u8,
    /// The owner's node crashes.
    pub crashes: u8,
    /// The owner's activation fails, and the next one has the same grant.
    pub restarts: u8,
    /// The owner ends in order and goes on elsewhere.
    pub moves: u8,
    /// An append gets no answer. It may have arrived, or arrive later.
    pub silences: u8,
    /// The client loses its connection, and may resume at any gateway.
    pub hops: u8,
    /// The owner or a gateway drops its oldest message.
    pub trims: u8,
    /// A gateway without the client drops its copy.
    pub drops: u8,
    /// An attach arrives that is late or not needed.
    pub stray_attaches: u8,
}

/// One step. Numbers are gateways, unless said otherwise.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action {
    /// The owner numbers a message.
    Publish,
    /// The owner takes an attach, and the gateway hears so.
    Attach(usize),
    /// The owner takes an attach for which nobody waits.
    StrayAttach(usize),
    /// The append that is under way arrives.
    Arrive(usize),
    /// Its answer reaches the owner.
    Answer(usize),
    /// The owner stops waiting for it.
    Silence(usize),
    /// Of the appends for which nobody waits, the one with this index arrives.
    ArriveLate(usize),
    /// The client becomes a member, at the first gateway.
    Join(Start),
    /// The client gets its position, a gap if there is one, and at most one message.
    Read,
    /// The client loses its connection.
    Disconnect,
    /// The client shows its position to a gateway.
    Resume(usize),
    /// The owner drops its oldest message.
    TrimOwner,
    /// A gateway drops its oldest message.
    TrimCopy(usize),
    /// A gateway drops its copy.
    Drop(usize),
    /// The owner's node crashes.
    Crash,
    /// The owner's activation fails, and the next one has the same grant.
    Restart,
    /// The owner ends in order and goes on elsewhere.
    Move,
}

/// The owner, the gateways, the client, and the appends between them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct State {
    epoch: Epoch,
    owner: Owner,
    stored: Option<Image>,
    gateways: Vec<Gateway>,
    /// Sorted. Appends for which nobody waits, each with its gateway.
    late: Vec<(usize, Append)>,
    client: Client,
    left: Budget,
    published: u8,
    /// The newest message that was dropped from any tail.
    trimmed: u8,
    /// Activations that were lost, less the gaps that were told for them.
    untold_losses: u8,
    broken: Option<&'static str>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Gateway {
    copy: Option<Replica>,
    /// An attach was sent for this copy.
    has_asked: bool,
    append: Option<Append>,
    answer: Option<Appended>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Client {
    /// The place that its join gave it.
    given: Option<Place>,
    /// Its gateway, and its place there.
    member: Option<(usize, Place)>,
    /// What it shows in a resume.
    position: Option<Position>,
    /// It must get no message up to this one.
    seen: u8,
    /// Its next message may skip those up to this one: it has reloaded what they said.
    excused: u8,
    has_message: bool,
    has_gap: bool,
}

impl Scenario for Streams {
    type State = State;
    type Action = Action;

    fn begin(&self) -> State {
        let mut state = State::new(self.gateways, self.budget);
        if self.starts.is_empty() {
            state.step(Action::Join(Start::Join));
        }
        state
    }

    fn due(&self, s: &State, actions: &mut Vec<Action>) {
        for (at, gateway) in s.gateways.iter().enumerate() {
            actions.extend(gateway.append.is_some().then_some(Action::Arrive(at)));
            actions.extend(gateway.answer.is_some().then_some(Action::Answer(at)));
        }
        actions.extend(s.client.member.map(|_| Action::Read));
        for (at, gateway) in s.gateways.iter().enumerate() {
            let Some(copy) = &gateway.copy else { continue };
            // A repeat that meets an append counts as a stray attach, to bound the states.
            if gateway.has_asked && (gateway.append.is_some() || gateway.answer.is_some()) {
                continue;
            }
            // No view shows a restart. Nothing else may wait for the attach that comes every five minutes.
            let refreshes = s.left.restarts < self.budget.restarts
                && s.owner.followers().all(|other| other != session(at));
            actions
                .extend((refreshes || copy.needs_attach(Some(s.epoch.grant))).then_some(Action::Attach(at)));
        }
    }

    fn optional(&self, s: &State, actions: &mut Vec<Action>) {
        let (left, Client { given, member, .. }) = (s.left, &s.client);
        let may_trim = |tail: &Tail| left.trims > 0 && tail.base() < tail.head();
        actions.extend(those([
            (left.messages > 0, Action::Publish),
            (left.crashes > 0, Action::Crash),
            (left.restarts > 0, Action::Restart),
            (left.moves > 0, Action::Move),
            (left.hops > 0 && member.is_some(), Action::Disconnect),
            (may_trim(&s.owner.tail), Action::TrimOwner),
        ]));
        for (at, Gateway { copy, append, answer, .. }) in s.gateways.iter().enumerate() {
            actions.extend(those([
                (given.is_some() && member.is_none(), Action::Resume(at)),
                (left.silences > 0 && (append.is_some() || answer.is_some()), Action::Silence(at)),
                (left.stray_attaches > 0, Action::StrayAttach(at)),
                (
                    left.drops > 0 && copy.is_some() && member.is_none_or(|(its, _)| its != at),
                    Action::Drop(at),
                ),
                (copy.iter().flat_map(|copy| &copy.tail).any(may_trim), Action::TrimCopy(at)),
            ]));
        }
        actions.extend(self.starts.iter().filter(|_| given.is_none()).copied().map(Action::Join));
        actions.extend((0..s.late.len()).map(Action::ArriveLate));
    }

    fn apply(&self, state: &mut State, action: Action) {
        state.step(action);
    }

    fn properties(&self) -> Vec<Property<Search<Self>>> {
        let (always, sometimes) = (Property::<Search<Self>>::always, Property::<Search<Self>>::sometimes);
        let mut all = vec![
            always(DISORDER, |_, s| s.broken != Some(DISORDER)),
            always(SKIPPED, |_, s| s.broken != Some(SKIPPED)),
            always(FALSE_GAP, |_, s| s.broken != Some(FALSE_GAP)),
            always(NEVER_ARRIVES, |m, s| {
                s.client.member.is_none()
                    || s.client.seen.max(s.client.excused) == s.published
                    || !m.is_at_rest(s)
            }),
            sometimes("the whole budget is used and the last message arrives", |m, s| {
                s.left == Budget::default()
                    && s.client.has_message
                    && s.client.seen == s.published
                    && m.is_at_rest(s)
            }),
        ];
        if self.budget.crashes + self.budget.restarts + self.budget.trims > 0 {
            all.push(sometimes("a gap is told", |_, s| s.client.has_gap));
        }
        all
    }
}

fn session(gateway: usize) -> SessionId {
    SessionId(gateway as u64)
}
