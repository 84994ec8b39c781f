//! What each task of a run does. The nodes and the driver derive it from the seed.

use millet_workload::Dice;
use serde::{Deserialize, Serialize};

/// Of each task.
pub(super) const STEPS: u8 = 5;
/// The steps before a task's sleep or wait.
pub(super) const BEFORE_THE_WAIT: u8 = 3;
/// This account refuses every payment.
pub(super) const CLOSED: u64 = u64::MAX;

/// One task.
#[derive(Clone, Copy, Serialize, Deserialize, Debug)]
pub struct Plan {
    pub seed: u64,
    pub accounts: u64,
    pub number: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// It sleeps between two steps.
    Sleeps,
    /// It waits for a signal there.
    IsSignalled,
    /// It sleeps, and its last payment is refused.
    Fails,
    /// It is cancelled during one of its first steps, or while it waits for a signal that never comes.
    IsCancelled,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub enum Outcome {
    Done,
    Failed,
    Cancelled,
}

#[derive(Clone, Copy)]
pub(super) struct Payment {
    pub from: u64,
    pub to: u64,
    pub amount: i64,
}

impl Payment {
    pub fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

impl Plan {
    pub(super) fn kind(self) -> Kind {
        match self.number % 10 {
            1 => Kind::IsSignalled,
            2 | 7 => Kind::Fails,
            3 => Kind::IsCancelled,
            _ => Kind::Sleeps,
        }
    }

    pub(super) fn outcome(self) -> Outcome {
        match self.kind() {
            Kind::Sleeps | Kind::IsSignalled => Outcome::Done,
            Kind::Fails => Outcome::Failed,
            Kind::IsCancelled => Outcome::Cancelled,
        }
    }

    /// Amounts are large and random, so that two mistakes do not cancel out.
    pub(super) fn payment(self, step: u8) -> Payment {
        let mut dice = Dice::new(self.seed, self.number * u64::from(STEPS) + u64::from(step));
        let from = dice.below(self.accounts);
        let to = (from + 1 + dice.below(self.accounts - 1)) % self.accounts;
        let is_refused = self.kind() == Kind::Fails && step == STEPS - 1;
        Payment {
            from,
            to: if is_refused { CLOSED } else { to },
            amount: 1 + dice.below(1 << 30).cast_signed(),
        }
    }
}

/// The place of a step's compensation. A task passes its places in rising order, and those of its steps come first.
pub(super) fn undo_of(step: u8) -> u8 {
    2 * STEPS - 1 - step
}
