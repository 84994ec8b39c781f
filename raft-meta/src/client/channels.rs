//! A client's connections to the members, its guess at the leader, and the classification of failed attempts.

use std::{
    error::Error as _,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::{Histogram, sabotage, wait::Backoff};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tonic::{Code, Response, Status, metadata::MetadataMap, transport::Channel};

use super::{
    MetaError,
    detour::Detour,
    own::{OwnMember, Way},
};
use crate::{
    Dial,
    headers::{LEADER_HEADER, NOT_DONE_HEADER},
    raft::connection::{Connection, now},
    raft::is_wrong_receiver,
};

/// The first attempt ends after this: the member may be gone, or have lost its quorum.
pub(super) const ATTEMPT: Duration = Duration::from_secs(1);
/// Later attempts wait longer: a store that is merely slow must not be asked ever faster.
const ATTEMPT_MAX: Duration = Duration::from_secs(4);
/// Waits between attempts: short enough to find a new leader at once, then no storm.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The longest wait between two attempts.
const BACKOFF_MAX: Duration = Duration::from_millis(250);

/// An unreachable member weighs as much as this many error replies. Error replies are normal during an election, and
/// prove that the member is up.
const SILENCE: usize = 8;
/// Members that a client keeps connections to: more than a cluster has, with those that have left.
const MAX_MEMBERS: usize = 32;

/// Why an attempt did not give an answer.
#[derive(Clone, Debug)]
pub(super) enum Failure {
    /// The request was certainly not applied.
    NotDone(String),
    /// The request may have been applied.
    Maybe(String),
    /// Repeating will not help.
    Refused(String),
}

impl Failure {
    pub(super) fn of(status: &Status) -> Self {
        let text = status.message().to_owned();
        if status.metadata().contains_key(NOT_DONE_HEADER) || never_connected(status) {
            return Self::NotDone(text);
        }
        match status.code() {
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::Unimplemented => Self::Refused(text),
            _ => Self::Maybe(text),
        }
    }

    pub(super) fn late() -> Self {
        Self::Maybe("no answer in time".into())
    }

    pub(super) fn unreadable(e: impl std::fmt::Display) -> Self {
        Self::Refused(format!("an answer that cannot be read: {e}"))
    }
}

impl From<Failure> for MetaError {
    fn from(f: Failure) -> Self {
        match f {
            Failure::NotDone(text) | Failure::Maybe(text) => {
                Self::Unavailable(format!("metadata store: {text}"))
            }
            Failure::Refused(text) => Self::Refused(text),
        }
    }
}

/// Whether the status comes from a connection that was never made: then nothing was sent.
pub(crate) fn never_connected(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(e) = cause {
        if e.is::<tonic::ConnectError>() {
            return true;
        }
        cause = e.source();
    }
    false
}

/// The pause after attempt `n` (counted from 1).
pub(super) fn backoff(n: u32) -> Duration {
    Backoff::new(BACKOFF_MIN, BACKOFF_MAX).after(n.saturating_sub(1))
}

/// How long attempt `n` (counted from 1) waits for its answer.
pub(super) fn attempt_timeout(n: u32) -> Duration {
    Backoff::new(ATTEMPT, ATTEMPT_MAX).after(n.saturating_sub(1))
}

/// Connections to the members: first those that a member has reported, then the other configured ones.
pub(super) struct Channels {
    pub(super) cluster: Arc<str>,
    pub(super) dial: Dial,
    /// How long attempts take, with those that time out.
    pub(super) latency: Histogram,
    configured: Vec<String>,
    own: Option<Arc<OwnMember>>,
    list: Mutex<MemberList>,
}

#[derive(Default)]
struct MemberList {
    /// The version of the address book that this list was built from.
    version: u64,
    /// The current members first, then addresses that come only from the settings or from leader hints.
    members: Vec<MemberChannel>,
    /// How many of them are members now.
    known: usize,
    leader: usize,
    /// The weighted failures of current members since the last success.
    failures: usize,
    /// How often an address outside the current members has been tried.
    others: usize,
}

struct MemberChannel {
    connection: Connection,
    /// It has left a request unanswered, and has answered none since.
    detour: Option<Detour>,
}

impl MemberChannel {
    fn new(addr: Arc<str>) -> Self {
        Self { connection: Connection::new(addr), detour: None }
    }
}

impl Channels {
    pub(super) fn new(cluster: &str, members: &[String], dial: Dial) -> Self {
        Self {
            cluster: cluster.into(),
            dial,
            latency: Histogram::default(),
            configured: members.to_vec(),
            own: None,
            list: Mutex::default(),
        }
    }

    /// Offers attempts the member in this process.
    pub(super) fn beside(self, own: Option<Arc<OwnMember>>) -> Self {
        Self { own, ..self }
    }

    /// Locks the member list, and rebuilds it if the address book has changed.
    fn list(&self) -> MutexGuard<'_, MemberList> {
        let (mut list, version) = (self.list.lock(), self.dial.book().version());
        if list.members.is_empty() || list.version != version {
            list.version = version;
            let configured = self.configured.iter().map(|addr| Arc::from(&**addr));
            list.rebuild(self.dial.book().members(), configured);
        }
        list
    }

    pub(super) fn len(&self) -> usize {
        self.list().members.len()
    }

    /// The connection to a member. The index wraps around.
    pub(super) fn channel(&self, member: usize) -> Result<Channel, Failure> {
        self.way(member).map(|way| way.channel)
    }

    fn way(&self, member: usize) -> Result<Way, Failure> {
        let mut list = self.list();
        let entry = list
            .entry(member)
            .ok_or_else(|| Failure::Refused("no metadata members are configured".into()))?;
        let own = self.own.as_ref().filter(|own| *own.addr == *entry.connection.addr).cloned();
        Ok(Way { channel: entry.connection.channel(&self.dial), own })
    }

    /// The index of the presumed leader.
    pub(super) fn leader(&self) -> usize {
        self.list().leader
    }

    /// All indexes in the order to try: the current members, wrapping around from `from`, then those that may have
    /// left.
    pub(super) fn around(&self, from: usize) -> Vec<usize> {
        let list = self.list();
        let known = list.known.max(1);
        let current = (0..list.known).map(|n| (from % known + n) % known);
        let mut all = Vec::from_iter(current.chain(list.known..list.members.len()));
        all.sort_by_cached_key(|member| self.is_failing(&list.members[*member]));
        all
    }

    /// Whether this node's probes of the member fail. Such a member is tried last, since each try costs a timeout.
    fn is_failing(&self, member: &MemberChannel) -> bool {
        self.dial.book().traffic(&member.connection.addr).is_failing.load(Relaxed)
    }

    /// After a success: follows the answer's leader hint, or stays with the member that answered.
    fn hint(&self, from: usize, answer: &MetadataMap) {
        let mut list = self.list();
        list.failures = 0;
        let at = list.hinted(answer).filter(|at| self.is_reached(&mut list.members[*at]));
        list.leader = at.unwrap_or(from);
    }

    /// Whether a member that a hint names can be expected to answer.
    fn is_reached(&self, member: &mut MemberChannel) -> bool {
        sabotage!(N6, return true);
        let addr = &member.connection.addr;
        member.detour.take_if(|detour| detour.is_over(&self.cluster, || self.dial.channel(addr)));
        member.detour.is_none()
    }

    /// After a failure: the hint if there is one, else the next member.
    fn failed(&self, from: usize, status: Option<&Status>) {
        let mut list = self.list();
        let has_answered = status.is_some_and(|status| !never_connected(status));
        if let Some(entry) = list.entry(from) {
            if !has_answered {
                entry.detour.get_or_insert_default();
            } else if status.is_some_and(is_wrong_receiver) {
                self.dial.book().wrong(&entry.connection.addr);
            }
        }
        match status.and_then(|status| list.hinted(status.metadata())).filter(|at| *at != from) {
            Some(leader) => list.leader = leader,
            None => list.go_on(from, has_answered),
        }
        let (next, known) = (list.leader, list.known);
        if next < known {
            let mut current = (0..known).map(|n| (next + n) % known);
            list.leader = current.find(|member| !self.is_failing(&list.members[*member])).unwrap_or(next);
        }
    }

    /// A request that was sent to a member at `sent` has its answer.
    pub(super) fn answered(&self, member: usize, sent: Instant) {
        if let Some(entry) = self.list().entry(member) {
            entry.connection.answered(sent);
            entry.detour = None;
        }
    }

    /// A request has had no answer since `sent`. What has swallowed its connection may have swallowed the others too.
    pub(super) fn replace_silent(&self, sent: Instant) {
        self.list()
            .members
            .iter_mut()
            .for_each(|entry| _ = entry.connection.replace_if_silent(sent, &self.dial));
    }

    /// A request to this member has had no answer since `sent`. The next one goes to another.
    pub(super) fn pass_over(&self, member: usize, sent: Instant) {
        self.replace_silent(sent);
        self.failed(member, None);
    }

    /// One attempt at the presumed leader, of at most `limit`. Updates the guess. `Err(None)`: no answer came in time.
    pub(super) async fn attempt<T, F>(
        &self,
        limit: Duration,
        send: impl FnOnce(Way) -> F,
    ) -> Result<Result<T, Option<Status>>, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let member = self.leader();
        let (request, sent) = (send(self.way(member)?), now());
        let outcome = tokio::time::timeout(limit, request).await;
        self.latency.record(now() - sent);
        Ok(match outcome {
            Ok(Ok(answer)) => {
                self.answered(member, sent);
                self.hint(member, answer.metadata());
                Ok(answer.into_inner())
            }
            Ok(Err(status)) => {
                self.failed(member, Some(&status));
                Err(Some(status))
            }
            Err(_) => {
                self.pass_over(member, sent);
                Err(None)
            }
        })
    }

    /// As [`Channels::attempt`], with the failure classified.
    pub(super) async fn ask<T, F>(&self, limit: Duration, send: impl FnOnce(Way) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.attempt(limit, send)
            .await?
            .map_err(|status| status.as_ref().map_or_else(Failure::late, Failure::of))
    }
}

