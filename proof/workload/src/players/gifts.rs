//! Gives users gifts, and waits after the faults until their pushes have arrived (C3) and their views are current (C7).

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet::edge::view::REFRESH;
use millet_core::Ran;
use millet_oracle::history::Play;
use tokio::time::{Instant, timeout};

use super::{PATIENCE, Players, call, device::Device, is_listener, pick};
use crate::{
    Dice, Way,
    grains::{
        chest::chest::{Give, GiveArgs, List, ListArgs, Transact, TransactArgs},
        lobby::failure,
    },
};

/// Between two gifts. Each costs three commits, which a simulation takes long for.
const PAUSES: usize = 3;
/// For a view whose news a fault has lost: the gateway's periodic read, on a slow clock, after one that has failed.
const REPAIR: Duration = REFRESH.saturating_add(Duration::from_secs(12));
/// For a view that has shown a change since the faults. The periodic read comes too late for it.
const PROMPT: Duration = Duration::from_secs(20);

/// The kind of turn that gives a gift.
#[derive(Clone, Copy, PartialEq)]
enum Via {
    Plain,
    Transaction,
    Abort,
}

impl Players {
    /// Gives one gift after the other to whichever user a player is.
    pub(super) async fn keep_giving(&self, ways: &[impl Way], to: &AtomicU64) {
        let mut dice = self.dice(self.recorder.number());
        loop {
            for _ in 0..PAUSES {
                self.rest(&mut dice).await;
            }
            let via = *pick(&[Via::Plain, Via::Plain, Via::Transaction, Via::Abort], &mut dice);
            let user = to.load(Ordering::Relaxed);
            let Some(gift) = self.give(ways, user, via, &mut dice).await else { continue };
            // The hint of a further push would hide that this one's was lost.
            while is_listener(user)
                && to.load(Ordering::Relaxed) == user
                && !self.received.borrow().contains(&gift)
            {
                self.rest(&mut dice).await;
            }
        }
    }

    /// Waits for what is stored, then for a new gift of each kind. Replaces a device that ends.
    pub(super) async fn collect_gifts(self: &Arc<Self>, ways: &[impl Way], user: u64, device: &mut Device) {
        let mut dice = self.dice(self.recorder.number());
        for (via, limit) in [(None, REPAIR), (Some(Via::Plain), REPAIR), (Some(Via::Transaction), PROMPT)] {
            if let Some(via) = via {
                let given = async {
                    while self.give(ways, user, via, &mut dice).await.is_none() {
                        self.rest(&mut dice).await;
                    }
                };
                let Ok(()) = timeout(PATIENCE, given).await else { return };
            }
            let Some(gifts) = self.read_chest(ways, user).await else { return };
            let collected = async {
                while !device.collects(&gifts).await {
                    self.rest(&mut dice).await;
                    *device = Device::start(self, user, false);
                }
            };
            let is_late = timeout(limit, collected).await.is_err();
            device.record_awaited(gifts.len());
            if is_late {
                return;
            }
        }
    }

    /// A user's stored gifts, unless the chest does not answer.
    pub(super) async fn read_chest(&self, ways: &[impl Way], user: u64) -> Option<Vec<u64>> {
        let (mut dice, until) = (self.dice(self.recorder.number()), Instant::now() + PATIENCE);
        while Instant::now() < until {
            if let Ok(gifts) = call::<List>(pick(ways, &mut dice), user, ListArgs {}).await {
                return Some(gifts);
            }
            self.rest(&mut dice).await;
        }
        None
    }

    /// The gift's number, if it is known to be committed.
    async fn give(&self, ways: &[impl Way], user: u64, via: Via, dice: &mut Dice) -> Option<u64> {
        let (gift, way, aborts) = (self.recorder.number(), pick(ways, dice), via == Via::Abort);
        self.record(Play::Give(gift, user));
        let end = match via {
            Via::Plain => call::<Give>(way, user, GiveArgs { gift }).await,
            Via::Transaction | Via::Abort => call::<Transact>(way, user, TransactArgs { gift, aborts }).await,
        };
        self.record(match end {
            _ if aborts => failure(gift, Ran::No, "its transaction aborts".into()),
            Ok(()) => Play::Done(gift),
            Err(ran) => failure(gift, ran, "the chest has not confirmed it".into()),
        });
        end.ok().map(|()| gift)
    }
}
