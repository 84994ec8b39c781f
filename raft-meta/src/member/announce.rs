//! Announces this member's presence (identity, address, log positions) to the others in periodic `Greet` calls.
//!
//! - Members find each other after a move: one connection in either direction is enough.
//! - A restarted member takes part once the others have admitted it. A second process with its identity is refused
//!   while the first one lives. A process with an older data directory is refused for good.
//! - Group leaders commit the members' new addresses.
//!
//! An announced address is trusted only once the member has answered there, with that name's certificate under TLS.
//! `admission` has the rules, and `verify_peer` answers the calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use millet_proto::wire::{self, bootstrap_client::BootstrapClient};
use tokio::sync::oneshot;
use tonic::{Code, Response, Status};

use super::{Running, Shared, admission::has_gone_on, drive::fail, groups::GROUPS, quorum};

/// The pause between two rounds while this member waits for admission.
const WAITING_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between later rounds. Bounds the delay of changes that no other message carries.
const INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a `Greet` call. The receiver may probe for an earlier start first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Once a majority has accepted, the others have this long to object: the longest time that connecting takes.
const OBJECTION_WAIT: Duration = Duration::from_secs(2);
/// A member that restarts at a new address waits this long, so that a process at the old address goes first.
const MOVED_DELAY: Duration = Duration::from_secs(1);
/// The time that an earlier start gets to end.
const EARLIER_START_WAIT: Duration = Duration::from_secs(5);
/// A member that others reach, but that reaches too few of them, takes part after this time.
const ONE_WAY_WAIT: Duration = Duration::from_secs(5);
/// The time that a stopping member spends announcing its stop.
const STOP_TIMEOUT: Duration = Duration::from_millis(300);
/// The interval at which the others' log positions are saved.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// The result of one round of `Greet` calls.
#[derive(Default)]
struct Round {
    /// The voters that accept this member.
    good: BTreeSet<u64>,
    /// Why this member is refused for good.
    never: Option<String>,
    /// Why this member is refused for now.
    refused: Option<String>,
    /// The addresses that did not answer, each with its error.
    silent: Vec<String>,
    /// The dialled address and the presence of each member that answered.
    met: Vec<(String, wire::Presence)>,
}

/// Announces this member for as long as it runs.
pub(super) async fn run(shared: Weak<Shared>, running: Weak<Running>) {
    let (mut waited, mut since_note) = (Duration::ZERO, Duration::ZERO);
    if running.upgrade().is_some_and(|running| running.has_moved()) {
        tokio::time::sleep(MOVED_DELAY).await;
    }
    loop {
        let (Some(here), Some(member)) = (shared.upgrade(), running.upgrade()) else { return };
        let began = member.clock.monotonic();
        let round = member.announce_to_all().await;
        let mut pause = match member.presence_state.waits_for() {
            Some(_) => member.conclude(&here, &round, waited).await,
            None => {
                if let Some(why) = &round.never {
                    fail(&member.fail, format!("{why}; this process ends"));
                }
                INTERVAL
            }
        };
        member.verify_all(&round.met).await;
        if member.presence_state.waits_for().is_none() {
            since_note += member.clock.monotonic().saturating_sub(began) + pause;
            let is_settled = member.presence_state.settled.load(Ordering::Relaxed);
            let is_new = member.presence_state.unwritten.swap(false, Ordering::Relaxed);
            if is_new || since_note >= SAVE_INTERVAL || !is_settled {
                since_note = Duration::ZERO;
                // Tell the others soon that this start is saved.
                pause =
                    if member.write_starts(&here).await && !is_settled { WAITING_INTERVAL } else { pause };
            }
            member.rename().await;
        }
        waited += member.clock.monotonic().saturating_sub(began) + pause;
        // Hold no strong reference during the pause.
        drop((here, member));
        tokio::time::sleep(pause).await;
    }
}

impl Running {
    pub(super) fn presence(&self) -> wire::Presence {
        let previous = self.presence_state.starts.lock().own;
        let logs = GROUPS.iter().filter_map(|group| {
            let end = self.rosters.get(&group.0)?.log_end();
            Some(wire::LogEnd { group: group.0, term: end.term, last: end.last, kept: end.kept })
        });
        wire::Presence {
            cluster: self.cluster.to_string(),
            member: self.member,
            node: self.node.0,
            start: Some(self.admitted.own().into()),
            previous: (previous.mark != 0).then(|| previous.into()),
            settled: self.presence_state.settled.load(Ordering::Relaxed),
            name: self.name.clone(),
            at: self.dial.book().own(),
            logs: logs.collect(),
            leaves: false,
        }
    }

    /// Whether the groups know this member by an address other than its current one.
    fn has_moved(&self) -> bool {
        self.addresses().get(&self.member).is_some_and(|known| *known != self.name)
    }

    /// The members' addresses in the groups' memberships.
    pub(super) fn addresses(&self) -> BTreeMap<u64, String> {
        self.rosters.values().flat_map(|roster| roster.addresses()).collect()
    }

