//! The confirmed pushes of `realm players`: while nodes are killed, each hero writes numbered letters to the next.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use serde::Serialize;
use serde_json::json;
use tokio::{
    sync::{Semaphore, watch},
    task::JoinSet,
};

use super::{AT_ONCE, LIMIT, LOOK, client::Client, until};

/// What has become of the letters.
#[derive(Default, PartialEq, Eq, Debug, Serialize)]
pub struct Delivery {
    /// Those whose writers were answered.
    pub confirmed: u64,
    pub confirmed_lost: u64,
    pub confirmed_twice: u64,
    /// Those whose writers gave up.
    pub confirmed_unsent: u64,
}

impl Delivery {
    /// Judges a reader to whom the letters 1 to `written` were sent.
    fn add(&mut self, written: u64, shown: &[u64]) {
        let distinct = BTreeSet::from_iter(shown);
        self.confirmed += written;
        self.confirmed_lost += (1..=written).filter(|number| !distinct.contains(&number)).count() as u64;
        self.confirmed_twice += (shown.len() - distinct.len()) as u64;
    }
}

/// The heroes who write.
pub struct Letters {
    total: u64,
    /// How many letters may have been begun.
    allowed: watch::Sender<u64>,
    shared: Arc<Shared>,
    /// Each ends with its reader, and how many letters it has written.
    writers: JoinSet<(Arc<Client>, u64)>,
}

struct Shared {
    written: AtomicU64,
    calls: Semaphore,
}

impl Letters {
    /// Nobody writes before [`Letters::begin_part`].
    pub fn new(total: u64, clients: &[Arc<Client>]) -> Self {
        let shared = Arc::new(Shared { written: 0.into(), calls: Semaphore::new(AT_ONCE) });
        let (allowed, mut writers) = (watch::Sender::new(0), JoinSet::new());
        for (i, writer) in clients.iter().cloned().enumerate() {
            let reader = clients[(i + 1) % clients.len()].clone();
            let places = (i as u64..total).step_by(clients.len());
            let (shared, mut allowed) = (shared.clone(), allowed.subscribe());
            writers.spawn(async move {
                let mut count = 0;
                for place in places {
                    let may_write = allowed.wait_for(|allowed| place < *allowed).await.is_ok();
                    if !may_write || !shared.write(&writer, reader.hero, count + 1).await {
                        break;
                    }
                    count += 1;
                }
                (reader, count)
            });
        }
        Self { total, allowed, shared, writers }
    }

    /// Lets the heroes write one of so many parts, and returns when half of it is written.
    pub(crate) async fn begin_part(&self, part: usize, parts: usize) {
        let [from, to] = [part, part + 1].map(|part| self.total * part as u64 / parts as u64);
        self.allowed.send_replace(to);
        until(|| self.shared.written.load(Relaxed) >= from.midpoint(to)).await;
    }

    /// Waits until the letters that were begun are written and shown. The result judges what was shown up to its call.
    pub(crate) async fn finish(self) -> impl Fn() -> Delivery {
        drop(self.allowed);
        let (total, readers) = (self.total, self.writers.join_all().await);
        let judge = move || {
            let mut delivery = Delivery::default();
            readers.iter().for_each(|(reader, written)| delivery.add(*written, &reader.log.lock().letters));
            Delivery { confirmed_unsent: total - delivery.confirmed, ..delivery }
        };
        until(|| judge().confirmed_lost == 0).await;
        judge
    }
}

impl Shared {
    /// Repeats the call until it succeeds. False if it has not in time.
    async fn write(&self, writer: &Client, to: u64, number: u64) -> bool {
        let (_permit, end) = (self.calls.acquire().await, Instant::now() + LIMIT);
        while writer.call("game.Post.write", json!({ "to": to, "number": number })).await.is_err() {
            if Instant::now() > end || writer.log.lock().offline.is_some() {
                return false;
            }
            tokio::time::sleep(LOOK).await;
        }
        self.written.fetch_add(1, Relaxed);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_double_does_not_hide_a_loss() {
        let mut delivery = Delivery::default();
        delivery.add(3, &[1, 3, 3]);
        assert_eq!(
            delivery,
            Delivery { confirmed: 3, confirmed_lost: 1, confirmed_twice: 1, confirmed_unsent: 0 }
        );
    }
}
