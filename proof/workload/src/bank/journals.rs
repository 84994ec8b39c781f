//! Reads the accounts at the end. Nobody calls during the recovery time before that, so messages must arrive by themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use millet::{Key, client::Client};
use millet_oracle::bank::{Journal, Order, Record, Via};
use tokio::time::{Instant, sleep};

use super::{
    Bank,
    book::PAGE,
    callers::{AGAIN, DEADLINE},
    orders::DELAY_MS,
};

/// Accounts that are read at a time.
const WIDTH: usize = 32;
/// A client may still hold a connection to a process that has ended.
const TRIES: u64 = 3;
/// So long a timed send may wait for a wake that a wrong wall clock has planned.
const TIMED: Duration = Duration::from_secs(70);

type Journals = BTreeMap<u64, Journal>;

impl Bank {
    /// Waits for the recovery time, and records every account that the orders name.
    ///
    /// Cancel safety: dropping it ends the reading, and records nothing.
    pub async fn read_back(&self, orders: &[Order]) {
        sleep(self.recovery.max(DEADLINE) + Duration::from_millis(DELAY_MS)).await;
        let mut wanted: BTreeSet<_> =
            orders.iter().flat_map(|order| &order.legs).map(|leg| leg.account).collect();
        let (mut journals, until) = (Journals::new(), Instant::now() + TIMED);
        while !wanted.is_empty() && Instant::now() < until {
            let mut read = stream::iter(wanted).map(|account| self.read(account)).buffered(WIDTH);
            while let Some((account, journal)) = read.next().await {
                match journal {
                    Ok(journal) => drop(journals.insert(account, journal)),
                    // The run has failed. A cluster that is down would take hours to say so for every account.
                    Err(why) => return self.record(Record::Unread(account, why)),
                }
            }
            wanted = waiting_for_time(orders, &journals);
            sleep(AGAIN).await;
        }
        let zero = (self.time.0)().saturating_sub(self.recorder.now());
        for mut journal in journals.into_values() {
            journal.postings.iter_mut().for_each(|posting| posting.at = posting.at.saturating_sub(zero));
            self.record(Record::Journal(journal));
        }
    }

    async fn read(&self, account: u64) -> (u64, Result<Journal, String>) {
        let mut journal = read_pages(self.way(account), account).await;
        for count in 1..TRIES {
            if journal.is_err() {
                sleep(AGAIN).await;
                journal = read_pages(self.way(account + count), account).await;
            }
        }
        (account, journal)
    }
}

async fn read_pages(way: &Client, account: u64) -> Result<Journal, String> {
    let mut postings = Vec::new();
    loop {
        let (key, from) = (Key::Int(account), postings.len() as u64);
        let page = with_type!(account, m, => way.call::<m::Page>(key, m::PageArgs { from }, DEADLINE).await);
        let page = page.map_err(|error| error.to_string())?;
        postings.extend_from_slice(&page.postings);
        if page.postings.len() < PAGE {
            return Ok(Journal { postings, ..page });
        }
    }
}

/// The accounts that lack a timed send. Its turn changes no other account, so they can be read again alone.
fn waiting_for_time(orders: &[Order], journals: &Journals) -> BTreeSet<u64> {
    let postings = journals.values().flat_map(|journal| &journal.postings);
    let stored: BTreeSet<_> = postings.map(|posting| (posting.order, posting.leg)).collect();
    let mut accounts = BTreeSet::new();
    for order in orders {
        for (index, leg) in order.legs.iter().enumerate() {
            let is_stored = |leg| stored.contains(&(order.number, leg));
            if matches!(leg.via, Via::SendAt(_)) && is_stored(leg.parent) && !is_stored(index) {
                accounts.insert(leg.account);
            }
        }
    }
    accounts
}
