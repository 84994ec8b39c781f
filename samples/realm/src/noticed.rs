//! Faults of the database, as nodes report them to the demo.

use millet::node::DatabaseFigures;
use serde::{Deserialize, Serialize};

/// What nodes have noticed of their database. Each node counts each event.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Noticed {
    /// It went down.
    pub outages: u64,
    /// Its activations were dropped, as after a failover.
    pub resets: u64,
    /// It lacked commits that it had acknowledged.
    pub losses: u64,
}

impl Noticed {
    pub fn between(before: DatabaseFigures, now: DatabaseFigures) -> Self {
        let outages = u64::from(before.is_up && !now.is_up);
        Self { outages, resets: now.resets - before.resets, losses: now.losses - before.losses }
    }

    pub fn add(&mut self, more: Self) {
        self.outages += more.outages;
        self.resets += more.resets;
        self.losses += more.losses;
    }

    /// If so, calls may have failed on every node.
    pub fn has_failed(self) -> bool {
        self != Self::default()
    }

    /// The lines of the report.
    pub fn lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.has_failed() {
            let Self { outages, resets, .. } = self;
            lines.push(format!(
                "the database failed, so failed calls are expected: nodes saw {outages} outages and {resets} failovers"
            ));
        }
        if self.losses > 0 {
            let lost =
                "the database has LOST commits that it had acknowledged; promote only a synchronous replica";
            lines.push(lost.to_owned());
        }
        lines
    }
}
