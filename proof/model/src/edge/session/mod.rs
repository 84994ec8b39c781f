//! One user's [`Session`], the [`Admission`] of each connection, and one grain that hears JOINED and LEFT
//! (C1, C4). `step` mirrors their drivers.
//!
//! Calls and answers arrive in any order. The call of a stopped job may still arrive. The user's node
//! crashes, and a gateway's node session ends while its process goes on.

mod step;

use millet_edge::{
    link::Admission,
    login::{Done, Job, Presence, Record, Session},
    protocol::Stage,
};
use stateright::Property;

use super::{Scenario, Search, those};

/// The name of a property that checks C1.
pub const STILL_SERVED: &str = "an older connection is served after the newer login was answered";
/// C1. What a gateway had sent before its node session ended is the promise's exception.
pub const LATE_CALL: &str = "an older connection's call can start after the newer login was answered";
/// The name of a property that checks C1.
pub const CAME_BACK: &str = "a session that was taken over is resumed";
/// The name of a property that checks C1 in states at rest.
pub const TWO_STAY: &str = "two connections stay";
/// The name of a property that checks C1 in states at rest.
pub const NONE_STAYS: &str = "no connection stays";
/// The name of a property that checks C4.
pub const DISORDER: &str = "JOINED and LEFT come out of order";
/// The name of a property that checks C4.
pub const UNANNOUNCED: &str = "a client is served before JOINED or after LEFT";
/// The name of a property that checks C4 in states at rest.
pub const NEVER_LEFT: &str = "the user is gone and LEFT never comes";

/// The bounds of one search.
#[derive(Clone, Copy)]
pub struct Sessions {
    /// The client and the gateway of each connection. A client logs in on its first and resumes on the others.
    pub connections: &'static [(char, u64)],
    /// Whether the reminder, JOINED and LEFT take steps of their own. If not, they succeed at once.
    pub slow_hooks: bool,
    /// How often each thing may happen.
    pub budget: Budget,
}

/// How often each thing may happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Budget {
    /// The user's activation is lost, or ends in order.
    pub crashes: u8,
    /// A gateway's node session ends.
    pub gateway_ends: u8,
    /// A job's call gets no answer.
    pub silences: u8,
    /// A client gives up its login, loses its connection or logs out.
    pub closes: u8,
    /// A login arrives although its connection no longer waits.
    pub late_logins: u8,
    /// The user is kicked.
    pub kicks: u8,
    /// The session joins a room.
    pub joins: u8,
}

/// One step. Numbers are places in [`Sessions::connections`].
#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    /// The next connection begins its login.
    Connect,
    /// Its login reaches the user's grain.
    Login(usize),
    /// Its client goes.
    Close(usize),
    /// Its client logs out.
    Logout(usize),
    /// Its last call ends.
    CallsEnd(usize),
    /// The report of its end reaches the user's grain.
    Report(usize),
    /// A running job's call arrives.
    Arrive(Job),
    /// A call arrives for which nobody waits.
    ArriveLate(Job),
    /// A job ends.
    Finish(Job, Done),
    /// The reminder fires.
    Reminder,
    /// A grain kicks the user.
    Kick,
    /// A grain lets the user into a room.
    Join,
    /// The user's activation is lost.
    Crash,
    /// It ends in order, and stores the record as it is.
    Deactivate,
    /// This gateway's node session ends.
    GatewayEnds(u64),
}

/// The user's grain, the connections, and the calls between them.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct State {
    session: Option<Session>,
    stored: Record,
    has_reminder: bool,
    /// Sorted. Each with its answer, once its call has arrived.
    running: Vec<(Job, Option<Done>)>,
    /// Sorted. Calls that are under way although their job is over.
    late: Vec<Job>,
    connections: Vec<Connection>,
    ended_gateways: [bool; 2],
    left: Budget,
    /// How many of JOINED 1, LEFT 1, JOINED 2 and so on the player's grain has heard.
    heard: u64,
    is_disordered: bool,
    came_back: bool,
    /// A grace period has passed, or there was a kick or a logout: a resume may be refused.
    has_lapsed: bool,
    kicked: Option<char>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Connection {
    client: char,
    is_resume: bool,
    admission: Admission,
    /// Its gateway's node session lives.
    is_valid: bool,
    /// An open connection always has a call under way, which is the worst case.
    has_calls: bool,
    /// Its end is still to be reported; true for a logout.
    report: Option<bool>,
    /// The version of the rooms that it has.
    rooms: u64,
    /// Its gateway has said that it waits, so others may be ended for it.
    was_asked: bool,
    was_open: bool,
    /// Another client's login was answered after its own.
    is_replaced: bool,
    /// It must stay, or another one in its place.
    is_owed: bool,
}

impl Connection {
    /// As the user's grain would hear it.
    fn stage(&self) -> Stage {
        if self.is_valid { self.admission.stage(self.has_calls) } else { Stage::Ended }
    }

    fn is_served(&self) -> bool {
        self.was_open && self.admission.may_pass(self.is_valid)
    }

    fn can_call(&self) -> bool {
        self.has_calls && self.is_valid
    }
}

impl State {
    fn any(&self, holds: impl Fn(&Connection) -> bool) -> bool {
        self.connections.iter().any(holds)
    }

    fn served(&self) -> usize {
        self.connections.iter().filter(|c| c.is_served()).count()
    }

    fn is_announced(&self) -> bool {
        self.heard % 2 == 1
    }
}

impl Scenario for Sessions {
    type State = State;
    type Action = Action;

