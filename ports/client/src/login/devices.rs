//! All sessions of one user: one without a device class, and one for each class. Pure.
//!
//! Each is a [`Session`] with that type's contract, so C1 and C4 hold for each. This file decides which session a login
//! belongs to, and keeps what they share. A session is named by its index; 0 is the one without a class.

mod export;
pub(super) mod packed;

use std::{collections::BTreeMap, iter::once, mem, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{Done, Job, Kick, Login, Membership, Presence, Record, Rooms, Session, Values};
use crate::{
    Farewell, Reason,
    bans::{Ban, Refusal},
    connection_id::Stage,
    limits,
    stream::Position,
};

/// What `millet.User` stores. Without classes, values or a ban, it is written as a [`Record`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Records {
    #[serde(flatten)]
    plain: Record,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    more: Option<Box<More<Record>>>,
    /// See [`Devices::incarnation`].
    #[serde(default, skip_serializing_if = "is_zero")]
    incarnation: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// What most users do not have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct More<S> {
    /// A class stays after its session, for its kick and its numbers, until its slot is needed.
    classes: Vec<(Arc<str>, S)>,
    /// By class; the empty name is for the session without one.
    values: BTreeMap<String, Values>,
    ban: Option<Ban>,
}

impl<S> More<S> {
    fn map<T>(&self, convert: impl Fn(&S) -> T) -> Box<More<T>> {
        let classes = self.classes.iter().map(|(class, session)| (class.clone(), convert(session))).collect();
        Box::new(More { classes, values: self.values.clone(), ban: self.ban.clone() })
    }
}

/// The sessions of one user, at the activation of `millet.User`.
#[derive(PartialEq, Eq)]
pub struct Devices {
    plain: Session,
    more: Option<Box<More<Session>>>,
    incarnation: u32,
}

impl Devices {
    /// Goes on from what is stored.
    pub fn new(Records { plain, more, incarnation }: &Records) -> Self {
        let session = |record: &Record| Session::new(record.clone());
        Self {
            plain: session(plain),
            more: more.as_ref().map(|more| more.map(session)),
            incarnation: *incarnation,
        }
    }

    /// The sessions as they are when each stored connection is open and nothing is under way. The driver need not keep
    /// sessions that are equal to these.
    #[doc(hidden)]
    pub fn at_rest(records: &Records) -> Self {
        let mut devices = Self::new(records);
        for session in devices.sessions_mut().filter(|session| session.record.current.is_some()) {
            (session.stage, session.synced) = (Some(Stage::Open), Some(session.record.rooms.version));
            (session.record.is_announced, session.has_hook_in_doubt) = (true, false);
            session.record.unconfirmed.clear();
        }
        devices
    }

    /// The sessions in the order of their indexes, also those that have ended.
    pub fn sessions(&self) -> impl Iterator<Item = &Session> {
        once(&self.plain).chain(self.classes().iter().map(|(_, session)| session))
    }

    /// The same, for an input to each.
    pub fn sessions_mut(&mut self) -> impl Iterator<Item = &mut Session> {
        let classes = self.more.iter_mut().flat_map(|more| &mut more.classes);
        once(&mut self.plain).chain(classes.map(|(_, session)| session))
    }

    /// One session.
    pub fn session(&self, index: usize) -> &Session {
        self.sessions().nth(index).expect("an index stays valid")
    }

    /// The same, for an input.
    pub fn session_mut(&mut self, index: usize) -> &mut Session {
        self.sessions_mut().nth(index).expect("an index stays valid")
    }

    /// A session's device class.
    pub fn class(&self, index: usize) -> Option<&Arc<str>> {
        self.classes().get(index.checked_sub(1)?).map(|(class, _)| class)
    }

    /// The index of a class's session.
    pub fn index(&self, class: Option<&str>) -> Option<usize> {
        let Some(class) = class else { return Some(0) };
        self.classes().iter().position(|(other, _)| **other == *class).map(|at| at + 1)
    }

