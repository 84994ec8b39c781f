//! Watches a node's links, and acts on what the leader makes of them (G14).
//!
//! In each round the node probes its peers, and updates the report that its keepalives carry. A member also decides whether it
//! should lead. When the leader sets the node aside, it drains, and later returns.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use millet_core::{
    Clock,
    links::{DatabaseLink, LinkReport, ROUNDS_IN_TTL},
    model::SessionState,
};
use millet_directory::{Directory, absence::Absence};
use millet_ports::peer::{ProbeSettings, Prober};
use millet_raft_meta::{AddressBook, Member, client::LinkExchange};
use millet_world::config::Config;
use tokio::time::MissedTickBehavior;

use super::{database::Postgres, parts::Assembly};

/// One attempt to drain. The leader stops renewing the session long before.
const DRAIN_TIME: Duration = Duration::from_secs(60);

/// What the watch needs of its node.
pub(super) struct Network {
    prober: Arc<Prober>,
    exchange: Arc<LinkExchange>,
    directory: Weak<Directory>,
    member: Option<Weak<Member>>,
    database: Option<Postgres>,
    clock: Arc<dyn Clock>,
    book: AddressBook,
    own_addr: String,
    config: Config,
    was_set_aside: AtomicBool,
}

impl Network {
    /// `None` for a node in memory, whose peers are in its own process.
    pub(super) fn of(
        &Assembly { world, config, stores, transport, parts, .. }: &Assembly<'_>,
    ) -> Option<Self> {
        Some(Self {
            prober: transport.prober().clone(),
            exchange: stores.replicated()?.link_exchange().clone(),
            directory: Arc::downgrade(&parts.directory),
            member: stores.member().map(Arc::downgrade),
            database: stores.database.clone(),
            clock: world.clock.clone(),
            book: world.net.book(),
            own_addr: parts.info.peer_addr.clone(),
            config: config.clone(),
            was_set_aside: AtomicBool::new(false),
        })
    }

    /// Runs until the node is gone.
    pub(super) async fn watch(self, cluster: String) {
        let (ttl, leader_zone) = (self.config.ttl(), &self.config.cluster.leader_zone);
        let is_preferred = self.config.node.zone_name().is_some_and(|zone| zone == *leader_zone);
        self.prober.start(ProbeSettings { cluster, ttl, is_member: self.member.is_some(), is_preferred });
        tokio::select! {
            biased;
            _ = self.probe(ttl) => {}
            _ = self.obey(ttl) => {}
        }
    }

    async fn probe(&self, ttl: Duration) -> Option<()> {
        let (mut rounds, mut database) =
            (tokio::time::interval(ttl / ROUNDS_IN_TTL), DatabaseWatch::default());
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut before = Vec::new();
        loop {
            rounds.tick().await;
            let (directory, member) =
                (self.directory.upgrade()?, self.member.as_ref().and_then(Weak::upgrade));
            let has_stalled = self.prober.round(&self.members(member.as_deref()), &self.others(&directory));
            if let Some(member) = member {
                let (own, others) = self.prober.views();
                member.follow_views(&own, &others, ttl);
            }
            let failing = self.prober.failing();
            log_changes(&std::mem::replace(&mut before, failing.clone()), &failing);
            let answers = self.database.as_ref().map(Postgres::answered_polls);
            self.exchange.report(LinkReport {
                failing,
                database: answers.map_or(DatabaseLink::Unknown, |count| database.round(count, has_stalled)),
                is_set_aside: directory.is_set_aside(),
                was_set_aside: self.was_set_aside.load(Relaxed),
                holds_grains: directory.holds_grains(),
                is_gateway: self.config.node.is_gateway(),
            });
        }
    }

    /// The other members. A member knows them also while its node's watch does not run.
    fn members(&self, member: Option<&Member>) -> Vec<String> {
        let mut members = match member.and_then(Member::status) {
            Some(status) => Vec::from_iter(status.members.into_iter().map(|member| member.addr)),
            None => self.book.members().iter().map(ToString::to_string).collect(),
        };
        members.retain(|addr| *addr != self.own_addr);
        members
    }

