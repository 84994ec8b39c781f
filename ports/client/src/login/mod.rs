//! A user's session, as the grain `millet.User` keeps it: the current connection (C1), and presence notifications (C4).
//! Pure.
//!
//! Logins of one user can race at several gateways, and any node can crash meanwhile. The user's grain serializes them: they
//! wait in a queue, and the first replaces the current connection. Grains do not compare fencing tokens. Instead, the old
//! connection is ended at its gateway before the new one is admitted. A timeout proves no end; only the gateway's answer or
//! the end of its node session does (E1).
//!
//! [`Session`] works as a reconciliation loop. [`Session::jobs`] derives from the state which work should be running, so a
//! new activation recovers from the stored [`Record`] alone. The driver's contract, after every input:
//!
//! 1. Store what [`Session::unsaved`] gives, and go on only when it is stored (E3, E20).
//! 2. Start those of [`Session::jobs`] that do not run, and stop those that are no longer listed.
//! 3. Report each job's end with [`Session::done`]. A job that is still listed afterwards starts again.
//!
//! Invariants:
//!
//! - A login is admitted only after all older connections have ended. A resume comes from the same client, so it waits only
//!   briefly. The connection that it replaces stays in `unconfirmed`, and the next login waits for that one too (E4).
//! - Presence is written ahead: `Here` is stored before JOINED is called, and `Leaving` before LEFT (E20). Both calls may be
//!   retried. LEFT is called only when no earlier call can still start (E21).
//! - A reminder is set before JOINED, so LEFT comes even if both the gateway and this grain's node crash (E22).
//!
//! For example, these are the main jobs of a first login on connection `a`, a takeover by `b`, and the session's end:
//!
//! ```plain
//! login(a)    Ask(a), store Here, Remind, Joined, Admit(a)
//! login(b)    Ask(b), End(a), store b, Admit(b)
//! closed(b)   Grace(b), store Leaving, Left, store Out
//! ```
//!
//! `record` has the stored form. `devices` keeps one session for each device class. `values` has what grains set on a
//! session.

mod devices;
mod record;
#[cfg(test)]
mod tests;
mod values;

use std::collections::VecDeque;

use millet_core::sabotage;

#[doc(hidden)]
pub use self::devices::packed::PackedRecords;
pub(crate) use self::record::Departure;
pub use self::record::{
    Admit, Current, Departures, Hook, Kick, Login, Membership, Presence, Record, Rooms, SecretHash,
};
pub use self::{
    devices::{Devices, Records},
    values::{Values, is_name},
};
use crate::{
    Farewell, Reason,
    connection_id::{ConnectionId, Stage},
    limits,
    stream::Position,
};

/// Work that the driver does off the turn (E23).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Job {
    /// Ask the gateway for the connection's stage.
    Ask(ConnectionId),
    /// Tell the gateway to end it.
    End(ConnectionId, Farewell),
    /// Bring the gateway [`Session::admit`], which has this version of the rooms.
    Admit(ConnectionId, u64),
    /// Wait for the end of its gateway's node session.
    Watch(ConnectionId),
    /// Wait as long as a resume waits for the old gateway.
    Patience(ConnectionId),
    /// Wait for the grace period.
    Grace(ConnectionId),
    /// Set the reminder of this session.
    Remind(u64),
    /// Call JOINED for this session.
    Joined(u64),
    /// Wait until no JOINED or LEFT that was sent so far can start.
    Settle,
    /// Call LEFT for this session.
    Left(u64),
}

/// How a job has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Done {
    /// The connection is in this stage. The end of its gateway's node session counts as [`Stage::Ended`].
    Stage(Stage),
    /// The call was answered, or the time has passed.
    Yes,
    /// No answer came.
    Silence,
}

/// The progress of the first login in the queue.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Step {
    /// Its gateway is asked whether it still waits (E5).
    Asking,
    /// The older connections are being ended (E1).
    Ending,
    /// A resume has waited long enough for that (E4).
    WaitExpired,
}