    /// Tells these sessions from those with the same numbers before an erasure of the user: the low bits of the time of
    /// the first login. 0 if a build up to 0.1.2 has taken that login.
    #[doc(hidden)]
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// The records as they are now.
    pub fn records(&self) -> Records {
        self.records_with(self.plain.record.clone())
    }

    /// As [`Session::unsaved`]. A session without LEFT methods ends in one write, because nothing is called between its
    /// two last steps (E20).
    pub fn unsaved(&mut self) -> Option<Records> {
        for index in 0..=self.classes().len() {
            let session = self.session(index);
            let Record { session: number, presence, ref hooks, .. } = session.record;
            let is_unheard = presence == Presence::Leaving && !hooks.iter().any(|hook| hook.is_left);
            if is_unheard && session.jobs().contains(&Job::Left(number)) {
                self.done(index, &Job::Left(number), Done::Yes);
            }
        }
        let is_unsaved =
            self.sessions_mut().fold(false, |any, session| any | mem::take(&mut session.is_unsaved));
        self.plain.is_unsaved = is_unsaved;
        self.plain.unsaved().map(|plain| self.records_with(plain))
    }

    /// As [`Session::check`], for all sessions. It also stores that JOINED was answered, where `stored` does not say so. Else
    /// a crash would repeat JOINED at any age of a session, also when a `#[once]` method has forgotten its request id (E21).
    #[doc(hidden)]
    pub fn check(&mut self, stored: &Records) {
        let classes = stored.more.iter().flat_map(|more| &more.classes).map(|(_, record)| record);
        for (session, stored) in self.sessions_mut().zip(once(&stored.plain).chain(classes)) {
            let has_joined = session.record.is_announced && stored.hooks.iter().any(|hook| !hook.is_left);
            session.is_unsaved |= has_joined && !stored.is_announced;
        }
        self.sessions_mut().for_each(Session::check);
    }

    /// Notes what is left of a session's grace period, for the next activation.
    pub fn keep_grace(&mut self, index: usize, left_ms: Option<u64>) {
        self.session_mut(index).record.grace_left_ms = left_ms;
    }

    /// As [`Session::login`]. A resume need not name its class: its secret tells the session.
    pub fn login(
        &mut self,
        login: Login,
        class: Option<&str>,
        head: Position,
        now_ms: u64,
    ) -> Option<Refusal> {
        let known = self.sessions().position(|session| knows(&session.record, &login));
        let is_resume = !login.resumes.is_empty();
        // An unauthenticated client must not learn who is banned.
        let is_proven = known.is_some() || !is_resume || login.token_ms.is_some();
        if let Some(ban) = self.ban(now_ms).filter(|_| is_proven) {
            return Some(ban.into());
        }
        if self.sessions().all(Session::is_unused) {
            self.incarnation = now_ms as u32;
        }
        let index = match (known.or(self.index(class)), class) {
            (Some(index), _) => Ok(index),
            (None, Some(class)) if !is_resume => self.add(class).ok_or(Reason::TooManyDevices),
            (None, _) => Err(Reason::SessionEnded),
        };
        match index {
            Ok(index) => self.session_mut(index).login(login, head).map(Refusal::from),
            Err(reason) => Some(Farewell::from(reason).into()),
        }
    }

    /// As [`Session::done`]. A session that begins is in the rooms that the user's other sessions are in.
    pub fn done(&mut self, index: usize, job: &Job, done: Done) {
        // The answer to LEFT can end one session and begin the next.
        let rooms = (self.session(index).record.presence != Presence::Here).then(|| self.rooms_to_inherit());
        let session = self.session_mut(index);
        session.done(job, done);
        if let (Some(rooms), Some(current)) = (rooms, &mut session.record.current) {
            (current.inherited, current.is_heir) = (rooms.version, !rooms.list.is_empty());
            session.record.rooms = rooms;
        } else if session.record.presence == Presence::Out {
            session.record.rooms = Rooms::default();
            let name = self.name(index).to_owned();
            self.more.iter_mut().for_each(|more| drop(more.values.remove(&name)));
        }
    }

