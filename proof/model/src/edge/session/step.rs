//! What each action does: the drivers of the user's grain and of the gateways, and the notes that the
//! properties read. An input and its save are one step, since a crash between them only loses the input.

use millet_core::SessionId;
use millet_edge::{
    login::{Done, Job, Login, Membership, Presence, SecretHash, Session},
    protocol::{ConnectionId, Stage},
    stream::Position,
};

use super::{Action, Connection, Sessions, State};

impl Sessions {
    pub(super) fn step(&self, s: &mut State, action: Action) {
        match action {
            Action::Connect => s.connect(self.connections[s.connections.len()]),
            Action::Login(at) => self.login(s, at),
            Action::Close(at) => s.client_goes(at, false),
            Action::Logout(at) => s.client_goes(at, true),
            Action::CallsEnd(at) => s.connections[at].has_calls = false,
            Action::Report(at) => {
                let is_final = s.connections[at].report.take() == Some(true);
                s.input(|session| session.closed(self.id(at), is_final));
            }
            Action::Arrive(job) => {
                let at = s.place_of(&job);
                s.running[at].1 = Some(s.arrive(&job));
            }
            Action::ArriveLate(job) => {
                s.late.retain(|other| *other != job);
                s.arrive(&job);
            }
            Action::Finish(job, done) => s.finish(&job, done),
            Action::Reminder => s.input(Session::check),
            Action::Kick => s.kick(),
            Action::Join => {
                s.left.joins -= 1;
                let room = s.left.joins.to_string().into();
                let membership = Membership { room, since: Position::default(), history: 0, joined: 0 };
                s.input(|session| session.join(membership));
            }
            Action::Crash | Action::Deactivate => {
                s.left.crashes -= 1;
                if let Some(session) = s.session.take().filter(|_| action == Action::Deactivate) {
                    s.stored = session.record().clone();
                }
                s.run(Vec::new());
            }
            Action::GatewayEnds(gateway) => self.end_gateway(s, gateway),
        }
        let is_instant =
            |job: &Job| !self.slow_hooks && (is_hook(job) || matches!(job, Job::Remind(_) | Job::Settle));
        while let Some((job, _)) = s.running.iter().find(|(job, _)| is_instant(job)).cloned() {
            let done = s.arrive(&job);
            s.finish(&job, done);
        }
        s.forget_harmless_calls();
    }

    fn id(&self, at: usize) -> ConnectionId {
        ConnectionId { gateway: SessionId(self.connections[at].1), number: at as u64 }
    }

    fn login(&self, s: &mut State, at: usize) {
        let secret = |at: usize| SecretHash([at as u32; 4]);
        let earlier = (0..at).filter(|other| self.connections[*other].0 == self.connections[at].0);
        let resumes = earlier.map(secret).collect();
        let login =
            Login { connection: self.id(at), secret: secret(at), resumes, token_ms: None, hooks: Vec::new() };
        let refusal = s.input(|session| session.login(login, Position::default()));
        if s.connections[at].stage() != Stage::Waiting {
            s.left.late_logins -= 1;
        } else if refusal.is_some() {
            s.connections[at].admission.end();
        }
    }

    fn end_gateway(&self, s: &mut State, gateway: u64) {
        s.left.gateway_ends -= 1;
        s.ended_gateways[gateway as usize] = true;
        for at in (0..s.connections.len()).filter(|at| self.connections[*at].1 == gateway) {
            s.excuse(at);
            let c = &mut s.connections[at];
            (c.is_valid, c.has_calls, c.was_asked, c.report) = (false, false, false, None);
        }
    }
}

/// The user's grain.
impl State {
    /// What a running job does next, unless it waits.
    pub(super) fn next_step(&self, job: &Job, answer: Option<Done>) -> Option<Action> {
        let finish = |done| Some(Action::Finish(job.clone(), done));
        match (job, answer) {
            (Job::Watch(of), _) if self.connections[of.number as usize].is_valid => None,
            (Job::Watch(_), _) => finish(Done::Stage(Stage::Ended)),
            (Job::End(of, _) | Job::Ask(of), None) if self.stage(*of) == Stage::Ended => {
                finish(Done::Stage(Stage::Ended))
            }
            (Job::End(of, _), Some(_)) if self.stage(*of) != Stage::Ended => None,
            (_, Some(done)) => finish(done),
            (_, None) if is_call(job) => Some(Action::Arrive(job.clone())),
            (_, None) => finish(Done::Yes),
        }
    }

    /// Activates the grain if need be, gives it an input, and keeps the driver's contract.
    fn input<T>(&mut self, input: impl FnOnce(&mut Session) -> T) -> T {
        let session = self.session.get_or_insert_with(|| Session::new(self.stored.clone()));
        let output = input(session);
        if let Some(record) = session.unsaved() {
            self.has_reminder &= record.presence != Presence::Out;
            self.stored = record;
        }
        let jobs = session.jobs();
        self.run(jobs);
        output
    }

    fn run(&mut self, jobs: Vec<Job>) {
        let settles_early = jobs.contains(&Job::Settle) && jobs.iter().any(is_hook);
        assert!(!settles_early, "a wait covers only the calls that were sent before it");
        let stopped = self.running.extract_if(.., |(job, _)| !jobs.contains(job));
        self.late.extend(stopped.filter_map(|(job, answer)| answer.is_none().then_some(job)));
        for job in jobs {
            if let Err(at) = self.running.binary_search_by(|(other, _)| other.cmp(&job)) {
                self.running.insert(at, (job, None));
            }
        }
    }

