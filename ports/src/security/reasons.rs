//! Describes failed TLS handshakes and their remedies, for the listener's log and the dialler's error.

use std::{
    fmt, io,
    net::SocketAddr,
    sync::atomic::{AtomicU64, Ordering},
};

use rustls::{AlertDescription, CertificateError, Error};

/// Describes a certificate error. The text continues "the certificate".
pub fn certificate(e: &CertificateError) -> String {
    match e {
        // Omit the time, so that repeated reloads give the same error and log it only once.
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired; renew it".into(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet; compare the clocks".into()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "is signed by none of the authorities in security.ca_file; use one of this cluster's".into()
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            let (host, names) = (expected.to_str(), presented.join(", "));
            format!("is for {names}, not for {host}: another node's, or its SAN must name that host")
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "is not for this use; issue it for client and server authentication".into()
        }
        other => format!("is refused: {other}"),
    }
}

/// The TLS error inside an I/O error.
fn tls(e: &io::Error) -> Option<&Error> {
    e.get_ref()?.downcast_ref()
}

/// Describes the alert with which the other side ended a handshake.
fn alert(alert: AlertDescription) -> String {
    let what = match alert {
        AlertDescription::CertificateExpired => "it has expired, or the clocks differ; renew it",
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it is of another authority than theirs"
        }
        AlertDescription::CertificateRequired => "there was none",
        AlertDescription::UnsupportedCertificate => "it is not for client and server authentication",
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => "it cannot be used",
        other => return format!("refused the connection ({other:?})"),
    };
    format!("refused our certificate: {what}")
}

/// Why `addr` could not be connected to, or did not stay connected.
pub fn dialled(addr: &str, e: io::Error) -> io::Error {
    let why = match tls(&e) {
        Some(Error::InvalidCertificate(e)) => format!("showed a certificate that {}", certificate(e)),
        Some(Error::AlertReceived(received)) => alert(*received),
        Some(Error::InvalidMessage(_)) => "does not speak TLS; give it a certificate as well".into(),
        Some(other) => format!("failed the TLS handshake: {other}"),
        None if e.kind() == io::ErrorKind::UnexpectedEof => {
            "closed the connection in the TLS handshake; does it speak TLS?".into()
        }
        None => return e,
    };
    io::Error::new(e.kind(), format!("{addr} {why}"))
}

/// Why an incoming connection was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The client did not start with TLS.
    Plaintext,
    /// The handshake timed out or was evicted.
    Slow,
    /// The client presented no certificate, though one is required.
    NoCertificate,
    /// The client's certificate was refused.
    Certificate,
    /// The client refused this node's certificate.
    Ours,
    Other,
}

impl Refusal {
    const ALL: [Self; 6] =
        [Self::Plaintext, Self::Slow, Self::NoCertificate, Self::Certificate, Self::Ours, Self::Other];

    /// The metric label.
    fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "spoke_plaintext",
            Self::Slow => "slow_handshake",
            Self::NoCertificate => "no_certificate",
            Self::Certificate => "bad_certificate",
            Self::Ours => "refused_our_certificate",
            Self::Other => "failed_handshake",
        }
    }
}

/// One listener's refused handshakes, by reason. Logs only when a count doubles, so that an attack cannot fill the log.
pub struct Refusals {
    listener: &'static str,
    counts: [AtomicU64; Refusal::ALL.len()],
}

impl Refusals {
    /// Starts all counts at zero. `listener` names the port in the log.
    pub fn new(listener: &'static str) -> Self {
        Self { listener, counts: Default::default() }
    }

    /// The port's name in the log.
    pub fn listener(&self) -> &'static str {
        self.listener
    }

    /// Each reason's metric label and count.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Refusal::ALL.iter().map(|why| (why.name(), self.counts[*why as usize].load(Ordering::Relaxed)))
    }

    /// Counts a connection that sent plaintext.
    pub fn plaintext(&self, from: SocketAddr) {
        let why = "it spoke plaintext, this port speaks TLS; connect with TLS, a node with security.ca_file, \
                   cert_file and key_file";
        self.note(Refusal::Plaintext, from, &why);
    }

    /// Counts a handshake that took longer than `limit`.
    pub fn slow(&self, from: SocketAddr, limit: std::time::Duration) {
        self.note(Refusal::Slow, from, &format_args!("no TLS handshake within {limit:?}"));
    }

    /// Counts an idle connection that was evicted at the handshake limit.
    pub fn silent(&self, from: SocketAddr) {
        self.note(Refusal::Slow, from, &"it was silent, and all places for handshakes were taken");
    }

    /// Counts a handshake that failed with a TLS error.
    pub fn failed(&self, from: SocketAddr, e: &io::Error) {
        match tls(e) {
            Some(Error::NoCertificatesPresented) => {
                let why =
                    "it showed no certificate; give that node one of this cluster's (security.cert_file)";
                self.note(Refusal::NoCertificate, from, &why);
            }
            Some(Error::InvalidCertificate(e)) => {
                self.note(Refusal::Certificate, from, &format_args!("its certificate {}", certificate(e)));
            }
            Some(Error::AlertReceived(received)) => {
                self.note(Refusal::Ours, from, &format_args!("it {}", alert(*received)));
            }
            Some(other) => {
                self.note(Refusal::Other, from, &format_args!("the TLS handshake failed: {other}"))
            }
            // The client disconnected early, as TCP probes do.
            None => {
                tracing::debug!(listener = self.listener, %from, error = %e, "a connection ended in its handshake")
            }
        }
    }

    fn note(&self, what: Refusal, from: SocketAddr, why: &dyn fmt::Display) {
        let count = self.counts[what as usize].fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(listener = self.listener, %from, count, "a connection was refused: {why}");
        }
    }
}