/// The running step of announcing a session: first its reminder is set, then JOINED is called.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Announcing {
    No,
    Reminder,
    Joined,
}

/// One user's session, at the activation of `millet.User`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Session {
    record: Record,
    is_unsaved: bool,
    /// Each with the position of the user's stream when it came.
    waiting: VecDeque<(Login, Position)>,
    step: Step,
    /// What is known of the current connection.
    stage: Option<Stage>,
    /// The version of the rooms that its gateway has.
    synced: Option<u64>,
    is_grace_over: bool,
    announcing: Announcing,
    /// A JOINED or LEFT may be under way whose end is unknown (E21).
    has_hook_in_doubt: bool,
}

impl Session {
    /// Goes on from what is stored.
    pub fn new(mut record: Record) -> Self {
        sabotage!(E21Again, record.is_announced = true);
        if record.rooms.left.session != record.session || record.presence == Presence::Out {
            record.rooms.left = Departures::default();
        }
        let mut session = Self {
            has_hook_in_doubt: record.presence != Presence::Out,
            record,
            is_unsaved: false,
            waiting: VecDeque::new(),
            step: Step::Asking,
            stage: None,
            synced: None,
            is_grace_over: false,
            announcing: Announcing::No,
        };
        session.advance();
        session
    }

    /// The record as it is now.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Whether it keeps nothing: nobody has ever logged in under this name, and nobody is trying to.
    pub fn is_unused(&self) -> bool {
        self.record.session == 0 && self.waiting.is_empty()
    }

    /// The current connection, unless it is known to have ended.
    pub fn connection(&self) -> Option<ConnectionId> {
        self.current().filter(|_| self.stage != Some(Stage::Ended))
    }

    /// Whether a JOINED may have been called already. [`Job::Remind`] then most likely finds its reminder set. It turns false
    /// after [`Job::Settle`], so it is only a hint.
    #[doc(hidden)]
    pub fn may_have_announced(&self) -> bool {
        self.has_hook_in_doubt
    }

    /// The record, if it must be stored before anything else happens.
    pub fn unsaved(&mut self) -> Option<Record> {
        let record = std::mem::take(&mut self.is_unsaved).then(|| self.record.clone());
        sabotage!(E3, let record = record.map(|record| Record { current: None, ..record }));
        sabotage!(E20Here, let record = record.filter(|record| record.presence != Presence::Here));
        sabotage!(E20Leaving, let record = record.filter(|record| record.presence != Presence::Leaving));
        record
    }

    /// Takes a login, or says why not. `head` is the position of the user's stream. The current connection repeats its
    /// login to report a newer token.
    pub fn login(&mut self, login: Login, head: Position) -> Option<Farewell> {
        if let Some(current) = self.record.current.as_mut().filter(|it| it.connection == login.connection) {
            if let Some(newer) = login.token_ms.filter(|issued| *issued > current.token_ms) {
                (current.token_ms, self.is_unsaved) = (newer, true);
            }
            return None;
        }
        let is_new = self.waiting.iter().all(|(other, _)| other.connection != login.connection);
        // A full queue refuses the login. Left to retry, it would hold one of its gateway's permits.
        let is_full = is_new && self.waiting.len() >= limits::LOGINS;
        let refusal = self.record.refusal(&login).or(is_full.then(|| Reason::Busy.into()));
        if refusal.is_none() && is_new {
            self.waiting.push_back((login, head));
            self.advance();
        }
        refusal
    }

    /// A gateway reports the end of a connection. `is_final`: the client has logged out.
    pub fn closed(&mut self, connection: ConnectionId, is_final: bool) {
        self.is_grace_over |= is_final && self.current() == Some(connection);
        self.learn(connection, Stage::Ended);
        self.advance();
    }

