//! The views of `realm players` (C7). Each value must add up and never go back, and the last must be current.

use std::sync::Arc;

use anyhow::{Result, anyhow};
use millet::edge::bot::Failure;
use parking_lot::Mutex;
use serde_json::Value;

use super::{
    all,
    check::Stamp,
    client::stamp,
    tables::{Acknowledged, Tables},
    until,
};

/// So many heroes watch their table and their avatar.
const WATCHERS: u64 = 40;

/// What one client was shown of one view.
#[derive(Default)]
struct Seen {
    last: Option<Stamp>,
    checked: usize,
    wrong: usize,
}

impl Seen {
    fn add(&mut self, shown: Result<Value, Failure>) {
        // A slow failover may leave a view without a value for a while.
        if shown.as_ref().is_err_and(|failure| failure.error == "view_failed") {
            return;
        }
        let tally = shown.unwrap_or_default();
        let counts = tally["counts"].as_array().into_iter().flatten();
        let sum: Option<u64> = counts.map(|count| count.as_str()?.parse::<u64>().ok()).sum();
        let now = stamp(&tally["stamp"]).filter(|stamp| Some(stamp[2]) == sum);
        self.checked += 1;
        self.wrong += usize::from(now.is_none() || now < self.last);
        self.last = self.last.max(now);
    }
}

/// All watches, each with the stamps that its grain has answered with.
pub struct Views(Vec<(Arc<Mutex<Seen>>, Acknowledged)>);

impl Views {
    pub(crate) async fn watch(tables: &Tables) -> Result<Self> {
        let watches = tables.parts.iter().filter(|part| part.client.hero < WATCHERS).map(|part| {
            let (bot, view, acknowledged) =
                (part.client.bot.clone(), part.view.clone(), part.acknowledged.clone());
            async move {
                let seen = Arc::<Mutex<Seen>>::default();
                let its = seen.clone();
                let watched = bot.watch(&view, move |shown| its.lock().add(shown)).await;
                watched
                    .map(|_| (seen, acknowledged))
                    .map_err(|failure| anyhow!("watching {view}: {failure:?}"))
            }
        });
        all(watches).await.map(Self)
    }

    /// After the last call: the values that were checked, and the wrong ones together with the views that stay stale.
    pub(crate) async fn finish(self) -> (usize, usize) {
        let stale = || {
            self.0.iter().filter(|(seen, stamps)| seen.lock().last.as_ref() < stamps.lock().last()).count()
        };
        until(|| stale() == 0).await;
        let sum = |of: fn(&Seen) -> usize| self.0.iter().map(|(seen, _)| of(&seen.lock())).sum::<usize>();
        (sum(|seen| seen.checked), sum(|seen| seen.wrong) + stale())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_goes_back_or_does_not_add_up_is_wrong() {
        let mut seen = Seen::default();
        for (grant, number, count, wrong) in
            [("1", "2", "2", 0), ("2", "0", "0", 0), ("1", "3", "3", 1), ("2", "2", "1", 2)]
        {
            let stamp = serde_json::json!({ "grant": grant, "activation": "1", "number": number });
            seen.add(Ok(serde_json::json!({ "stamp": stamp, "counts": [count] })));
            assert_eq!(seen.wrong, wrong);
        }
    }
}