    /// The other nodes, those first whose sessions follow this node's. So in a large cluster each is watched by as many.
    fn others(&self, directory: &Directory) -> Vec<String> {
        let (view, own) = (directory.view(), directory.living_session());
        let others =
            view.sessions().filter(|s| s.state != SessionState::Opened && s.node.peer_addr != self.own_addr);
        let (later, earlier): (Vec<_>, Vec<_>) = others.partition(|session| Some(session.id) > own);
        later.into_iter().chain(earlier).map(|session| session.node.peer_addr.clone()).collect()
    }

    /// Steps aside when the leader says so, and returns when [`Absence`] does.
    async fn obey(&self, ttl: Duration) -> Option<()> {
        let (mut absence, mut standings) = (Absence::new(ttl), self.exchange.standings());
        let mut wants_aside = |standing| {
            let is_aside = self.directory.upgrade().is_some_and(|directory| directory.is_set_aside());
            let is_wanted = absence.wants_aside(self.clock.boottime(), standing, is_aside);
            self.was_set_aside.store(absence.has_happened(), Relaxed);
            is_wanted
        };
        loop {
            while !wants_aside(*standings.borrow_and_update()) {
                standings.changed().await.ok()?;
            }
            tracing::warn!("this node is set aside, because links fail; see docs/operate/network.md");
            self.directory.upgrade()?.set_aside();
            let stay_aside = async {
                while wants_aside(*standings.borrow_and_update()) {
                    let _either = tokio::time::timeout(ttl / ROUNDS_IN_TTL, standings.changed()).await;
                }
            };
            tokio::select! {
                biased;
                () = stay_aside => {}
                _ = self.drain(ttl) => return None,
            }
            while self.directory.upgrade()?.take_back(self.clock.boottime().after(ttl)).await.is_err() {
                tokio::time::sleep(ttl / ROUNDS_IN_TTL).await;
            }
            tracing::info!("this node is set aside no more");
        }
    }

    /// Drains until it is dropped, also under a later session.
    async fn drain(&self, ttl: Duration) -> Option<()> {
        let mut is_first = true;
        loop {
            let directory = self.directory.upgrade()?;
            if std::mem::take(&mut is_first) || directory.holds_grains() {
                // An operator may have taken the drain back.
                let _left = directory.drain_on(self.clock.boottime().after(DRAIN_TIME)).await;
            }
            drop(directory);
            tokio::time::sleep(ttl / ROUNDS_IN_TTL).await;
        }
    }
}

fn log_changes(before: &[String], now: &[String]) {
    for peer in now.iter().filter(|peer| !before.contains(peer)) {
        tracing::warn!(peer, "a peer has answered no probe for a TTL");
    }
    for peer in before.iter().filter(|peer| !now.contains(peer)) {
        tracing::info!(peer, "a peer answers again, or has left");
    }
}

/// Judges the link to the database by the store's own polls, which run twice a second. Pure.
#[derive(Default)]
struct DatabaseWatch {
    answered_count: u64,
    silent_rounds: u32,
}

impl DatabaseWatch {
    fn round(&mut self, answered_count: u64, has_stalled: bool) -> DatabaseLink {
        let has_answered = std::mem::replace(&mut self.answered_count, answered_count) != answered_count;
        self.silent_rounds = match (has_answered, has_stalled) {
            (true, _) => 0,
            (false, true) => 1,
            (false, false) => self.silent_rounds.saturating_add(1),
        };
        match self.silent_rounds {
            0 | 1 if answered_count > 0 && !has_stalled => DatabaseLink::Works,
            ROUNDS_IN_TTL.. => DatabaseLink::Fails,
            _ => DatabaseLink::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n4_the_database_is_in_doubt_before_it_fails_and_a_stall_is_no_silence() {
        use DatabaseLink::{Fails, Unknown, Works};
        let mut watch = DatabaseWatch::default();
        let said = [0, 2, 2, 2, 2, 2].map(|count| watch.round(count, false));
        assert_eq!(said, [Unknown, Works, Works, Unknown, Unknown, Fails]);
        assert_eq!([watch.round(2, true), watch.round(3, false)], [Unknown, Works]);
    }
}
