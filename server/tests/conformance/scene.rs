//! The grain of one row, and where it is.

use std::{
    assert_matches,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet::{
    GrainType,
    core::Service as _,
    prelude::*,
    rt::runtime::{Deactivated, HandedTo, Migrated},
};

use crate::cluster::{Cluster, LIMIT};
use crate::conformance::grains::{Seen, SubjectRef, SubjectService};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Local,
    Remote,
    Migrating,
}

impl Place {
    pub const ALL: [Self; 3] = [Self::Local, Self::Remote, Self::Migrating];

    pub fn name(self) -> &'static str {
        ["local", "remote", "migrating"][self as usize]
    }
}

/// Node 0 calls.
pub struct Scene {
    cluster: Arc<Cluster>,
    place: Place,
    moves: AtomicU64,
    /// The placement rule puts even keys on node 0, and odd ones on node 1.
    pub key: u64,
    pub grain: SubjectRef,
}

impl Scene {
    pub async fn new(cluster: Arc<Cluster>, place: Place, number: u64) -> Self {
        let key = 100 * number + u64::from(place != Place::Local);
        let grain = cluster.nodes[0].get::<SubjectService>(key);
        let scene = Self { cluster, place, moves: AtomicU64::new(0), key, grain };
        assert_eq!(scene.holder().await == 0, place == Place::Local, "it is not where the row wants it");
        scene
    }

    pub fn caller(&self) -> &Node {
        &self.cluster.nodes[0]
    }

    pub fn id(&self) -> GrainId {
        GrainId::new(GrainType::new(SubjectService::NAME).expect("a name"), self.key)
    }

    /// The grain, for calls that end after `deadline`.
    pub fn within(&self, deadline: Duration) -> SubjectRef {
        (*self.grain).clone().with_deadline(deadline).into()
    }

    async fn holder(&self) -> usize {
        let node = self.grain.seen().await.expect("it answers").node;
        self.cluster.nodes.iter().position(|n| n.id() == node).expect("one of the three")
    }

    /// One step of a behaviour. In a migrating row the grain is asked to move just before the step begins.
    pub async fn step<T>(&self, step: impl Future<Output = T>) -> T {
        if self.place != Place::Migrating {
            return step.await;
        }
        let (nodes, from, id) = (&self.cluster.nodes, self.holder().await, self.id());
        let to = nodes[(from + 1) % nodes.len()].directory().living_session().expect("it has a session");
        let (moved, result) = futures::join!(nodes[from].runtime().migrate(&id, to, LIMIT), step);
        assert_matches!(moved, Migrated::Handed(HandedTo::Holder(h)) if h.session == to);
        self.moves.fetch_add(1, Ordering::Relaxed);
        result
    }

    /// What the grain holds, as a step.
    pub async fn seen(&self) -> Seen {
        self.step(self.grain.seen()).await.expect("it answers")
    }

    /// Waits for something that nobody answers. The row's own limit ends the wait.
    pub async fn until(&self, is_so: impl Fn(&Seen) -> bool + Sync) {
        while !self.grain.seen().await.is_ok_and(|seen| is_so(&seen)) {
            tokio::task::yield_now().await;
        }
    }

    /// Ends the activation in good order. The next one has only what is stored.
    pub async fn end(&self) {
        let node = &self.cluster.nodes[self.holder().await];
        assert_eq!(node.runtime().deactivate(&self.id(), LIMIT).await, Deactivated::Ended);
    }

    pub fn check(&self) {
        let moves = self.moves.load(Ordering::Relaxed);
        assert!(self.place != Place::Migrating || moves > 0, "the row has no step, so nothing has moved");
    }
}