    /// Ends the session, and refuses tokens that were issued up to `now_ms` or that the session has shown. False if there
    /// was no session.
    pub fn kick(&mut self, reason: String, now_ms: u64) -> bool {
        self.record.unconfirmed.extend(self.connection());
        let (current, before) = (self.record.current.take(), self.record.kick.take());
        let secret = current.map(|current| current.secret).or(before.as_ref().and_then(|kick| kick.secret));
        // Older gateways take any `iat`. One from a far future must not keep the user out until then.
        let latest_ms = now_ms.saturating_add(limits::LEEWAY.as_secs() * 1000);
        let shown_ms = current.map_or(0, |current| current.token_ms.min(latest_ms));
        let at_ms = before.map_or(0, |kick| kick.at_ms).max(now_ms).max(shown_ms);
        self.record.kick = Some(Kick { reason, at_ms, session: self.record.session, secret });
        self.is_unsaved = true;
        self.advance();
        current.is_some()
    }

    /// The reminder has fired: the connection is looked at again (E22).
    pub fn check(&mut self) {
        self.stage.take_if(|stage| *stage == Stage::Open);
    }

    /// Adds a room to the session, if there is one. False if it has as many as it may, or their names are too long together.
    pub fn join(&mut self, membership: Membership) -> bool {
        let rooms = &mut self.record.rooms;
        let is_unheard = !self.record.is_announced && self.stage == Some(Stage::Waiting);
        if let Some(heir) = self.record.current.filter(|current| current.is_heir && is_unheard) {
            // An inherited room is delivered only from the login's answer on, so the client would miss what JOINED
            // publishes. This join replaces it.
            rooms.list.retain(|other| other.room != membership.room || other.joined > heir.inherited);
        }
        if self.record.current.is_none() || rooms.list.iter().any(|other| other.room == membership.room) {
            return true;
        }
        let names = rooms.list.iter().chain([&membership]).map(|other| other.room.len());
        if rooms.list.len() >= limits::ROOMS || names.sum::<usize>() > limits::ROOM_NAMES_BYTES {
            return false;
        }
        rooms.version += 1;
        // Most sessions have one room, and `push` would make room for four.
        rooms.list.reserve_exact(1);
        rooms.list.push(Membership { joined: rooms.version, ..membership });
        self.is_unsaved = true;
        true
    }

    /// Takes a room from the session. The client hears a gap there; see [`Session::leave_at`].
    pub fn leave(&mut self, room: &str) {
        self.leave_at(room, None);
    }

    /// Takes a room from the session. The client still gets its messages up to `until`.
    pub fn leave_at(&mut self, room: &str, until: Option<Position>) {
        let Rooms { version, list, left } = &mut self.record.rooms;
        let Some(at) = list.iter().position(|membership| *membership.room == *room) else { return };
        *version += 1;
        left.session = self.record.session;
        left.list.push(Departure { membership: list.remove(at), until, version: *version });
        if left.list.len() > limits::DEPARTURES {
            left.forgotten = left.list.remove(0).version;
        }
        self.is_unsaved = true;
    }

    /// What [`Job::Admit`] brings to the gateway.
    pub fn admit(&self) -> Option<Admit> {
        let Current { since, inherited, .. } = self.record.current?;
        let Record { session, rooms, kick, .. } = &self.record;
        let revoked_ms = kick.as_ref().map(|kick| kick.at_ms);
        Some(Admit { session: *session, since, inherited, rooms: rooms.clone(), revoked_ms })
    }

    /// The work that should be under way now.
    pub fn jobs(&self) -> Vec<Job> {
        let Record { session, presence, .. } = self.record;
        let kick = self.record.kick.as_ref().filter(|kick| kick.session == session);
        let end = |old: &ConnectionId| Job::End(*old, kick.map_or(Reason::Moved.into(), Kick::farewell));
        let mut jobs: Vec<Job> = self.record.unconfirmed.iter().map(end).collect();
        jobs.extend(self.connection().map(Job::Watch));
        jobs.extend(self.current().and_then(|current| self.job_for(current)));
        jobs.extend(self.newcomer().and_then(|login| match self.step {
            Step::Asking => Some(Job::Ask(login.connection)),
            Step::Ending if !login.resumes.is_empty() => Some(Job::Patience(login.connection)),
            Step::Ending | Step::WaitExpired => None,
        }));
        let has_hook_in_doubt = self.has_hook_in_doubt;
        sabotage!(E21Certain, let has_hook_in_doubt = false);
        jobs.extend(match self.announcing {
            Announcing::Reminder => Some(Job::Remind(session)),
            Announcing::Joined => Some(Job::Joined(session)),
            Announcing::No if has_hook_in_doubt => Some(Job::Settle),
            Announcing::No => (presence == Presence::Leaving).then_some(Job::Left(session)),
        });
        jobs
    }

