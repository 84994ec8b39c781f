//! Hashes passwords with PBKDF2-HMAC-SHA256 (RFC 8018), off the grains' threads.
//! The workers are a small pool, so a flood of logins takes only so many cores, and the rest gets `Overloaded`.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use futures::channel::oneshot;
use millet::all::*;
use serde::{Deserialize, Serialize};

use super::Settings;
use crate::KitError;

/// Hashes that one node computes at a time.
const WORKERS: u16 = 2;
/// Passwords that wait for one worker. More would miss a client's deadline.
const WAITING: usize = 32;

#[derive(Clone, Serialize, Deserialize)]
pub struct PasswordHash {
    rounds: NonZeroU32,
    salt: [u8; 16],
    hash: [u8; 32],
}

impl PasswordHash {
    /// Whether the password was not set again between the two. Setting draws a new salt, and a renewal keeps it.
    pub(super) fn is_same_password(&self, other: &Self) -> bool {
        self.salt == other.salt
    }

    pub(super) fn is_outdated(&self, settings: &Settings) -> bool {
        self.rounds < settings.rounds
    }
}

#[derive(Grain)]
#[grain(options = GrainOptions::pool(WORKERS).mailbox(WAITING))]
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
        let draw = || (u128::from(ctx.random_u64()) << 64 | u128::from(ctx.random_u64())).to_le_bytes();
        let salt = renews.map_or_else(draw, |old| old.salt);
        let mut new = PasswordHash { rounds: ctx.resource::<Settings>()?.rounds, salt, hash: [0; 32] };
        let derive = move || {
            pbkdf2::derive(PBKDF2_HMAC_SHA256, new.rounds, &new.salt, password.as_bytes(), &mut new.hash);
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
        let PasswordHash { rounds, salt, hash } = stored;
        let verify =
            move || pbkdf2::verify(PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &hash).is_ok();
        Ok(compute(ctx, verify).await?)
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