    fn place_of(&self, job: &Job) -> usize {
        self.running.iter().position(|(other, _)| other == job).expect("only running jobs take steps")
    }

    fn finish(&mut self, job: &Job, done: Done) {
        let (_, answer) = self.running.remove(self.place_of(job));
        if done == Done::Silence {
            self.left.silences -= 1;
            self.late.extend(answer.is_none().then(|| job.clone()));
        } else if *job == Job::Settle {
            self.late.retain(|call| !is_hook(call));
        } else if matches!(job, Job::Grace(_)) {
            self.has_lapsed = true;
            if self.any(|c| c.is_resume && c.stage() == Stage::Waiting) {
                self.excuse_all();
            }
        }
        self.input(|session| session.done(job, done));
    }

    fn kick(&mut self) {
        self.left.kicks -= 1;
        if let Some(current) = self.stored.current {
            self.kicked = Some(self.connections[current.connection.number as usize].client);
            self.has_lapsed = true;
            self.excuse_all();
        }
        self.input(|session| session.kick(String::new(), 0));
    }

    /// A late call that can change nothing would only multiply the states.
    fn forget_harmless_calls(&mut self) {
        self.late.retain(|job| {
            let (Job::End(of, _) | Job::Admit(of, _)) = job else { return is_hook(job) };
            let Connection { mut admission, is_valid, .. } = self.connections[of.number as usize];
            is_valid && if matches!(job, Job::End(..)) { admission.end() } else { admission.admit() }
        });
        self.late.sort_unstable();
        self.late.dedup();
    }
}

/// The gateways, and the player's grain.
impl State {
    pub(super) fn stage(&self, of: ConnectionId) -> Stage {
        self.connections[of.number as usize].stage()
    }

    fn connect(&mut self, (client, gateway): (char, u64)) {
        let is_valid = !self.ended_gateways[gateway as usize];
        let is_resume = self.any(|c| c.client == client);
        let may_be_refused = is_resume && (self.has_lapsed || self.any(|c| c.client != client));
        let is_owed = is_valid && !may_be_refused;
        let mut connection = Connection { client, is_resume, is_valid, is_owed, ..Connection::default() };
        connection.admission.ask();
        self.connections.push(connection);
    }

    fn client_goes(&mut self, at: usize, is_final: bool) {
        self.left.closes -= 1;
        self.has_lapsed |= is_final;
        self.excuse(at);
        self.connections[at].admission.end();
        self.connections[at].report = Some(is_final);
    }

    /// A connection goes by itself. If others may have been ended for it, none of them need stay.
    fn excuse(&mut self, at: usize) {
        self.connections[at].is_owed = false;
        if self.connections[at].was_asked {
            self.excuse_all();
        }
    }

    fn excuse_all(&mut self) {
        self.connections.iter_mut().for_each(|c| c.is_owed = false);
    }

    /// Runs a job's call and gives its answer. [`State::next_step`] holds back that of an end until it is true.
    fn arrive(&mut self, job: &Job) -> Done {
        match job {
            Job::Ask(of) => {
                let c = &mut self.connections[of.number as usize];
                c.was_asked |= c.stage() == Stage::Waiting;
                return Done::Stage(c.stage());
            }
            Job::End(of, _) => {
                self.connections[of.number as usize].admission.end();
                return Done::Stage(Stage::Ended);
            }
            Job::Admit(of, rooms) => {
                self.admit(of.number as usize, *rooms);
                return Done::Stage(self.stage(*of));
            }
            Job::Remind(_) => self.has_reminder = true,
            Job::Joined(session) => self.hear(2 * session - 1),
            Job::Left(session) => self.hear(2 * session),
            Job::Watch(_) | Job::Patience(_) | Job::Grace(_) | Job::Settle => {}
        }
        Done::Yes
    }

    fn admit(&mut self, at: usize, rooms: u64) {
        let c = &mut self.connections[at];
        c.rooms = c.rooms.max(rooms);
        if c.is_valid && c.admission.admit() {
            (c.was_open, c.has_calls) = (true, true);
            let client = c.client;
            self.came_back |= self.any(|c| c.client == client && c.is_replaced);
            self.connections.iter_mut().for_each(|c| c.is_replaced |= c.was_open && c.client != client);
        }
    }

    /// News may be repeated. It may neither go back nor skip a step.
    fn hear(&mut self, news: u64) {
        self.is_disordered |= news != self.heard && news != self.heard + 1;
        self.heard = news;
    }
}

/// Whether the job calls somebody. The others wait.
pub(super) fn is_call(job: &Job) -> bool {
    match job {
        Job::Ask(_) | Job::End(..) | Job::Admit(..) | Job::Remind(_) | Job::Joined(_) | Job::Left(_) => true,
        Job::Watch(_) | Job::Patience(_) | Job::Grace(_) | Job::Settle => false,
    }
}

fn is_hook(job: &Job) -> bool {
    matches!(job, Job::Joined(_) | Job::Left(_))
}
