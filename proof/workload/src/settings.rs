//! Who does how much: derived from a seed by the driver, or these defaults.

use std::time::Duration;

use millet_oracle::history::Workload;

use crate::dice::Dice;

/// One client's number and workload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Role {
    /// Its number: differs between all clients of a run, those that were restarted included.
    pub client: u32,
    /// What it does.
    pub workload: Workload,
}

/// How the load is made. Sizes are kept such that no grain's state grows without end: after
/// `ops_per_key` operations a client goes on to fresh keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    /// What every choice of the clients derives from.
    pub seed: u64,
    /// Clients of each workload.
    pub clients: Vec<(Workload, u32)>,
    /// Keys that the clients of one workload share at a time.
    pub keys: u64,
    /// Mean pause of a client between two operations.
    pub pause: Duration,
    /// Every call's deadline.
    pub deadline: Duration,
    /// Operations that all clients together put into one ledger, register or account before they go on
    /// to fresh ones.
    pub ops_per_key: u64,
    /// Ids in one call to an issuer.
    pub ids_at_once: u32,
    /// Issuers; two per node.
    pub issuers: u64,
    /// Whether callers are split: those with even numbers come in through the first way and do not only
    /// read, the others stay each at one of the further ways and only read. A caller that stays attached
    /// to a node sees what that node still says after it has lost its right.
    pub split: bool,
    /// Clients call at the same instants, one `pause` apart: calls race for one grain, and saves share a batch.
    pub in_step: bool,
    /// Every counter steps down at its first call, and is then called through the same node and through another.
    pub step_downs: bool,
    /// Whether every activation ends in good order, so that write-behind loses nothing.
    pub orderly: bool,
    /// Reminders' turns take seconds, and every second reminder has a fresh alarm. Every node then has such a turn
    /// most of the time, also a node that has just started, so that few crashes are enough to meet one.
    pub long_rings: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            seed: 1,
            clients: vec![
                (Workload::Counter, 4),
                (Workload::Account, 2),
                (Workload::Register, 4),
                (Workload::Singleton, 2),
                (Workload::Idle, 2),
                (Workload::Snowflake, 2),
            ],
            keys: 4,
            pause: Duration::from_millis(100),
            deadline: Duration::from_secs(10),
            ops_per_key: 400,
            ids_at_once: 32,
            issuers: 6,
            split: false,
            in_step: false,
            step_downs: false,
            orderly: false,
            long_rings: false,
        }
    }
}

impl Settings {
    /// How long a client waits that has ended an operation at `now_us`.
    pub(crate) fn draw_pause(&self, mean: Duration, dice: &mut Dice, now_us: u64) -> Duration {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX / 4).max(1);
        let (drawn, beat) = (dice.below(micros(mean).saturating_mul(2)), micros(self.pause));
        let to_nearest_beat =
            || (now_us + drawn.saturating_sub(beat / 2) + 1).next_multiple_of(beat) - now_us;
        Duration::from_micros(if self.in_step { to_nearest_beat() } else { drawn })
    }

    /// One role per client, numbered from 0. [`Workload::Store`] is run with
    /// [`store_client`](crate::store_client), the others with [`client`](crate::client).
    pub fn roles(&self) -> Vec<Role> {
        let of = |(workload, count): &(Workload, u32)| vec![*workload; *count as usize];
        let all = self.clients.iter().flat_map(of);
        (0..).zip(all).map(|(client, workload)| Role { client, workload }).collect()
    }

    /// The first of the keys that are in use once a client of this workload has made so many steps.
    pub(crate) fn first_key(&self, workload: Workload, steps: u64) -> u64 {
        let clients: u32 = self.clients.iter().filter(|(w, _)| *w == workload).map(|(_, n)| n).sum();
        let done = steps * u64::from(clients.max(1));
        done / (self.keys * self.ops_per_key).max(1) * self.keys
    }
}
