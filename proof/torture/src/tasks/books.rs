//! The driver's books: what the witness has seen, and what follows from it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    plan::{Outcome, Plan, STEPS},
    witness::Report,
};

/// The last line of a run. proof/README.md explains it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Debug)]
pub(super) struct Figures {
    pub started: u64,
    pub ended: u64,
    pub ended_twice: u64,
    pub repeated_in_deploy: u64,
    pub stored_steps_rerun: u64,
    pub wrong_balances: u64,
    pub wrong_outcomes: u64,
    pub attempts: u64,
    pub compensations: u64,
    pub steps_met_by_deploy: u64,
    pub member_kills: u64,
    pub worker_kills: u64,
    pub worker_kills_that_hit: u64,
    pub steps_killed: u64,
}

/// What a run can find.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
#[value(rename_all = "snake_case")]
pub(super) enum Check {
    Ended,
    EndedTwice,
    RepeatedInDeploy,
    StoredStepsRerun,
    WrongBalances,
    WrongOutcomes,
}

impl Figures {
    pub fn broken(&self) -> Vec<Check> {
        let all = [
            (Check::Ended, self.started.abs_diff(self.ended)),
            (Check::EndedTwice, self.ended_twice),
            (Check::RepeatedInDeploy, self.repeated_in_deploy),
            (Check::StoredStepsRerun, self.stored_steps_rerun),
            (Check::WrongBalances, self.wrong_balances),
            (Check::WrongOutcomes, self.wrong_outcomes),
        ];
        all.into_iter().filter(|(_, count)| *count > 0).map(|(check, _)| check).collect()
    }

    /// A kill is aimed at a step, but on a busy machine that may end first.
    pub fn shows_work(&self) -> bool {
        self.compensations > 0
            && self.steps_met_by_deploy > 0
            && 2 * self.worker_kills_that_hit >= self.worker_kills
    }
}

#[derive(Default)]
struct Seen {
    /// Those at which an attempt has begun.
    places: BTreeSet<u8>,
    /// By the turn that got it.
    outcomes: BTreeMap<u64, Outcome>,
}

#[derive(Default)]
pub(super) struct Books {
    pub figures: Figures,
    tasks: BTreeMap<u64, Seen>,
    /// The node, task and place of each attempt that is under way.
    under_way: BTreeSet<(String, u64, u8)>,
}

impl Books {
    pub fn record(&mut self, report: Report) {
        let figures = &mut self.figures;
        match report {
            Report::Began { task, place, node } => {
                let seen = self.tasks.entry(task).or_default();
                // A task goes on only after a result is stored.
                let is_stored = seen.places.last() > Some(&place) || !seen.outcomes.is_empty();
                let is_repeat = !seen.places.insert(place);
                figures.attempts += 1;
                figures.compensations += u64::from(place >= STEPS && !is_repeat);
                figures.stored_steps_rerun += u64::from(is_stored);
                figures.repeated_in_deploy +=
                    u64::from(is_repeat && figures.worker_kills + figures.member_kills == 0);
                self.under_way.insert((node, task, place));
            }
            Report::Left { task, place, node } => drop(self.under_way.remove(&(node, task, place))),
            Report::Ended { task, outcome, turn } => {
                let outcomes = &mut self.tasks.entry(task).or_default().outcomes;
                if outcomes.insert(turn, outcome).is_none() {
                    figures.ended += u64::from(outcomes.len() == 1);
                    figures.ended_twice += u64::from(outcomes.len() == 2);
                }
            }
        }
    }

    pub fn has_reached(&self, task: u64, place: u8) -> bool {
        self.tasks.get(&task).is_some_and(|seen| seen.places.last() >= Some(&place))
    }

    pub fn has_ended(&self, task: u64) -> bool {
        self.tasks.get(&task).is_some_and(|seen| !seen.outcomes.is_empty())
    }

    /// The places of the attempts that are under way on this node.
    pub fn under_way_on(&self, node: &str) -> impl Iterator<Item = u8> {
        self.under_way.iter().filter(move |(own, ..)| own == node).map(|(.., place)| *place)
    }

    /// Counts the attempts that a killed worker has taken with it. All its reports must be recorded.
    pub fn bury(&mut self, node: &str) {
        let lost = self.under_way.extract_if(.., |(own, ..)| own == node).count() as u64;
        self.figures.steps_killed += lost;
        self.figures.worker_kills_that_hit += u64::from(lost > 0);
    }

    /// `balances` are those that the accounts have at the end. Only a task that is to succeed may leave money moved.
    pub fn judge(&self, plans: impl Iterator<Item = Plan>, balances: &[i64]) -> Figures {
        let (mut figures, mut expected) = (self.figures, vec![0; balances.len()]);
        for plan in plans {
            let mut outcomes =
                self.tasks.get(&plan.number).into_iter().flat_map(|seen| seen.outcomes.values());
            figures.wrong_outcomes += u64::from(outcomes.any(|outcome| *outcome != plan.outcome()));
            for payment in (0..STEPS).filter(|_| plan.outcome() == Outcome::Done).map(|n| plan.payment(n)) {
                expected[payment.from as usize] -= payment.amount;
                expected[payment.to as usize] += payment.amount;
            }
        }
        figures.wrong_balances = expected.iter().zip(balances).filter(|(a, b)| a != b).count() as u64;
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It fails, so it must leave no money moved.
    const PLAN: Plan = Plan { seed: 1, accounts: 2, number: 2 };

    fn began(place: u8) -> Report {
        Report::Began { task: PLAN.number, place, node: "w1".into() }
    }

    fn ended(turn: u64, outcome: Outcome) -> Report {
        Report::Ended { task: PLAN.number, outcome, turn }
    }

    fn broken(worker_kills: u64, reports: &[Report], balances: [i64; 2]) -> Vec<Check> {
        let figures = Figures { started: 1, worker_kills, ..Figures::default() };
        let mut books = Books { figures, ..Books::default() };
        reports.iter().for_each(|report| books.record(report.clone()));
        books.judge([PLAN].into_iter(), &balances).broken()
    }

    #[test]
    fn each_check_finds_its_own_fault_and_no_other() {
        let end = |turn| ended(turn, Outcome::Failed);
        assert_eq!(broken(1, &[began(0), began(0), began(1), end(1), end(1)], [0, 0]), []);
        assert_eq!(broken(1, &[began(0)], [0, 0]), [Check::Ended]);
        assert_eq!(broken(1, &[end(1), end(2)], [0, 0]), [Check::EndedTwice]);
        assert_eq!(broken(0, &[began(0), began(0), end(1)], [0, 0]), [Check::RepeatedInDeploy]);
        assert_eq!(broken(1, &[began(0), began(1), began(0), end(1)], [0, 0]), [Check::StoredStepsRerun]);
        assert_eq!(broken(1, &[began(0), end(1), began(0)], [0, 0]), [Check::StoredStepsRerun]);
        assert_eq!(broken(1, &[end(1)], [-5, 5]), [Check::WrongBalances]);
        assert_eq!(broken(1, &[ended(1, Outcome::Done)], [0, 0]), [Check::WrongOutcomes]);
    }
}