impl MemberList {
    /// The index wraps around.
    fn entry(&mut self, member: usize) -> Option<&mut MemberChannel> {
        let count = self.members.len().max(1);
        self.members.get_mut(member % count)
    }

    /// Rebuilds the list in this order, without duplicates. Keeps existing connections.
    fn rebuild(&mut self, known: Vec<Arc<str>>, configured: impl Iterator<Item = Arc<str>>) {
        let leader = self.members.get(self.leader).map(|entry| entry.connection.addr.clone());
        let mut before = std::mem::take(&mut self.members);
        let mut take = |addr: Arc<str>| {
            if self.members.len() < MAX_MEMBERS
                && !self.members.iter().any(|entry| entry.connection.addr == addr)
            {
                let had = before.iter().position(|entry| entry.connection.addr == addr);
                self.members.push(had.map_or_else(|| MemberChannel::new(addr), |at| before.swap_remove(at)));
            }
            self.members.len()
        };
        let known = known.into_iter().map(&mut take).last();
        let all = configured.map(&mut take).last();
        // Rely on the settings until a member has reported the member list.
        self.known = known.or(all).unwrap_or(0);
        debug_assert!(self.known <= self.members.len(), "the current members are a prefix of the list");
        self.leader = self
            .members
            .iter()
            .position(|entry| Some(&entry.connection.addr) == leader.as_ref())
            .unwrap_or(0);
    }

