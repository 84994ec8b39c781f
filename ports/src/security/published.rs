//! The clients' keys from the URL at which their issuer publishes them (`security.client_jwt_keys_url`).
//!
//! They are fetched at the start, every ten minutes, and when a token names a key that is not among them. A fetch that
//! fails changes nothing. A key set that is refused adds no key, but withdraws those that it lacks.
//! `issuer` makes the same fetches on demand.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use millet_core::wait::Backoff;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{
    Current, Tokens,
    causes::{Cause, Refused},
    download::Download,
    keys::Keys,
};

/// A withdrawn key stays valid for at most this long, provided that the issuer answers.
pub(super) const RENEW: Duration = Duration::from_secs(600);
/// Any client can invent a `kid`, so unknown ones cause at most one fetch in this time.
pub(super) const REFETCH_PAUSE: Duration = Duration::from_secs(10);
const RETRY: Backoff = Backoff::from_millis(1_000, 30_000);
/// Forgetting an unknown `kid` only makes its token wait for another fetch.
const MAX_UNKNOWN_KIDS: usize = 64;

/// The progress of the fetches, and the unknown key ids that wait for one.
#[derive(Default)]
pub(super) struct Fetches {
    state: Mutex<State>,
    wanted: Notify,
}

#[derive(Default)]
struct State {
    /// The numbers of the last fetch that has begun, and of the last that has succeeded.
    begun: u64,
    succeeded: u64,
    /// Each unknown `kid`, with the number of the first fetch that begins after it was seen.
    unknown: VecDeque<(String, u64)>,
}

impl Fetches {
    /// The number of the last fetch whose keys are in force.
    pub(super) fn succeeded(&self) -> u64 {
        self.state.lock().succeeded
    }

    /// Whether a fetch may still bring the token's key. The token was checked with fetch `known` or a later one.
    pub(super) fn may_bring(&self, refused: &Refused, known: u64) -> bool {
        if known == 0 || refused.cause != Cause::UnknownKey {
            return known == 0;
        }
        self.wanted.notify_one();
        let State { begun, unknown, .. } = &mut *self.state.lock();
        if let Some((_, needed)) = unknown.iter().find(|(kid, _)| *kid == refused.kid) {
            return known < *needed;
        }
        if unknown.len() == MAX_UNKNOWN_KIDS {
            unknown.pop_front();
        }
        unknown.push_back((refused.kid.clone(), *begun + 1));
        true
    }
}

/// Keeps the keys current.
pub(super) struct Published {
    pub(super) download: Download,
    pub(super) keys: Arc<Current<Keys>>,
    pub(super) fetches: Arc<Fetches>,
    pub(super) operators: Option<Arc<Current<Tokens>>>,
}

impl Published {
    /// Runs until it is dropped.
    pub(super) async fn renew(self) {
        let (mut backoff, mut was_asked) = (RETRY, false);
        loop {
            if let Err(why) = self.fetch("security.client_jwt_keys_url").await {
                tracing::error!(
                    url = self.download.shown(),
                    keys = self.keys.get().count(),
                    "security.client_jwt_keys_url {why}; keys that the issuer has not withdrawn stay in force, and it is tried again"
                );
                sleep(backoff.pause()).await;
                continue;
            }
            if was_asked {
                sleep(REFETCH_PAUSE).await;
            }
            (backoff, was_asked) = (RETRY, timeout(RENEW, self.fetches.wanted.notified()).await.is_ok());
        }
    }

    /// Fetches the keys once. `source` names them in the log.
    pub(super) async fn fetch(&self, source: &str) -> Result<(), String> {
        self.fetches.state.lock().begun += 1;
        let mut keys =
            Keys::listed(&self.download.get().await?)?.ok_or("holds neither a JSON web key set nor PEM")?;
        if let Err(why) = self.check(&keys) {
            keys.keep_those_of(&self.keys.get());
            self.keys.set(keys);
            // A key that was dropped here may come back with the next set.
            self.fetches.state.lock().unknown.clear();
            return Err(why);
        }
        if keys.unused != self.keys.get().unused {
            for what in &keys.unused {
                tracing::warn!("signs nothing here ({source}): {what}");
            }
        }
        self.keys.set(keys);
        let mut state = self.fetches.state.lock();
        state.succeeded = state.begun;
        Ok(())
    }

    fn check(&self, keys: &Keys) -> Result<(), String> {
        if keys.have_secret() {
            return Err("has a secret, with which everybody could sign; publish public keys only".into());
        }
        let operators = self.operators.as_ref().map(|operators| operators.get());
        if operators
            .as_ref()
            .and_then(|operators| operators.keys())
            .is_some_and(|theirs| theirs.overlap(keys))
        {
            return Err("has a key of security.jwt_key_file; give clients a key of their own".into());
        }
        keys.check_count()
    }
}
