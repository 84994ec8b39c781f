//! Finds what a restore of a set of grains would undo on one side only (H5). Pure.
//!
//! A transaction is whole if each grain that it has changed undoes an entry with its id. That also reveals one that 0.1.2
//! has stored with two times. A message is never whole: a restore neither takes it back nor sends it again. But a job
//! gives nothing away with its message. It only remembers the call, as a receipt does.

use std::collections::BTreeSet;

use millet_proto::admin::{HistoryEntry, RestoreGrainResponse};

/// An entry names at most so many partners.
const NAMED_PARTNERS: usize = 32;

/// The restore of one grain.
pub(super) struct Plan {
    /// As `TYPE/KEY`.
    pub(super) grain: String,
    /// The answer of its dry run.
    pub(super) dry_run: RestoreGrainResponse,
    /// The changes that it undoes. `None` for a grain that is restored alone.
    pub(super) undone: Option<Vec<HistoryEntry>>,
}

/// The first transaction, send or reminder of which one side would stay.
pub(super) fn other_side(plans: &[Plan]) -> Option<String> {
    let set = BTreeSet::from_iter(plans.iter().filter(|plan| plan.undone.is_some()).map(|plan| &plan.grain));
    let undone = BTreeSet::from_iter(
        plans.iter().flat_map(|plan| plan.changes().map(|change| (&plan.grain, &change.transaction))),
    );
    let of_change = |change: &HistoryEntry| {
        let senders = change.causes.iter().map(|cause| &cause.sender).filter(|sender| !sender.is_empty());
        let stays = |partner: &&String| {
            // The entry of a restore has partners and no transaction. They only have to be in the set.
            !change.transaction.is_empty()
                && !partner.starts_with("millet.")
                && !undone.contains(&(*partner, &change.transaction))
        };
        let message = senders.chain(&change.receivers).find(|other| !is_job(other));
        let message = message.map(|other| format!("a message with {other}"));
        message.or_else(|| match change.partners.iter().find(stays) {
            Some(partner) => Some(format!("a transaction that stays in {partner}")),
            None => (change.partners.len() >= NAMED_PARTNERS)
                .then(|| "a transaction with too many grains to name them all".to_owned()),
        })
    };
    plans.iter().find_map(|plan| {
        let grain = &plan.grain;
        match plan.dry_run.others.iter().find(|other| !set.contains(other) && !is_job(other)) {
            Some(other) => Some(format!("{grain} shares a change with {other}")),
            None => plan.changes().find_map(|change| {
                Some(format!("change {} of {grain} shares {}", change.number, of_change(change)?))
            }),
        }
    })
}

/// The first change whose stored answer, or whose part in a state that never goes back, would stay.
pub(super) fn receipt(plans: &[Plan]) -> Option<String> {
    plans.iter().find_map(|plan| {
        if let Some(job) = plan.dry_run.others.iter().find(|other| is_job(other)) {
            return Some(format!("{job} still counts its call of {} as made", plan.grain));
        }
        // Such a state may be all that a transaction has changed in this grain, as in a ledger.
        let is_kept = |change: &&HistoryEntry| {
            !change.partners.is_empty() && change.states.iter().any(|state| plan.dry_run.kept.contains(state))
        };
        let own = plan.dry_run.with_receipts.first().copied();
        let number = own.or_else(|| Some(plan.changes().find(is_kept)?.number))?;
        Some(format!("the receipt of change {number} of {} stays", plan.grain))
    })
}

fn is_job(grain: &str) -> bool {
    grain.starts_with("millet.Job/")
}

impl Plan {
    fn changes(&self) -> impl Iterator<Item = &HistoryEntry> {
        self.undone.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A grain whose changes are these transactions with one partner.
    fn plan(grain: &str, partner: &str, transactions: &[&str]) -> Plan {
        let change = |id: &&str| HistoryEntry {
            transaction: (*id).into(),
            partners: vec![partner.into()],
            states: vec!["gold".into()],
            ..Default::default()
        };
        let dry_run = RestoreGrainResponse { others: vec![partner.into()], ..Default::default() };
        Plan { grain: grain.into(), dry_run, undone: Some(transactions.iter().map(change).collect()) }
    }

    #[test]
    fn a_transaction_that_has_two_times_is_not_whole() {
        assert_eq!(other_side(&[plan("a/1", "a/2", &["y", "x"]), plan("a/2", "a/1", &["y", "x"])]), None);
        let cut = other_side(&[plan("a/1", "a/2", &["y", "x"]), plan("a/2", "a/1", &["y"])]);
        assert!(cut.unwrap().contains("stays in a/2"));
    }

    #[test]
    fn the_call_of_a_job_is_a_receipt_and_no_other_side() {
        let mut plans = [plan("a/1", "millet.Job/gift", &[""])];
        let cause =
            millet_proto::admin::ChangeCause { sender: "millet.Job/gift".into(), ..Default::default() };
        plans[0].undone = Some(vec![HistoryEntry { causes: vec![cause], ..Default::default() }]);
        assert_eq!(other_side(&plans), None);
        assert!(receipt(&plans).unwrap().contains("millet.Job/gift"));
    }

    #[test]
    fn a_ledger_in_the_set_is_a_receipt() {
        let mut plans = [plan("a/1", "a/2", &["x"]), plan("a/2", "a/1", &["x"])];
        assert_eq!(receipt(&plans), None);
        plans[1].dry_run.kept.push("gold".into());
        assert!(receipt(&plans).unwrap().contains("a/2"));
    }
}
