//! Counts calls by how they have ended, for metrics. Calls to Millet's own grains are counted apart from the program's.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::{CallError, ErrorKind, Outcome};

/// The labels of the outcomes, in the order of their counters.
const OUTCOMES: [&str; 7] = ["ok", "refused", "unavailable", "overloaded", "deadline", "unknown", "failed"];
/// Whose grain was called.
const OWNERS: [&str; 2] = ["program", "millet"];

/// The counters of one place. The alignment keeps those of two threads out of one cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct CallOutcomes([[AtomicU64; OUTCOMES.len()]; OWNERS.len()]);

impl CallOutcomes {
    /// Counts a call to a grain of the type `ty`.
    pub fn note(&self, ty: &str, outcome: &Outcome) {
        match outcome {
            Ok(_) => self.add(ty, 0),
            Err(CallError::App(_)) => self.add(ty, 1),
            Err(CallError::Platform(error)) => self.note_failure(ty, error.kind()),
        }
    }

    /// Counts a call that the platform has failed.
    pub fn note_failure(&self, ty: &str, kind: &ErrorKind) {
        let outcome = match kind {
            ErrorKind::Unavailable { .. } | ErrorKind::Fenced | ErrorKind::Moved { .. } => 2,
            ErrorKind::Overloaded { .. } => 3,
            ErrorKind::DeadlineExceeded { .. } => 4,
            ErrorKind::Unknown { .. } => 5,
            _ => 6,
        };
        self.add(ty, outcome);
    }

    fn add(&self, ty: &str, outcome: usize) {
        self.0[usize::from(ty.starts_with("millet."))][outcome].fetch_add(1, Relaxed);
    }

    /// The owner, the outcome and the sum of each counter of `all`.
    pub fn sums(all: &[Self]) -> Vec<(&'static str, &'static str, u64)> {
        let sum =
            |owner: usize, outcome: usize| all.iter().map(|one| one.0[owner][outcome].load(Relaxed)).sum();
        let row =
            |owner: usize| (0..OUTCOMES.len()).map(move |n| (OWNERS[owner], OUTCOMES[n], sum(owner, n)));
        (0..OWNERS.len()).flat_map(row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_summed_by_owner_and_outcome() {
        let all = [CallOutcomes::default(), CallOutcomes::default()];
        all.iter().for_each(|one| one.note("game.Hero", &Ok(Default::default())));
        all[0].note_failure("game.Hero", &ErrorKind::Unknown { why: String::new() });
        all[1].note_failure("millet.User", &ErrorKind::Fenced);
        let counted = Vec::from_iter(CallOutcomes::sums(&all).into_iter().filter(|(.., count)| *count > 0));
        assert_eq!(counted, [("program", "ok", 2), ("program", "unknown", 1), ("millet", "unavailable", 1)]);
    }
}