    /// As [`Session::kick`], for all sessions.
    pub fn kick(&mut self, reason: &str, now_ms: u64) -> bool {
        self.sessions_mut().fold(false, |any, session| any | session.kick(reason.into(), now_ms))
    }

    /// Drops all but the highest session number, the time of the latest kick, and a ban that is in force. False, and no
    /// change, while a session or a login is under way. Afterwards only the index 0 is valid.
    pub fn forget(&mut self, now_ms: u64) -> bool {
        if !self.sessions().all(is_over) {
            return false;
        }
        let (mut record, ban) = (self.successor(), self.ban(now_ms).cloned());
        record.kick.iter_mut().for_each(|kick| kick.reason.clear());
        *self = Self { plain: Session::new(record), more: None, incarnation: self.incarnation };
        self.set_ban(ban);
        true
    }

    /// The ban that is in force.
    pub fn ban(&self, now_ms: u64) -> Option<&Ban> {
        self.more.as_ref()?.ban.as_ref().filter(|ban| ban.holds_at(now_ms))
    }

    /// Sets or lifts the ban. Logins that wait are dropped; their gateways repeat them.
    pub fn set_ban(&mut self, ban: Option<Ban>) {
        (self.more().ban, self.plain.is_unsaved) = (ban, true);
        self.sessions_mut().for_each(|session| while session.next_login().is_some() {});
    }

    /// A session's values, if it has had any.
    pub fn values(&self, index: usize) -> Option<&Values> {
        let values = self.more.as_ref()?.values.get(self.name(index));
        // A build without values keeps them in the store beyond their session.
        values.filter(|values| values.session == self.session(index).record.session)
    }

    /// Sets or removes a value in these sessions. False, and no change, if one has no room for it.
    ///
    /// The driver stops their [`Job::Admit`], which starts again with the new values.
    pub fn set_value(&mut self, indexes: &[usize], name: &str, value: Option<&str>) -> bool {
        let changed = |&index: &usize| {
            self.values(index).unwrap_or(&Values::of(self.session(index).record.session)).with(name, value)
        };
        let Some(changed) = indexes.iter().map(changed).collect::<Option<Vec<_>>>() else { return false };
        for (&index, values) in indexes.iter().zip(changed) {
            let class = self.name(index).to_owned();
            self.more().values.insert(class, values);
            let session = self.session_mut(index);
            (session.synced, session.is_unsaved) = (None, true);
        }
        true
    }

    fn records_with(&self, plain: Record) -> Records {
        let more = self
            .more
            .as_ref()
            .filter(|it| !it.classes.is_empty() || !it.values.is_empty() || it.ban.is_some());
        Records {
            plain,
            more: more.map(|more| more.map(|session| session.record.clone())),
            incarnation: self.incarnation,
        }
    }

    fn classes(&self) -> &[(Arc<str>, Session)] {
        self.more.as_ref().map_or(&[], |more| &more.classes)
    }

    fn name(&self, index: usize) -> &str {
        self.class(index).map_or("", |class| class)
    }

    fn more(&mut self) -> &mut More<Session> {
        self.more
            .get_or_insert_with(|| Box::new(More { classes: Vec::new(), values: BTreeMap::new(), ban: None }))
    }

    /// A record that can follow any of the sessions: it has the highest number and the latest kick.
    fn successor(&self) -> Record {
        let records = || self.sessions().map(Session::record);
        let session = records().map(|record| record.session).max().unwrap_or_default();
        let kick = records().filter_map(|record| record.kick.clone()).max_by_key(|kick| kick.at_ms);
        let kick = kick.map(|kick| Kick { secret: None, ..kick });
        Record { session, kick, ..Record::default() }
    }