    fn begin(&self) -> State {
        State { left: self.budget, ..State::default() }
    }

    fn due(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend(s.running.iter().filter_map(|(job, answer)| s.next_step(job, *answer)));
        for (at, c) in s.connections.iter().enumerate() {
            actions.extend(those([
                (c.admission.is_closing() && c.can_call(), Action::CallsEnd(at)),
                (c.report.is_some() && c.stage() == Stage::Ended, Action::Report(at)),
                (c.stage() == Stage::Waiting, Action::Login(at)),
            ]));
        }
        actions.extend(self.needs_reminder(s).then_some(Action::Reminder));
    }

    fn optional(&self, s: &State, actions: &mut Vec<Action>) {
        let left = s.left;
        let may_connect = self.connections.get(s.connections.len()).is_some_and(|(client, _)| {
            s.connections.iter().find(|c| c.client == *client).is_none_or(|first| first.was_open)
        });
        actions.extend(those([
            (may_connect, Action::Connect),
            (self.slow_hooks && s.has_reminder && !self.needs_reminder(s), Action::Reminder),
            (left.kicks > 0, Action::Kick),
            (left.joins > 0 && s.stored.current.is_some(), Action::Join),
            (left.crashes > 0 && s.session.is_some(), Action::Crash),
            (left.crashes > 0 && s.session.is_some(), Action::Deactivate),
            (left.gateway_ends > 0 && !s.ended_gateways[0], Action::GatewayEnds(0)),
            (left.gateway_ends > 0 && !s.ended_gateways[1], Action::GatewayEnds(1)),
        ]));
        for (at, c) in s.connections.iter().enumerate() {
            actions.extend(those([
                (left.closes > 0 && c.stage() < Stage::Closing, Action::Close(at)),
                (left.closes > 0 && c.stage() == Stage::Open, Action::Logout(at)),
                (left.late_logins > 0 && c.stage() != Stage::Waiting, Action::Login(at)),
            ]));
        }
        actions.extend(s.late.iter().cloned().map(Action::ArriveLate));
        let calls = s.running.iter().filter(|(job, _)| left.silences > 0 && step::is_call(job));
        actions.extend(calls.map(|(job, _)| Action::Finish(job.clone(), Done::Silence)));
    }

    fn apply(&self, state: &mut State, action: Action) {
        self.step(state, action);
    }

    fn properties(&self) -> Vec<Property<Search<Self>>> {
        let always = Property::<Search<Self>>::always;
        let mut all = vec![
            always(STILL_SERVED, |_, s| !s.any(|c| c.is_replaced && c.is_served())),
            always(LATE_CALL, |_, s| !s.any(|c| c.is_replaced && c.can_call())),
            always(CAME_BACK, |_, s| !s.came_back),
            always(DISORDER, |_, s| !s.is_disordered),
            always(UNANNOUNCED, |_, s| s.is_announced() || !s.any(|c| c.is_served() || c.can_call())),
            always(TWO_STAY, |m, s| s.served() < 2 || !m.is_at_rest(s)),
            always(NONE_STAYS, |m, s| s.served() > 0 || !s.any(|c| c.is_owed) || !m.is_at_rest(s)),
            always(NEVER_LEFT, |m, s| s.served() > 0 || !s.is_announced() || !m.is_at_rest(s)),
            always("a login is never answered", |m, s| {
                !s.any(|c| c.stage() == Stage::Waiting) || !m.is_at_rest(s)
            }),
            always("a kicked client stays", |m, s| {
                !s.any(|c| c.is_served() && s.kicked == Some(c.client)) || !m.is_at_rest(s)
            }),
            always("a gateway never hears of a room", |m, s| {
                !s.any(|c| c.is_served() && c.rooms != s.stored.rooms.version) || !m.is_at_rest(s)
            }),
        ];
        all.extend(self.goals());
        all
    }
}

impl Sessions {
    /// C4 may wait for the reminder only after a crash, and only then is it due.
    fn needs_reminder(&self, s: &State) -> bool {
        let is_mistaken =
            |session: &Session| session.connection().is_some_and(|id| s.stage(id) == Stage::Ended);
        s.has_reminder && s.left.crashes < self.budget.crashes && s.session.as_ref().is_none_or(is_mistaken)
    }

    /// What a search within these bounds must reach.
    fn goals(&self) -> impl Iterator<Item = Property<Search<Self>>> {
        let sometimes = Property::<Search<Self>>::sometimes;
        let firsts = self.connections.iter().filter(|(client, _)| *client == self.connections[0].0).count();
        let (resumes, has_rival) = (firsts > 1, firsts < self.connections.len());
        let ends = self.budget.closes + self.budget.kicks + self.budget.gateway_ends > 0;
        let spent =
            sometimes("the whole budget is used", |m, s| s.left == Budget::default() && m.is_at_rest(s));
        let replaced = sometimes("a login replaces another and stays", |m, s| {
            s.any(|c| c.is_replaced) && s.any(|c| c.is_owed && c.is_served()) && m.is_at_rest(s)
        });
        let resumed = sometimes("a resume does not wait for a silent gateway", |_, s| s.served() > 1);
        let left = sometimes("LEFT is answered", |_, s| s.heard > 0 && s.stored.presence == Presence::Out);
        let again = sometimes("a second session begins", |_, s| s.heard > 2 && s.served() == 1);
        those([
            (true, spent),
            (has_rival, replaced),
            (resumes, resumed),
            (ends, left),
            (ends && has_rival, again),
        ])
    }
}
