//! A verified subject, and the record that lets each of its proofs count for one client.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};

use crate::{Code, KitError};

/// The proofs that are remembered for one subject.
const MAX_PROOFS: usize = 32;
const DIGEST_BYTES: usize = 16;
/// A proof that names no end counts as valid for so long after its use.
const ASSUMED_LIFETIME_MS: u64 = 30 * 24 * 3600 * 1000;
/// A node whose clock is behind still takes a proof that has expired here.
const CLOCK_MARGIN_MS: u64 = 5 * 60 * 1000;

/// A user of a provider, and the proof that the client has shown.
#[derive(Clone, Serialize, Deserialize)]
pub struct Identity {
    pub provider: String,
    /// The provider's id of the user: 1 to 255 bytes.
    pub subject: String,
    pub(super) proof: Fingerprint,
    /// Whether the game lets anybody show this provider's proofs again.
    #[serde(default)]
    pub(super) may_repeat: bool,
}

/// Recognizes a proof, but cannot replace it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    digest: String,
    issued_ms: u64,
    expires_ms: u64,
    /// Recognizes the client that has shown it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    attempt: Option<String>,
}

impl Fingerprint {
    pub(super) fn new(proof: &str, issued_ms: u64, expires_ms: u64) -> Self {
        Self { digest: short_digest(proof), issued_ms, expires_ms, attempt: None }
    }

    /// A client may use one attempt for all its proofs, so the proof salts its digest.
    pub(super) fn shown_by(self, attempt: Option<&str>) -> Self {
        Self { attempt: attempt.map(|attempt| short_digest(&format!("{}{attempt}", self.digest))), ..self }
    }
}

fn short_digest(text: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(&digest(&SHA256, text.as_bytes()).as_ref()[..DIGEST_BYTES])
}

/// The proofs with which one subject has logged in or linked.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UsedProofs {
    /// In the order of their issue.
    recent: Vec<Fingerprint>,
    /// Proofs that were issued earlier may have been forgotten, so all of them are refused.
    oldest_ms: u64,
    /// When all of them have expired, also the forgotten ones.
    end_ms: u64,
}

impl UsedProofs {
    /// Records the proof, or refuses it as a replay and changes nothing. A repeat with the same attempt passes.
    pub(crate) fn admit(&mut self, identity: &Identity, now_ms: u64) -> Result<(), KitError> {
        let proof = &identity.proof;
        let is_retry =
            proof.attempt.is_some() && self.recent.iter().any(|used| used.attempt == proof.attempt);
        if is_retry || identity.may_repeat {
            return Ok(());
        }
        Code::Forbidden.unless(
            proof.issued_ms >= self.oldest_ms && self.recent.iter().all(|used| used.digest != proof.digest),
            "this proof was used already; get a new one from the provider, or send the attempt of its first use",
        )?;
        let expires_ms =
            if proof.expires_ms == u64::MAX { now_ms + ASSUMED_LIFETIME_MS } else { proof.expires_ms };
        self.end_ms = self.end_ms.max(expires_ms.saturating_add(CLOCK_MARGIN_MS));
        self.recent.push(proof.clone());
        self.recent.sort_by_key(|used| used.issued_ms);
        while self.recent.len() > MAX_PROOFS
            || self.recent.first().is_some_and(|used| used.expires_ms <= now_ms)
        {
            self.oldest_ms = self.recent.remove(0).issued_ms + 1;
        }
        Ok(())
    }

    /// How long one of them could still be replayed.
    pub(crate) fn time_left(&self, now_ms: u64) -> Duration {
        Duration::from_millis(self.end_ms.saturating_sub(now_ms))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.end_ms == 0
    }
}
