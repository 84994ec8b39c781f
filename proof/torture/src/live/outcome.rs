//! How calls and runs end. Pure.

use serde_json::Value;

/// Why a run fails.
#[derive(Debug)]
pub(super) enum Failure {
    /// An answer is wrong.
    Violation(String),
    /// The run shows nothing, as when a call never gets an answer.
    Invalid(String),
    /// Tries without an answer have used up a user's quota. It ends only the round.
    RateLimited(String),
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::Invalid(format!("{error:#}"))
    }
}

pub(super) type Outcome<T = ()> = Result<T, Failure>;
/// A method's result, or its own error.
pub(super) type Answer = Result<Value, String>;

pub(super) fn granted(route: &str, answer: Answer) -> Outcome<Value> {
    answer.map_err(|refusal| Failure::Violation(format!("{route} was refused: {refusal}")))
}

pub(super) fn has_code(answer: &Answer, code: &str) -> bool {
    answer.as_ref().is_err_and(|refusal| refusal.contains(&format!("\"{code}\"")))
}

pub(super) fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Outcome {
    if holds { Ok(()) } else { Err(Failure::Violation(otherwise())) }
}

/// For refusals that come without a code, as those of clients do.
pub(super) fn require_refusal(route: &str, answer: &Answer, words: &str) -> Outcome {
    require(answer.as_ref().is_err_and(|refusal| refusal.contains(words)), || {
        format!("{route} got {answer:?}, not a refusal with {words:?}")
    })
}
