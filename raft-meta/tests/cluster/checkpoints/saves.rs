//! The load of these tests: saves of the players in turn, whose values follow from their numbers.

use bytes::Bytes;
use millet_core::{
    SessionId,
    store::{StateStore, Version, Write},
    world::Entropy as _,
};
use millet_raft_meta::{client::StateClient, machine::FEATURE_LEVEL};
use millet_testkit::{SeededEntropy, until_async, until_ok};

use super::disk_of;
use crate::cluster::{
    rig::{Cluster, LIMIT, player},
    state_store::token,
};

/// The store stops growing here, so that a checkpoint or an install has a last write.
const PLAYERS: u64 = 400;
pub const LARGE_BYTES: u64 = 60_000;

pub struct Saves {
    store: StateClient,
    /// So many saves, from the first on, have large values.
    large_count: u64,
    /// The acknowledged saves.
    count: u64,
}

impl Saves {
    /// Waits for the feature level, and saves the large values.
    pub async fn begin(cluster: &Cluster, large_count: u64) -> Self {
        let has_level = |n: usize| {
            let identity = disk_of(cluster, n).read(&cluster.dirs[n].path().join("identity")).unwrap();
            String::from_utf8_lossy(&identity).contains(&format!("level={FEATURE_LEVEL}"))
        };
        until_async("the level is raised", async || (0..cluster.dirs.len()).all(has_level), LIMIT).await;
        let mut saves = Self { store: cluster.state(), large_count, count: 0 };
        saves.add(large_count).await;
        saves
    }

    pub fn player_count(&self) -> u64 {
        self.count.min(PLAYERS)
    }

    /// It cannot be compressed.
    fn value(&self, n: u64) -> Bytes {
        let (dice, bytes) = (SeededEntropy::new(n), if n < self.large_count { LARGE_BYTES } else { 16 });
        (0..bytes / 8).flat_map(|_| dice.next_u64().to_le_bytes()).collect()
    }

    /// One log entry for each. A save that is cancelled is repeated by the next call.
    pub async fn add(&mut self, count: u64) {
        for _ in 0..count {
            let (grain, value, token) =
                (player(self.count % PLAYERS), self.value(self.count), token(SessionId(5), 5));
            let write = Write {
                grain: &grain,
                slot: "main",
                shard: None,
                token,
                version: Version(self.count / PLAYERS),
            };
            until_ok("a save", async || self.store.save(write, value.clone()).await, LIMIT).await;
            self.count += 1;
        }
    }

    pub async fn add_until(&mut self, what: &str, is_done: impl Fn() -> bool) {
        let round = async || {
            self.add(20).await;
            is_done()
        };
        until_async(what, round, 2 * LIMIT).await;
    }

    async fn check_one(&self, n: u64) {
        let open = async || self.store.open(&player(n % PLAYERS), "main", token(SessionId(5), 5)).await;
        let found = until_ok("a state opens", open, LIMIT).await;
        assert!(found.value == Some(self.value(n)), "save {n} is lost");
    }

    /// Every acknowledged value is there, on every running member.
    pub async fn check(&self, cluster: &Cluster) {
        for first in (self.count - self.player_count()..self.count).step_by(64) {
            let checks = (first..self.count.min(first + 64)).map(|n| self.check_one(n));
            futures::future::join_all(checks).await;
        }
        until_alike(cluster).await;
    }
}

/// Waits until the running members have the same rows.
pub async fn until_alike(cluster: &Cluster) {
    let members = Vec::from_iter(cluster.nodes.iter().flatten().map(|node| &node.member));
    let are_alike = async || {
        let applied = Vec::from_iter(members.iter().map(|m| m.status().map(|s| s.groups[1].applied)));
        if applied.iter().any(|index| *index != applied[0]) {
            return false;
        }
        let rows = Vec::from_iter(members.iter().map(|member| member.state_rows()));
        rows.iter().all(|own| own.is_some() && *own == rows[0])
    };
    until_async("all members have the same rows", are_alike, LIMIT).await;
}