    /// Adds a device class, in a new slot or in that of a class whose session is over.
    fn add(&mut self, class: &str) -> Option<usize> {
        let new = (class.into(), Session::new(self.successor()));
        let classes = &mut self.more().classes;
        if classes.len() < limits::DEVICES {
            classes.reserve_exact(1);
            classes.push(new);
            return Some(classes.len());
        }
        let at = classes.iter().position(|(_, old)| is_over(old))?;
        classes[at] = new;
        Some(at + 1)
    }

    fn rooms_to_inherit(&self) -> Rooms {
        let other = self.sessions().find(|session| session.record.current.is_some());
        let rooms = other.into_iter().flat_map(|session| &session.record.rooms.list);
        let list: Vec<_> =
            rooms.zip(1..).map(|(room, joined)| Membership { joined, ..room.clone() }).collect();
        Rooms { version: list.len() as u64, list, ..Rooms::default() }
    }
}

fn is_over(session: &Session) -> bool {
    session.record.presence == Presence::Out && session.jobs().is_empty()
}

/// Whether a login has the secret of this record's current connection, or of the one that its kick has ended.
fn knows(record: &Record, login: &Login) -> bool {
    let secrets =
        [record.current.map(|current| current.secret), record.kick.as_ref().and_then(|kick| kick.secret)];
    secrets.iter().flatten().any(|secret| *secret == login.secret || login.resumes.contains(secret))
}

#[cfg(test)]
mod tests {
    use millet_core::{GrainType, KeyKind, SessionId};

    use super::*;
    use crate::{
        connection_id::{ConnectionId, Stage},
        login::{Hook, SecretHash},
    };

    /// Brings a login as far as its gateway's word that it still waits.
    fn arrive(devices: &mut Devices, class: Option<&str>, number: u32, resumes: Option<u32>) -> ConnectionId {
        let connection = ConnectionId { gateway: SessionId(1), number: number.into() };
        let resumes = Vec::from_iter(resumes.map(|old| SecretHash([old; 4])));
        let login =
            Login { connection, secret: SecretHash([number; 4]), resumes, token_ms: None, hooks: vec![] };
        assert_eq!(devices.login(login, class, Position::default(), 0), None);
        let index = devices.index(class).expect("the class has a place");
        devices.done(index, &Job::Ask(connection), Done::Stage(Stage::Waiting));
        connection
    }

    fn lobby(offset: u64) -> Membership {
        Membership {
            room: "lobby".into(),
            since: Position { offset, ..Position::default() },
            history: 0,
            joined: 0,
        }
    }

    /// Session 0 is in the lobby, and session 1 waits for JOINED on the returned connection.
    fn second_device() -> (Devices, ConnectionId) {
        let mut devices = Devices::new(&Records::default());
        arrive(&mut devices, None, 1, None);
        assert!(devices.session_mut(0).join(lobby(3)));
        let pc = arrive(&mut devices, Some("pc"), 2, None);
        (devices, pc)
    }

    fn announce(devices: &mut Devices) {
        let session = devices.session(1).record.session;
        devices.done(1, &Job::Remind(session), Done::Yes);
        devices.done(1, &Job::Joined(session), Done::Yes);
    }

    /// Where each room of session 1 was joined, and whether it is inherited.
    fn rooms(devices: &Devices) -> Vec<(u64, bool)> {
        let admit = devices.session(1).admit().expect("it has a connection");
        admit.rooms.list.iter().map(|it| (it.since.offset, it.joined <= admit.inherited)).collect()
    }

