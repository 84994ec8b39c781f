//! Hashes passwords with PBKDF2-HMAC-SHA256 (RFC 8018), off the grains' threads.
//! The workers are a small pool, so a flood of logins takes only so many cores, and the rest gets `Overloaded`.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use futures::channel::oneshot;
use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{Settings, imported_hash, secrets::draw};
use crate::KitError;

/// Hashes that one node computes at a time.
const WORKERS: u16 = 2;
/// Passwords that wait for one worker. More would miss a client's deadline.
const WAITING: usize = 32;

#[derive(Clone, Serialize, Deserialize)]
pub struct PasswordHash {
    /// 0 while it is `imported`. An older node then cannot read the state, and so cannot save it without that field.
    rounds: u32,
    salt: [u8; 16],
    hash: [u8; 32],
    /// Another system's hash, until the first login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    imported: Option<String>,
}

impl PasswordHash {
    pub(super) fn import(ctx: &Ctx<impl Grain>, hash: &str) -> Result<Self, KitError> {
        imported_hash::check(hash)?;
        Ok(Self { rounds: 0, salt: draw(ctx), hash: [0; 32], imported: Some(hash.to_owned()) })
    }

    /// Another system's hash as it was given. Empty for the kit's own.
    pub(super) fn imported_text(&self) -> &str {
        self.imported.as_deref().unwrap_or_default()
    }

    /// False if this password may fit despite a typing error, which a new hash would keep.
    pub(super) fn is_renewed_by(&self, password: &str) -> bool {
        self.imported.as_ref().is_none_or(|hash| !imported_hash::may_ignore_end(hash, password))
    }

    /// Whether the password was not set again between the two. Setting draws a new salt, and a renewal keeps it.
    pub(super) fn is_same_password(&self, other: &Self) -> bool {
        self.salt == other.salt
    }

    pub(super) fn is_outdated(&self, settings: &Settings) -> bool {
        self.rounds < settings.rounds.get()
    }

    fn fits(&self, password: &str) -> bool {
        match NonZeroU32::new(self.rounds) {
            Some(rounds) => {
                pbkdf2::verify(PBKDF2_HMAC_SHA256, rounds, &self.salt, password.as_bytes(), &self.hash)
                    .is_ok()
            }
            None => self.imported.as_ref().is_some_and(|hash| imported_hash::fits(hash, password)),
        }
    }
}

#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(WORKERS)).mailbox(WAITING))]
pub struct Hasher;

// Both take `&mut self`, so that a worker computes one hash at a time.
#[millet::grain(name = "kit.Hasher", key = int)]
impl Hasher {
    async fn derive(
        &mut self,
        ctx: &Ctx<Self>,
        password: String,
        renews: Option<PasswordHash>,
    ) -> CallResult<PasswordHash, KitError> {
        let rounds = ctx.resource::<Settings>()?.rounds;
        let salt = renews.map_or_else(|| draw(ctx), |old| old.salt);
        let mut new = PasswordHash { rounds: rounds.get(), salt, hash: [0; 32], imported: None };
        let derive = move || {
            pbkdf2::derive(PBKDF2_HMAC_SHA256, rounds, &new.salt, password.as_bytes(), &mut new.hash);
            new
        };
        Ok(compute(ctx, derive).await?)
    }

    async fn verify(
        &mut self,
        ctx: &Ctx<Self>,
        password: String,
        stored: PasswordHash,
    ) -> CallResult<bool, KitError> {
        Ok(compute(ctx, move || stored.fits(&password)).await?)
    }
}

/// Awaits blocking work within the turn.
async fn compute<T: Send + 'static>(
    ctx: &Ctx<Hasher>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, PlatformError> {
    let (done, result) = oneshot::channel();
    ctx.spawn_blocking(move || drop(done.send(work())), |_, _, ()| {});
    result.await.map_err(|_| ErrorKind::Unavailable { what: "the password's worker has ended".into() }.into())
}
