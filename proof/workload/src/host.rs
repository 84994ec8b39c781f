//! What a process lends to the workload's grains: numbers for their lives, and the node's id generator.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet::{Directory, Node};
use millet_oracle::history::{Epoch, Served};
use parking_lot::Mutex;

use crate::Leases;

/// A process as its grains see it. Cheap to clone.
#[derive(Clone)]
pub struct Host(Arc<Inner>);

struct Inner {
    process: u32,
    linger: Box<dyn Fn() -> Duration + Send + Sync>,
    lives: AtomicU64,
    leases: Option<Arc<Leases>>,
    directory: Mutex<Weak<Directory>>,
}

impl Host {
    /// For one start of one process: `process` must differ between all starts of all processes of a run.
    pub fn new(process: u32) -> Self {
        Self::simulated(process, None, || Duration::ZERO)
    }

    /// As [`Host::new`], and turns take so long: a register's reading between looking and answering, a
    /// counter's append between the change and its save. Such turns outlive their caller or their session.
    /// Its grains tell `leases` what they hold.
    pub fn simulated(
        process: u32,
        leases: Option<Arc<Leases>>,
        linger: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Self {
        let (linger, lives) = (Box::new(linger), AtomicU64::new(1));
        Self(Arc::new(Inner { process, linger, lives, leases, directory: Mutex::default() }))
    }

    /// Waits in the middle of a turn.
    pub(crate) async fn linger(&self) {
        let time = (self.0.linger)();
        if time > Duration::ZERO {
            tokio::time::sleep(time).await;
        }
    }

    /// The node has started: its grains may issue ids.
    pub fn started(&self, node: &Node) {
        *self.0.directory.lock() = Arc::downgrade(node.directory());
    }

    /// A life begins.
    pub(crate) fn new_life(&self) -> Life {
        let number = u64::from(self.0.process) << 32 | self.0.lives.fetch_add(1, Ordering::Relaxed);
        Life { number, leases: self.0.leases.clone() }
    }

    /// A cluster-wide unique id.
    pub(crate) fn new_id(&self) -> Result<u64, String> {
        let directory = self.0.directory.lock().upgrade().ok_or("the node has not started")?;
        directory.next_id().map_err(|e| e.to_string())
    }
}

/// One activation, for as long as its grain is in memory.
pub(crate) struct Life {
    /// No other activation of the run has it.
    number: u64,
    leases: Option<Arc<Leases>>,
}

impl Life {
    /// Who answers. A turn asks before it waits for anything.
    pub(crate) fn served<G: millet::rt::Grain>(&self, ctx: &millet::rt::Ctx<G>) -> Served {
        let epoch = recorded(ctx.epoch());
        let by = Served { session: ctx.session().0, epoch, life: self.number };
        if let Some(leases) = &self.leases {
            leases.turn_begins(by, ctx.grain(), G::options().ownership);
        }
        by
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if let Some(leases) = &self.leases {
            leases.dropped(self.number);
        }
    }
}

/// An epoch as histories have it.
pub fn recorded(epoch: millet_core::Epoch) -> Epoch {
    Epoch { generation: epoch.grant.generation, index: epoch.grant.index, activation: epoch.activation }
}
