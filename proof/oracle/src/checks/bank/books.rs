//! The bank's records by order and by account.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
};

use crate::{
    bank::{End, Journal, Leg, Order, Posting, Record, View},
    findings::Findings,
    history::Invariant,
    time::Micros,
};

#[derive(Default)]
pub(super) struct Books<'a> {
    pub(super) orders: BTreeMap<u64, Case<'a>>,
    pub(super) journals: BTreeMap<u64, &'a Journal>,
    /// Every account of every order was read, and every posting is of an order's leg.
    pub(super) is_whole: bool,
    /// The accounts at which a message has paused, and when.
    pub(super) pauses: Vec<(u64, Range<Micros>)>,
    /// Of each account, from the empty one on.
    versions: HashMap<u64, Vec<View>>,
}

/// An order with what became of it.
pub(super) struct Case<'a> {
    pub(super) order: &'a Order,
    /// When each began and ended, and how.
    pub(super) calls: Vec<(Micros, Micros, &'a End)>,
    /// For each leg.
    pub(super) postings: Vec<Vec<&'a Posting>>,
}

impl<'a> Books<'a> {
    pub(super) fn read(f: &mut Findings<'a>) -> Self {
        let mut books = Self::default();
        let read = f.run.bank.iter().try_for_each(|(at, record)| books.add(*at, record));
        let mut legs = books.orders.values().flat_map(|case| &case.order.legs);
        let unread = legs.find(|leg| !books.journals.contains_key(&leg.account));
        match read.err().or(unread.map(|leg| format!("account {} was not read back", leg.account))) {
            Some(why) => f.invalid(Invariant::Atomic, why),
            None => books.is_whole = true,
        }
        books
    }

    fn add(&mut self, at: Micros, record: &'a Record) -> Result<(), String> {
        match record {
            Record::Ordered(order) => {
                let case = Case { order, calls: Vec::new(), postings: vec![Vec::new(); order.legs.len()] };
                if !order.is_tree() || self.orders.insert(order.number, case).is_some() {
                    return Err(format!("order {} is no tree, or its number is used twice", order.number));
                }
            }
            Record::Ended(number, began, end) => self.case(*number)?.calls.push((*began, at, end)),
            Record::Journal(journal) => self.add_journal(journal)?,
            Record::Paused(account, pause) => self.pauses.push((*account, at..at + pause)),
            Record::Unread(..) => {}
        }
        Ok(())
    }

    fn add_journal(&mut self, journal: &'a Journal) -> Result<(), String> {
        let (account, mut balance) = (journal.account, 0);
        let mut versions = vec![View { account, ..View::default() }];
        for posting in &journal.postings {
            let case = self.case(posting.order)?;
            let leg = case.order.legs.get(posting.leg).filter(|leg| leg.account == account);
            let amount = leg.and_then(|leg| leg.amount);
            balance +=
                amount.ok_or_else(|| format!("no order has asked account {account} for {posting:?}"))?;
            case.postings[posting.leg].push(posting);
            versions.push(View { account, length: versions.len(), last: posting.order, balance });
        }
        self.versions.insert(account, versions);
        self.journals.insert(account, journal);
        Ok(())
    }

    fn case(&mut self, number: u64) -> Result<&mut Case<'a>, String> {
        self.orders.get_mut(&number).ok_or_else(|| format!("nobody has made order {number}"))
    }

    /// The account after so many postings, as its journal has it.
    pub(super) fn version(&self, account: u64, length: usize) -> Option<&View> {
        self.versions.get(&account)?.get(length)
    }

    pub(super) fn is_stored(&self, view: &View) -> bool {
        self.version(view.account, view.length) == Some(view)
    }

    pub(super) fn leg(&self, posting: &Posting) -> &Leg {
        &self.orders[&posting.order].order.legs[posting.leg]
    }
}

impl Case<'_> {
    /// What its answers have shown.
    pub(super) fn views(&self) -> impl Iterator<Item = &View> {
        self.calls
            .iter()
            .flat_map(|(_, _, end)| if let End::Answered(views) = end { &views[..] } else { &[] })
    }

    /// Reports a violation, with the order's calls and legs as its timeline.
    pub(super) fn breaks(&self, f: &mut Findings<'_>, invariant: Invariant, what: impl Into<String>) {
        let calls = self.calls.iter().map(|(began, ended, end)| format!("call {began}..{ended} us: {end:?}"));
        let legs =
            self.order.legs.iter().zip(&self.postings).map(|(leg, stored)| format!("{leg:?}: {stored:?}"));
        f.violated_with(invariant, &format!("order {}", self.order.number), what, calls.chain(legs));
    }
}