    #[test]
    fn c2_a_join_replaces_an_inherited_room_only_before_a_client_has_heard_it() {
        let [(mut new, _), (mut announced, _), (mut resumed, old)] = [(); 3].map(|()| second_device());
        announce(&mut announced);
        resumed.session_mut(1).closed(old, false);
        arrive(&mut resumed, Some("pc"), 3, Some(2));
        for devices in [&mut new, &mut announced, &mut resumed] {
            assert!(devices.session_mut(1).join(lobby(7)) && devices.session_mut(1).join(lobby(9)));
        }
        assert_eq!([&new, &announced, &resumed].map(rooms), [[(7, false)], [(3, true)], [(3, true)]]);
    }

    #[test]
    fn a_session_that_begins_with_the_answer_to_left_inherits_rooms() {
        let (mut devices, old) = second_device();
        announce(&mut devices);
        arrive(&mut devices, Some("pc"), 3, None);
        devices.session_mut(1).kick("bye".into(), 0);
        devices.session_mut(1).closed(old, false);
        let left = Job::Left(devices.session(1).record.session);
        assert!(devices.session(1).jobs().contains(&left));
        devices.done(1, &left, Done::Yes);
        assert_eq!(rooms(&devices), [(3, true)]);
    }

    #[test]
    fn e20_a_logout_stores_leaving_only_if_there_is_a_left_method() {
        for (is_left, stored) in [(false, Presence::Out), (true, Presence::Leaving)] {
            let (mut devices, pc) = second_device();
            let (ty, method) = (GrainType::new("Player").unwrap(), "hook".into());
            let hook = Hook { ty, keys: KeyKind::Text, method, is_left, is_protobuf: false };
            devices.session_mut(1).record.hooks.push(hook);
            announce(&mut devices);
            devices.session_mut(1).closed(pc, true);
            let records = devices.unsaved().expect("the logout is stored");
            assert_eq!(records.more.expect("it has a class").classes[0].1.presence, stored);
            assert_eq!((devices.unsaved(), devices.session(1).jobs().is_empty()), (None, !is_left));
        }
    }

    #[test]
    fn e21_a_reminder_stores_the_answer_of_a_joined_method_once() {
        for is_left in [false, true] {
            let (mut devices, _) = second_device();
            let (ty, method) = (GrainType::new("Player").unwrap(), "hook".into());
            let hook = Hook { ty, keys: KeyKind::Text, method, is_left, is_protobuf: false };
            devices.session_mut(1).record.hooks.push(hook);
            let stored = devices.unsaved().expect("the logins are stored");
            devices.check(&stored);
            assert_eq!(devices.unsaved(), None);
            announce(&mut devices);
            devices.check(&stored);
            let saved = devices.unsaved();
            assert_eq!(saved, (!is_left).then(|| devices.records()));
            devices.check(&saved.unwrap_or(stored));
            assert_eq!(devices.unsaved(), None);
        }
    }

    #[test]
    fn a_plain_user_is_stored_as_the_released_builds_store_it() {
        let record = Record { session: 3, ..Record::default() };
        let released = serde_json::to_string(&record).unwrap();
        let devices = Devices::new(&serde_json::from_str(&released).unwrap());
        assert_eq!(serde_json::to_string(&devices.records()).unwrap(), released);
    }

    #[test]
    fn a_ban_stops_a_login_that_waits_and_ends_at_its_time() {
        let (connection, secret) = (ConnectionId { gateway: SessionId(1), number: 1 }, SecretHash::of("a"));
        let login = Login { connection, secret, resumes: vec![], token_ms: None, hooks: vec![] };
        let (mut devices, ban) = (Devices::new(&Records::default()), Ban::new(10, "spam".into()));
        assert_eq!(devices.login(login.clone(), Some("pc"), Position::default(), 0), None);
        devices.set_ban(Some(ban.clone()));
        assert_eq!(devices.session(1).jobs(), []);
        assert_eq!(devices.login(login.clone(), Some("pc"), Position::default(), 9), Some((&ban).into()));
        assert_eq!(devices.login(login, Some("pc"), Position::default(), 10), None);
        assert_eq!(devices.session(1).jobs(), [Job::Ask(connection)]);
    }
}