    /// The addresses to announce to: all other members, and this member's previous address. A waiting member whose log
    /// names no other voter also tries every member that it has ever known, because its directory may be outdated.
    fn others(&self) -> BTreeSet<String> {
        let book = self.dial.book();
        let known = self.addresses();
        let now = known
            .iter()
            .map(|(id, addr)| book.member(*id).filter(|_| *id != self.member).unwrap_or(addr.clone()));
        let mut asked: BTreeSet<String> = now.collect();
        if self.presence_state.waits_for().is_some() {
            asked.extend(book.named().iter().cloned());
            if self.needed() == 0 {
                asked.extend(self.presence_state.founders.iter().cloned());
                asked.extend(self.presence_state.starts.lock().others.values().map(|met| met.name.clone()));
            }
        }
        asked.remove(&self.name);
        asked
    }

    async fn announce_to_all(&self) -> Round {
        let (here, asked, needed) = (self.presence(), self.others(), self.needed());
        let mut answers: FuturesUnordered<_> =
            asked.iter().map(|addr| self.greet(addr, here.clone())).collect();
        let mut round = Round::default();
        loop {
            let limit = if round.good.len() >= needed { OBJECTION_WAIT } else { Duration::MAX };
            match tokio::time::timeout(limit, answers.next()).await {
                Ok(Some((addr, answer))) => self.heard(&mut round, &addr, answer),
                Ok(None) | Err(_) => return round,
            }
        }
    }

    async fn greet(&self, addr: &str, here: wire::Presence) -> (String, Result<wire::Greeting, Status>) {
        let began = self.clock.monotonic();
        let greet = self.forward.ask(addr, async |channel| BootstrapClient::new(channel).greet(here).await);
        let answer = match tokio::time::timeout(ANSWER_TIMEOUT, greet).await {
            Ok(answer) => answer.map(Response::into_inner),
            Err(_) => {
                Err(Status::deadline_exceeded(format!("no answer within {} s", ANSWER_TIMEOUT.as_secs())))
            }
        };
        if answer.is_ok() && self.presence_state.waits_for().is_none() {
            let now = self.clock.monotonic();
            self.latencies.answered(addr, now.saturating_sub(began), now);
        }
        (addr.to_owned(), answer)
    }

    fn heard(&self, round: &mut Round, addr: &str, answer: Result<wire::Greeting, Status>) {
        let greeting = match answer {
            Ok(greeting) => greeting,
            Err(status) if status.code() == Code::Unimplemented => {
                // An older build does not track starts, so it has no objection.
                let id = self.addresses().iter().find(|(_, known)| *known == addr).map(|(id, _)| *id);
                round.good.extend(id.filter(|id| self.voters().1.contains(id)));
                return;
            }
            Err(status) => return round.silent.push(format!("{addr}: {}", status.message())),
        };
        let there = greeting.here.unwrap_or_default();
        if there.member == self.member && greeting.refused.is_empty() {
            // This process reached itself under another name.
            return;
        }
        if greeting.left {
            self.leaves.send_replace(true);
        }
        self.dial.book().heard(&greeting.places);
        let (is_voter, others) = self.voters();
        match (greeting.refused.is_empty(), greeting.for_ever) {
            (true, _) => round.good.extend(others.get(&there.member)),
            (false, true) => round.never = Some(greeting.refused),
            (false, false) => round.refused = Some(greeting.refused),
        }
        // The comparison is valid because a waiting member's log does not grow.
        if is_voter && others.is_empty() && self.presence_state.waits_for().is_some() {
            round.never = round.never.take().or_else(|| has_gone_on(&self.presence(), &there));
        }
        match greeting.unreached.is_empty() {
            true => self.presence_state.is_found.store(true, Ordering::Relaxed),
            false => {
                tracing::warn!(by = addr, why = greeting.unreached, "another member does not reach this one")
            }
        }
        if there.member != self.member {
            round.met.push((addr.to_owned(), there));
        }
    }

    /// Verifies and admits the members that answered.
    async fn verify_all(&self, met: &[(String, wire::Presence)]) {
        let met = met.iter().map(async |(addr, there)| {
            if let Err(why) = self.verify_and_admit(there, Some(addr)).await {
                tracing::warn!(member = there.member, name = there.name, %why, "a member is not believed");
            }
        });
        futures::future::join_all(met).await;
    }

    /// Whether this member needs no admission: it is alone, or has never taken part.
    pub(super) async fn may_begin(&self) -> std::io::Result<bool> {
        // A group's membership is known once the group answers.
        self.is_initialized().await?;
        Ok(self.presence_state.waits_for().is_none() || self.needed() == 0 && self.others().is_empty())
    }

    /// Whether this member votes, and the other voters.
    fn voters(&self) -> (bool, BTreeSet<u64>) {
        let members = self.status().members;
        let mut voters: BTreeSet<u64> = members.iter().filter(|m| m.voter).map(|m| m.id).collect();
        (voters.remove(&self.member), voters)
    }