    /// A job has ended.
    pub fn done(&mut self, job: &Job, done: Done) {
        sabotage!(
            E1Proof,
            if let (Job::End(of, _), Done::Yes | Done::Silence) = (job, done) {
                self.learn(*of, Stage::Ended);
            }
        );
        match (job, done) {
            (Job::Ask(asked), _) if self.newcomer().is_some_and(|login| login.connection == *asked) => {
                sabotage!(E5, let done = Done::Stage(Stage::Waiting));
                match done == Done::Stage(Stage::Waiting) {
                    true => self.step = Step::Ending,
                    false => drop(self.next_login()),
                }
            }
            (Job::Ask(of) | Job::End(of, _) | Job::Watch(of), Done::Stage(stage)) => self.learn(*of, stage),
            (Job::Admit(of, version), Done::Stage(stage)) => {
                self.synced = Some(*version);
                self.learn(*of, stage);
            }
            (Job::Patience(_), _) => self.step = Step::WaitExpired,
            (Job::Grace(_), _) => self.is_grace_over = true,
            (Job::Settle, _) => self.has_hook_in_doubt = false,
            (Job::Remind(_), Done::Yes) => self.announcing = Announcing::Joined,
            (Job::Joined(_), Done::Yes) => {
                (self.announcing, self.record.is_announced) = (Announcing::No, true)
            }
            (Job::Left(_), Done::Yes) => {
                let (session, kick) = (self.record.session, self.record.kick.take());
                (self.record, self.is_unsaved) = (Record { session, kick, ..Record::default() }, true);
            }
            (Job::Joined(_) | Job::Left(_), _) => self.has_hook_in_doubt = true,
            (Job::Ask(_) | Job::End(..) | Job::Admit(..) | Job::Watch(_) | Job::Remind(_), _) => {}
        }
        self.advance();
    }

    fn current(&self) -> Option<ConnectionId> {
        self.record.current.map(|current| current.connection)
    }

    /// The login whose turn it is. While a session ends, logins wait for LEFT (E20).
    fn newcomer(&self) -> Option<&Login> {
        let may_begin = self.record.presence == Presence::Out || self.record.current.is_some();
        self.waiting.front().map(|(login, _)| login).filter(|_| may_begin)
    }

    fn next_login(&mut self) -> Option<(Login, Position)> {
        self.step = Step::Asking;
        let first = self.waiting.pop_front();
        self.waiting.shrink_to_fit();
        first
    }

    fn job_for(&self, current: ConnectionId) -> Option<Job> {
        let version = self.record.rooms.version;
        match (self.stage, self.newcomer().filter(|_| self.step != Step::Asking)) {
            (Some(Stage::Ended), _) => (!self.is_grace_over).then_some(Job::Grace(current)),
            (_, Some(login)) if login.resumes.is_empty() => Some(Job::End(current, Reason::Replaced.into())),
            (_, Some(_)) => Some(Job::End(current, Reason::Moved.into())),
            (None, None) => Some(Job::Ask(current)),
            (Some(Stage::Anonymous | Stage::Closing), None) => Some(Job::End(current, Reason::Closed.into())),
            (Some(Stage::Waiting | Stage::Open), None) => (self.record.is_announced
                && self.synced != Some(version))
            .then_some(Job::Admit(current, version)),
        }
    }

    fn learn(&mut self, connection: ConnectionId, stage: Stage) {
        if self.current() == Some(connection) {
            self.stage = self.stage.max(Some(stage));
            // No connection is opened before JOINED was answered.
            self.record.is_announced |= stage == Stage::Open;
        } else if stage == Stage::Ended {
            // Not worth a save: the next activation would only ask again.
            self.record.unconfirmed.retain(|other| *other != connection);
        }
    }

