//! A certificate's validity period, and when its renewal is overdue.

use std::time::Duration;

use super::DAY;

/// Certificates that last months are renewed weeks ahead. With less time left, the renewal was missed.
const SOON: Duration = Duration::from_secs(14 * DAY);

/// Short-lived certificates are usually renewed with a third of their life left, so a quarter means overdue.
const LIFETIME_DIVISOR: u32 = 4;

/// A certificate's validity period, as times since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Validity {
    /// The start of the period.
    pub from: Duration,
    /// The earliest expiry of the certificate and its signers.
    pub until: Duration,
    /// Whether the CA expires first.
    pub is_authority: bool,
}

impl Validity {
    /// Caps the period at the CA's expiry.
    pub(super) fn within(self, authority: Option<Duration>) -> Self {
        match authority {
            Some(until) if until < self.until => Self { until, is_authority: true, ..self },
            _ => self,
        }
    }

    pub(super) fn left(self, now: Duration) -> Duration {
        self.until.saturating_sub(now)
    }

    /// Whether renewal is overdue.
    pub(super) fn is_ending(self, now: Duration) -> bool {
        self.left(now) < SOON.min(self.until.saturating_sub(self.from) / LIFETIME_DIVISOR)
    }
}
