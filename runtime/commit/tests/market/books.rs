//! Compares what the clients have heard with the journals that the stalls have in the end.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    orders::{Method, Order, sum},
    stall::{FOLLOW_UP, Seen, Statement, Step, Till},
};

#[derive(Debug)]
pub enum Outcome {
    Done(Vec<Seen>),
    Refused(Vec<Seen>),
    NotRun,
    Unknown,
}

/// An order with all its tries. Times count the starts and ends of orders.
#[derive(Debug)]
pub struct Record {
    pub order: Order,
    pub began: u64,
    pub ended: u64,
    pub outcome: Outcome,
}

pub struct Books {
    pub records: BTreeMap<u64, Record>,
    /// By key.
    pub stalls: Vec<Statement>,
    pub peeked: Vec<Seen>,
}

impl Books {
    pub fn check(&self, may_lose_visits: bool) {
        self.check_journals();
        self.check_effects(may_lose_visits);
        self.check_sends();
        assert_eq!(self.stalls.iter().map(|stall| stall.seen.till.coins).sum::<i64>(), 0, "the sum of coins");
        self.check_serial_order();
        assert_eq!(
            self.peeked.iter().find(|seen| !self.was_stored(seen)),
            None,
            "a plain turn saw a lost change"
        );
    }

    fn was_stored(&self, seen: &Seen) -> bool {
        let stall = &self.stalls[seen.key as usize];
        let next = stall.lines.get(seen.till.line_count as usize);
        seen.is_whole && seen.till == next.map_or(stall.seen.till, |line| line.before)
    }

    fn check_journals(&self) {
        for Statement { seen, lines, .. } in &self.stalls {
            let last = lines.iter().fold(Till::default(), |till, line| {
                assert_eq!(line.before, till, "a line of stall {} stands on a lost one", seen.key);
                line.after
            });
            assert!(seen.is_whole && seen.till == last, "tables and state differ: {seen:?}");
        }
    }

    /// Each order has all its effects or none, as its caller has heard.
    fn check_effects(&self, may_lose_visits: bool) {
        let ids = Vec::from_iter(self.stalls.iter().flat_map(|stall| &stall.lines).map(|line| line.id));
        let visits = Vec::from_iter(self.stalls.iter().flat_map(|stall| stall.visits.clone()));
        let count = |ids: &[u64], id: u64| ids.iter().filter(|other| **other == id).count();
        for record @ Record { order, outcome, .. } in self.records.values() {
            let found = [count(&ids, order.id), count(&ids, order.id + FOLLOW_UP), count(&visits, order.id)];
            let all = [
                sum(&order.steps, |step| matches!(step, Step::Book(_) | Step::Post(..)).into()),
                sum(&order.steps, |step| match step {
                    Step::Post(_, steps) => 1 + steps.len(),
                    step => matches!(step, Step::Timer).into(),
                }),
                sum(&order.steps, |step| matches!(step, Step::Visit).into()),
            ];
            let may_be_lost = match (&order.method, &order.steps[..]) {
                (Method::Plain, [Step::Visit]) => may_lose_visits,
                (_, steps) => matches!(steps, [Step::Timer]),
            };
            let fits = match outcome {
                Outcome::Done(_) if !may_be_lost => found == all,
                Outcome::Done(_) | Outcome::Unknown => found == all || found == [0; 3],
                Outcome::Refused(_) | Outcome::NotRun => found == [0; 3],
            };
            assert!(fits, "lines, follow-ups and visits are {found:?} of {all:?}: {record:?}");
        }
    }

    fn check_sends(&self) {
        let [mut sent, mut received] = [const { BTreeMap::<(u64, u64), Vec<u64>>::new() }; 2];
        for Statement { seen, lines, .. } in &self.stalls {
            for line in lines {
                if let Some(to) = line.to {
                    sent.entry((seen.key, to)).or_default().push(line.before.line_count);
                }
                if let Some((from, number)) = line.from {
                    received.entry((from, seen.key)).or_default().push(number);
                }
            }
        }
        assert_eq!(sent, received, "each send arrives once and in order");
    }

    /// Strict serializability: one order of all turns fits the journals, all answers, and real time.
    fn check_serial_order(&self) {
        let mut waiting = self.predecessors();
        while !waiting.is_empty() {
            let records = waiting.keys().flat_map(|id| self.records.get(id));
            let answered = records.filter(|record| !matches!(record.outcome, Outcome::Unknown));
            let first = answered.min_by_key(|record| record.ended);
            let ready = waiting.iter().filter(|(id, earlier)| {
                earlier.iter().all(|other| other == *id || !waiting.contains_key(other))
                    && first.is_none_or(|first| self.records[&(*id % FOLLOW_UP)].began < first.ended)
            });
            let ready = Vec::from_iter(ready.map(|(id, _)| *id));
            assert!(!ready.is_empty(), "no serial order reaches {first:?}");
            for id in ready {
                waiting.remove(&id);
            }
        }
    }

    /// For each id, those that come before it in a stall.
    fn predecessors(&self) -> BTreeMap<u64, Vec<u64>> {
        let mut earlier = BTreeMap::<u64, Vec<u64>>::new();
        for stall in &self.stalls {
            let mut previous = None;
            for line in &stall.lines {
                earlier.entry(line.id).or_default().extend(previous.replace(line.id));
            }
        }
        for (id, record) in &self.records {
            let (Outcome::Done(seen) | Outcome::Refused(seen)) = &record.outcome else { continue };
            // A plain turn's own stall is not in the transaction that it calls.
            let apart = usize::from(record.order.method == Method::Plain && seen.len() > 1);
            // After its first call of a stall, a refused order may see its own changes.
            let (mut keys, is_done) = (BTreeSet::new(), matches!(record.outcome, Outcome::Done(_)));
            for seen in seen[apart..].iter().filter(|seen| keys.insert(seen.key) || is_done) {
                let (lines, count) = (&self.stalls[seen.key as usize].lines, seen.till.line_count as usize);
                let last = count.checked_sub(1).and_then(|at| lines.get(at));
                assert!(self.was_stored(seen), "never stored: {seen:?} of {record:?}");
                earlier.entry(*id).or_default().extend(last.map(|line| line.id));
                if let Some(next) = lines.get(count) {
                    earlier.entry(next.id).or_default().push(*id);
                }
            }
        }
        earlier
    }
}