    /// How many other voters must accept this member to form a majority with it. No group can work with fewer anyway.
    fn needed(&self) -> usize {
        let (is_voter, others) = self.voters();
        let own = usize::from(is_voter);
        quorum::majority(own + others.len()).saturating_sub(own).min(others.len())
    }

    /// Lets this member take part, or publishes why it waits. Returns the pause before the next round. The start is
    /// saved and announced to enough members first, so that they refuse any earlier copy of the directory afterwards.
    async fn conclude(&self, shared: &Arc<Shared>, round: &Round, waited: Duration) -> Duration {
        let presence_state = &self.presence_state;
        let is_one_way = || waited >= ONE_WAY_WAIT && presence_state.is_reached.load(Ordering::Relaxed);
        let waits = match round {
            Round { never: Some(why), .. } => {
                fail(&self.fail, format!("{why}; replace this member with an empty directory"));
                return WAITING_INTERVAL;
            }
            Round { refused: Some(why), .. } if waited >= EARLIER_START_WAIT => {
                fail(&self.fail, format!("{why}; stop one of the two"));
                return WAITING_INTERVAL;
            }
            Round { refused: Some(why), .. } => why.clone(),
            Round { good, .. } if good.len() >= self.needed() => {
                if !presence_state.settled.load(Ordering::Relaxed) && self.write_starts(shared).await {
                    return Duration::ZERO;
                }
                self.join_in().await;
                return Duration::ZERO;
            }
            Round { silent, .. } if is_one_way() => {
                // Members that have admitted this start learn from their next `Greet` call that it is saved.
                if !presence_state.settled.load(Ordering::Relaxed) && self.write_starts(shared).await {
                    return INTERVAL;
                }
                tracing::warn!(
                    ?silent,
                    "other members reach this one, and it reaches too few of them: it takes part"
                );
                self.join_in().await;
                return WAITING_INTERVAL;
            }
            Round { silent, .. } => {
                format!("it reaches too few of the other members ({})", silent.join("; "))
            }
        };
        presence_state.waits.send_if_modified(|was| {
            (was.as_ref() != Some(&waits)) && {
                tracing::info!(waits, "this member does not take part yet");
                *was = Some(waits);
                true
            }
        });
        WAITING_INTERVAL
    }

    /// Begins to vote and to stand for election, once this start is admitted.
    pub(super) async fn join_in(&self) {
        self.presence_state.waits.send_replace(None);
        if let Err(e) = self.take_part().await {
            fail(&self.fail, format!("this member cannot take part: {e}"));
        }
    }

    /// Saves this start and the known starts of the others. Returns false if the write fails.
    async fn write_starts(&self, shared: &Arc<Shared>) -> bool {
        let mut starts = self.presence_state.starts.lock().clone();
        starts.own = self.admitted.own();
        let (tx, rx) = oneshot::channel();
        let (dir, cluster, content) = (Arc::clone(shared), self.cluster.clone(), starts.clone());
        // On its own thread, so that the Raft core does not wait for a sync.
        let work = move || drop(tx.send(dir.write_starts(&content, &cluster)));
        let written = match shared.threads().spawn("starts", Box::new(work)) {
            Ok(()) => rx.await.unwrap_or_else(|_| Err(std::io::Error::other("its thread has panicked"))),
            Err(e) => Err(e),
        };
        if let Err(e) = &written {
            tracing::warn!(error = %e, "starts of members are not noted yet; trying again");
        } else {
            self.presence_state.settled.store(true, Ordering::Relaxed);
        }
        written.is_ok()
    }

    /// Commits the members' current addresses in the groups that this member leads.
    async fn rename(&self) {
        if self.machine.read().member_change().is_some() {
            return;
        }
        let mut names: BTreeMap<u64, String> = {
            let starts = self.presence_state.starts.lock();
            starts
                .others
                .iter()
                .filter(|(_, met)| met.settled)
                .map(|(id, met)| (*id, met.name.clone()))
                .collect()
        };
        if self.presence_state.is_found.load(Ordering::Relaxed) || self.needed() == 0 {
            names.insert(self.member, self.name.clone());
        }
        for (group, roster) in &self.rosters {
            if !roster.leadership().borrow().established {
                continue;
            }
            match roster.rename(names.clone()).await {
                Ok(moved) if moved.is_empty() => {}
                Ok(moved) => tracing::info!(group, ?moved, "members have other addresses now"),
                Err(e) => tracing::debug!(group, error = %e, "members' addresses were not changed"),
            }
        }
    }

    /// Announces that this start has stopped, so that the others admit the next one without probing for this one.
    pub(super) async fn announce_stop(&self) {
        let here = wire::Presence { leaves: true, ..self.presence() };
        let others =
            self.presence_state.starts.lock().others.values().map(|met| met.name.clone()).collect::<Vec<_>>();
        let told = others.iter().map(|addr| self.greet(addr, here.clone()));
        // A member that misses the announcement probes instead.
        let _ = tokio::time::timeout(STOP_TIMEOUT, futures::future::join_all(told)).await;
    }
}