    /// Moves on to the next current member after a failure. The other addresses may have left for good and cost a full
    /// timeout, so one of them is tried only when all current members keep failing.
    fn go_on(&mut self, from: usize, has_answered: bool) {
        if from != self.leader {
            return; // Another request has moved on already, and may have found the leader.
        }
        let others = self.members.len() - self.known;
        if from >= self.known {
            (self.leader, self.failures) = (0, 0);
            return;
        }
        self.failures += if has_answered { 1 } else { SILENCE };
        if self.failures < self.known * SILENCE || others == 0 {
            self.leader = (from + 1) % self.known;
        } else {
            self.leader = self.known + self.others % others;
            self.others = self.others.wrapping_add(1);
        }
    }

    /// The index of the leader that a hint names. Adds an unknown address to the list.
    fn hinted(&mut self, answer: &MetadataMap) -> Option<usize> {
        let addr = answer.get(LEADER_HEADER).and_then(|hint| hint.to_str().ok())?;
        let at = self.members.iter().position(|entry| *entry.connection.addr == *addr);
        at.or_else(|| {
            (self.members.len() < MAX_MEMBERS).then(|| {
                self.members.push(MemberChannel::new(addr.into()));
                self.members.len() - 1
            })
        })
    }
}

#[cfg(test)]
mod tests;
