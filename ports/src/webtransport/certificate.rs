//! The port's certificate: that of the clients' files, or a self-made one that browsers trust by its hash.

use std::{collections::BTreeMap, fmt, io, sync::Arc, time::Duration};

use millet_core::Clock;
use parking_lot::Mutex;
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, date_time_ymd};
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::sign::any_ecdsa_type,
    pki_types::PrivateKeyDer,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use sha2::{Digest as _, Sha256};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;
/// A self-made certificate is shown for one week.
const WEEK_MS: u64 = 7 * DAY_MS;
/// It is valid for this long before and after, for clients with wrong clocks. Browsers allow 14 days in all.
const MARGIN_MS: u64 = 3 * DAY_MS;

/// Gives the TLS configuration whose certificate a new connection is shown.
pub type CurrentTls = Box<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

pub(crate) enum Certificate {
    Files(CurrentTls),
    SelfMade(Arc<dyn Clock>, Weekly),
}

/// Self-made certificates, by their week since 1970.
#[derive(Default)]
pub(crate) struct Weekly(Mutex<BTreeMap<u64, Arc<CertifiedKey>>>);

impl Certificate {
    /// What a browser needs to trust it, unless an authority has signed it.
    pub(crate) fn hashes(&self) -> Option<Vec<String>> {
        match self {
            Self::Files(_) => None,
            Self::SelfMade(clock, weekly) => Some(weekly.hashes(clock.wall_ms())),
        }
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        match self {
            Self::Files(current) => current().cert_resolver.resolve(hello),
            Self::SelfMade(clock, weekly) => weekly.at(clock.wall_ms()),
        }
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Certificate")
    }
}

impl Weekly {
    /// Next week's is among them, for a client that asks just before the change.
    fn hashes(&self, now_ms: u64) -> Vec<String> {
        [now_ms, now_ms + WEEK_MS]
            .into_iter()
            .filter_map(|ms| Some(hash(self.at(ms)?.cert.first()?)))
            .collect()
    }

    fn at(&self, wall_ms: u64) -> Option<Arc<CertifiedKey>> {
        let (week, mut made) = (wall_ms / WEEK_MS, self.0.lock());
        if let Some(known) = made.get(&week) {
            return Some(known.clone());
        }
        let new =
            make(week).inspect_err(|e| tracing::error!(error = %e, "cannot make a certificate")).ok()?;
        made.retain(|other, _| other.abs_diff(week) == 1);
        Some(made.entry(week).or_insert(new).clone())
    }
}

/// SHA-256 in hexadecimal.
pub(crate) fn hash(certificate: &[u8]) -> String {
    Sha256::digest(certificate).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn make(week: u64) -> io::Result<Arc<CertifiedKey>> {
    let date = |ms: u64| date_time_ymd(1970, 1, 1) + Duration::from_millis(ms);
    let mut params = CertificateParams::new(["millet.invalid".to_owned()]).map_err(io::Error::other)?;
    params.not_before = date((week * WEEK_MS).saturating_sub(MARGIN_MS));
    params.not_after = date((week + 1) * WEEK_MS + MARGIN_MS);
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
    let certificate = params.self_signed(&pair).map_err(io::Error::other)?;
    let key = any_ecdsa_type(&PrivateKeyDer::Pkcs8(pair.serialize_der().into())).map_err(io::Error::other)?;
    Ok(Arc::new(CertifiedKey::new(vec![certificate.der().clone()], key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_certificate_is_announced_before_it_is_shown() {
        let (weekly, change) = (Weekly::default(), 3000 * WEEK_MS);
        let announced = weekly.hashes(change - 1);
        assert_eq!(announced, [change - 1, change].map(|ms| hash(&weekly.at(ms).unwrap().cert[0])));
        assert_ne!(announced[0], announced[1]);
        assert_eq!(weekly.hashes(change)[0], announced[1]);
        assert_eq!(weekly.0.lock().len(), 2);
    }
}
