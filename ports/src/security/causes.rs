//! Logs why a signed token was refused. Its sender gets less detail, and the token itself is never logged.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// Each cause is logged at most once in this interval, so that guessed tokens do not hide a key change.
const QUIET_SECONDS: u64 = 10;
/// The most characters of a token's `alg` and `kid` that are logged.
const SHOWN: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Cause {
    Prefixed,
    Blanks,
    Malformed,
    Critical,
    UnknownKey,
    Algorithm,
    Signature,
    Claims,
    Early,
    Future,
    Issuer,
    Audience,
}

impl Cause {
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Prefixed => "it begins with \"Bearer \"; send the token alone",
            Self::Blanks => "it has a blank or a line end around it; trim it",
            Self::Malformed => "it is no signed JSON web token; the issuer may have handed out an opaque one",
            Self::Critical => "its header has crit, and no extension is supported",
            Self::UnknownKey => "no key has its kid; the issuer may have changed its keys",
            Self::Algorithm => "no key signs with its alg",
            Self::Signature => "its signature is not that of the key",
            Self::Claims => "it needs exp; exp, nbf and iat must be numbers, and the other claims text",
            Self::Early => "its nbf is more than 30 s ahead; check the clocks",
            Self::Future => {
                "its iat is more than 30 s ahead; write seconds, not milliseconds, and check the clocks"
            }
            Self::Issuer => "its iss is not security.client_jwt_issuer",
            Self::Audience => "it is for another audience",
        }
    }
}

/// The loggable details of a refused token.
#[derive(Debug)]
pub(super) struct Refused {
    pub(super) cause: Cause,
    pub(super) alg: String,
    pub(super) kid: String,
}

impl Refused {
    pub(super) fn new(cause: Cause, alg: &str, kid: Option<&str>) -> Self {
        let [alg, kid] = [alg, kid.unwrap_or_default()].map(|text| text.chars().take(SHOWN).collect());
        Self { cause, alg, kid }
    }
}

/// Rate-limits the log lines of each cause.
#[derive(Default)]
pub(super) struct Causes(Mutex<BTreeMap<Cause, Tally>>);

#[derive(Default)]
struct Tally {
    logged_second: Option<u64>,
    unlogged_tokens: u64,
}

impl Causes {
    /// Logs the refusal unless its cause was logged just now. `whose` is `client` or `caller`.
    pub(super) fn note(&self, whose: &str, Refused { cause, alg, kid }: &Refused, second: u64) {
        if let Some(tokens) = self.count(*cause, second) {
            tracing::warn!(?alg, ?kid, tokens, "a {whose}'s token is refused: {}", cause.text());
        }
    }

    /// How many tokens the next line stands for, if one is due.
    fn count(&self, cause: Cause, second: u64) -> Option<u64> {
        let mut all = self.0.lock();
        let Tally { logged_second, unlogged_tokens } = all.entry(cause).or_default();
        *unlogged_tokens += 1;
        logged_second.is_none_or(|last| last.abs_diff(second) >= QUIET_SECONDS).then(|| {
            *logged_second = Some(second);
            std::mem::take(unlogged_tokens)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_logged_at_its_own_bounded_rate() {
        let causes = Causes::default();
        let guesses = [0, 0, 9, 10].map(|second| causes.count(Cause::Signature, second));
        assert_eq!(guesses, [Some(1), None, None, Some(3)]);
        assert_eq!(causes.count(Cause::UnknownKey, 10), Some(1));
    }
}
