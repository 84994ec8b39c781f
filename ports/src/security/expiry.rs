//! Warns before a certificate expires: in the log, in the metrics and in the cluster's status.

use std::{sync::Arc, time::Duration};

use millet_core::Clock;

use super::{DAY, Days, port_certificate::PortCertificate, validity::Validity};

const WARNING_INTERVAL: Duration = Duration::from_secs(DAY);

/// The expiry of the current certificate.
#[derive(Clone)]
pub struct Expiry {
    shown: PortCertificate,
    clock: Arc<dyn Clock>,
}

impl Expiry {
    pub(super) fn new(shown: PortCertificate, clock: Arc<dyn Clock>) -> Self {
        Self { shown, clock }
    }

    /// The remaining validity; zero once the certificate has expired.
    pub fn left(&self) -> Duration {
        self.shown.validity().left(self.now())
    }

    /// The remaining validity, if renewal is overdue.
    pub fn ending(&self) -> Option<Duration> {
        let (validity, now) = (self.shown.validity(), self.now());
        validity.is_ending(now).then(|| validity.left(now))
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.clock.wall_ms())
    }

    /// Logs a warning if one is due.
    pub(super) fn warn(&self, warnings: &mut Warnings) {
        let validity = self.shown.validity();
        let (whose, key) = match self.shown {
            PortCertificate::Node(_) => ("this node's", "cert_file"),
            PortCertificate::Public(_) => ("the client port's", "client_cert_file"),
        };
        match warnings.due(validity, self.now()) {
            Some(Duration::ZERO) if validity.is_authority => tracing::error!(
                "the authority that signed this node's certificate has expired: callers and tools refuse the node, \
                 though other nodes take it; put others in the place of both (security.ca_file, cert_file)"
            ),
            Some(left) if validity.is_authority => tracing::warn!(
                "the authority that signed this node's certificate expires in {}: callers and tools refuse the node \
                 then; put others in the place of both (security.ca_file, cert_file)",
                Days(left)
            ),
            Some(Duration::ZERO) => tracing::error!(
                "{whose} certificate has expired: whoever connects from now on refuses it; put another in its \
                 place (security.{key})"
            ),
            Some(left) => tracing::warn!(
                "{whose} certificate expires in {}; put another in its place (security.{key})",
                Days(left)
            ),
            None => {}
        }
    }
}

/// Which certificate was last warned of, and when.
#[derive(Default)]
pub(super) struct Warnings(Option<(Validity, Duration)>);

impl Warnings {
    /// The remaining validity, if a warning is due: once a day per certificate, and once more at expiry.
    fn due(&mut self, of: Validity, now: Duration) -> Option<Duration> {
        if !of.is_ending(now) {
            return None;
        }
        let is_said = self.0.is_some_and(|(known, at)| {
            let is_news = of.left(now).is_zero() && !of.left(at).is_zero();
            known == of && now.saturating_sub(at) < WARNING_INTERVAL && !is_news
        });
        (!is_said).then(|| {
            self.0 = Some((of, now));
            of.left(now)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn days(n: u64) -> Duration {
        Duration::from_secs(n * DAY)
    }

    #[test]
    fn a_certificate_that_nobody_renews_is_warned_of_once_a_day_until_it_is_replaced() {
        let (old, mut warnings) =
            (Validity { from: days(10), until: days(100), is_authority: false }, Warnings::default());
        let hour = days(1) / 24;
        let mut said = Vec::new();
        for n in 0..(101 * 24) {
            said.extend(warnings.due(old, hour * n));
        }
        assert_eq!(said.len(), 15, "{said:?}");
        assert_eq!((said[0], said[14]), (days(14) - hour, Duration::ZERO), "the last when it has expired");
        let new = Validity { from: days(99), until: days(189), ..old };
        assert_eq!(warnings.due(new, days(101)), None);
        assert_eq!(warnings.due(new, days(180)), Some(days(9)), "another certificate");
    }

    #[test]
    fn a_short_life_is_no_reason_to_warn() {
        let short = Validity { from: days(1), until: days(2), is_authority: false };
        assert!(!short.is_ending(days(2) - days(1) / 3), "renewed about now");
        assert!(short.is_ending(days(2) - days(1) / 5));
        assert_eq!(Days(days(1) / 5).to_string(), "4 h");
        assert_eq!(Days(days(9)).to_string(), "9 days");
    }
}