    /// Takes every step that needs no answer from outside.
    fn advance(&mut self) {
        debug_assert!(self.waiting.len() <= limits::LOGINS, "waiting logins are bounded");
        while let Some((login, _)) = self.waiting.front() {
            if self.record.refusal(login).is_some() {
                // Its gateway gets the reason when it retries the login.
                self.next_login();
            } else if self.may_take_over() {
                self.take_over();
            } else {
                break;
            }
        }
        if self.record.presence != Presence::Here {
            return;
        }
        if self.is_grace_over && self.waiting.is_empty() {
            self.is_unsaved |= self.record.current.take().is_some();
        }
        let is_over = self.record.current.is_none();
        match (self.announcing, self.record.is_announced) {
            // Also for a session that is over, so that no grain gets LEFT without JOINED.
            (Announcing::No, false) if is_over || self.stage == Some(Stage::Waiting) => {
                self.announcing = Announcing::Reminder;
                sabotage!(E22, self.announcing = Announcing::Joined);
            }
            (Announcing::No, true) if is_over && self.record.unconfirmed.is_empty() => {
                (self.record.presence, self.is_unsaved) = (Presence::Leaving, true);
            }
            (Announcing::No | Announcing::Reminder | Announcing::Joined, _) => {}
        }
    }

    fn may_take_over(&self) -> bool {
        let Some(login) = self.newcomer() else { return false };
        let (has_ended, unconfirmed) = (self.connection().is_none(), self.record.unconfirmed.len());
        match self.step {
            Step::Asking => false,
            Step::Ending if login.resumes.is_empty() => {
                sabotage!(E1First, return true);
                has_ended && unconfirmed == 0
            }
            Step::Ending => has_ended,
            Step::WaitExpired => has_ended || unconfirmed < limits::LOGINS,
        }
    }

    /// Makes the first of the waiting logins the current connection.
    fn take_over(&mut self) {
        debug_assert!(self.step != Step::Asking, "the newcomer's gateway is asked first");
        let Some((login, head)) = self.next_login() else { return };
        debug_assert!(self.record.refusal(&login).is_none(), "a refused login never takes over (E4, E30)");
        let Login { connection, secret, resumes, token_ms, hooks } = login;
        debug_assert!(
            self.waiting.iter().all(|(other, _)| other.connection != connection),
            "a login waits once"
        );
        let replaced = self.connection();
        sabotage!(E4Unconfirmed, let replaced = None);
        self.record.unconfirmed.extend(replaced);
        let record = &mut self.record;
        if record.presence == Presence::Out {
            (record.presence, record.session, record.is_announced) =
                (Presence::Here, record.session + 1, false);
        }
        let has_token = token_ms.is_some();
        let token_ms = token_ms.max(record.current.map(|old| old.token_ms)).unwrap_or_default();
        record.current = Some(match record.current {
            Some(old) if !resumes.is_empty() => {
                Current { connection, secret, token_ms, is_heir: false, ..old }
            }
            Some(_) | None => Current {
                connection,
                secret,
                has_token,
                token_ms,
                since: head,
                inherited: record.rooms.version,
                is_heir: record.current.is_some_and(|old| old.is_heir),
            },
        });
        // During a deploy, gateways may name different methods. The session keeps all, so JOINED and LEFT stay paired.
        for hook in hooks {
            if !record.hooks.contains(&hook) {
                record.is_announced &= hook.is_left;
                if !hook.is_left && self.announcing == Announcing::Joined {
                    // The JOINED calls in flight lack this method, so they are aborted and started again.
                    (self.announcing, self.has_hook_in_doubt) = (Announcing::Reminder, true);
                }
                record.hooks.reserve_exact(1);
                record.hooks.push(hook);
            }
        }
        record.grace_left_ms = None;
        (self.stage, self.synced) = (Some(Stage::Waiting), None);
        (self.is_grace_over, self.is_unsaved) = (false, true);
    }
}
