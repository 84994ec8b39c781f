//! Counts costly work for the address or the user that causes it. The counts are only in memory.

use std::{
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use millet::all::*;

use super::{Settings, credentials::hashed};
use crate::{
    Code, KitError,
    clock::{millis, now_ms},
    keys::sharded,
    quota::Quota,
};

const WINDOW: Duration = Duration::from_secs(10 * 60);
/// Passwords that are checked or set for one user within [`WINDOW`]. A stranger's guesses can use up only half.
const MAX_HASHES: u32 = 60;
/// A user's own exports within [`WINDOW`], each of which reads every service. As many deletions are recorded.
const MAX_DATA_REQUESTS: u32 = 3;
/// Proofs that one user shows for links within [`WINDOW`]. Each can cost a request to the provider.
const MAX_PROOFS: u32 = 60;
/// One user's searches for friends within [`WINDOW`]. Each reads the one index of names, and up to 50 accounts.
const MAX_SEARCHES: u32 = 60;

/// The limits of the calling client's address. Only open methods are sure to know it.
pub(super) fn of_address(ctx: &Ctx<impl Grain>) -> Result<Option<LimitsRef>, ErrorKind> {
    let network = match ctx.client().address() {
        // One subscriber has a whole /64.
        Some(IpAddr::V6(address)) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).to_string(),
        Some(IpAddr::V4(address)) => address.to_string(),
        None => return Ok(None),
    };
    Ok(Some(ctx.get::<Limits>(Key::text(&network)?)))
}

pub(crate) fn of_user(ctx: &Ctx<impl Grain>, user: &str) -> Result<LimitsRef, ErrorKind> {
    Ok(ctx.get::<Limits>(Key::text(&hashed("user", user))?))
}

/// Counts a password that is about to be hashed for this user, or refuses it.
pub(super) async fn admit_hash(ctx: &Ctx<impl Grain>, user: &str) -> CallResult<(), KitError> {
    pass_if_unknown(of_user(ctx, user)?.admit_hash().await)
}

/// Passes a check whose grain is on an older node, which lacks the method. So logins go on during an upgrade.
pub(super) fn pass_if_unknown(answer: CallResult<(), KitError>) -> CallResult<(), KitError> {
    match answer {
        Err(CallError::Platform(error)) if is_unknown_method(&error) => Ok(()),
        answer => answer,
    }
}

pub(crate) fn is_unknown_method(error: &PlatformError) -> bool {
    matches!(error.kind(), ErrorKind::NoSuchMethod { .. })
}

#[derive(Default, Grain)]
#[grain(options = sharded().idle_after(WINDOW))]
pub struct Limits {
    signups: Quota,
    tries: Quota,
    hashes: Quota,
    proofs: Quota,
    exports: Quota,
    deletions: Quota,
    searches: Quota,
}

// Released nodes know the type by this name. A retry after a fault may count twice, which is better than a failed login.
#[millet::grain(name = "kit.Signups", key = text)]
impl Limits {
    /// Counts a signup.
    #[idempotent]
    async fn admit(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let has_room =
            self.signups.admit(now_ms(ctx), ctx.resource::<Settings>()?.max_signups, millis(WINDOW));
        Ok(Code::Limit
            .unless(has_room, "too many new accounts from your address; try again in ten minutes")?)
    }

    /// Counts a password before it is checked, so parallel guesses count too.
    #[idempotent]
    async fn admit_try(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let has_room =
            self.tries.admit(now_ms(ctx), ctx.resource::<Settings>()?.max_wrong_passwords, millis(WINDOW));
        Ok(Code::Limit
            .unless(has_room, "too many wrong passwords from your address; try again in ten minutes")?)
    }

    /// For a password that was right, or was not checked.
    async fn refund_try(&mut self) {
        self.tries.refund();
    }

    #[idempotent]
    async fn admit_hash(&mut self, ctx: &Ctx<Self>) -> Result<(), KitError> {
        let has_room = self.hashes.admit(now_ms(ctx), MAX_HASHES, millis(WINDOW));
        Code::Limit.unless(has_room, "too many calls with a password; try again in ten minutes")
    }

    #[idempotent]
    async fn admit_proof(&mut self, ctx: &Ctx<Self>) -> Result<(), KitError> {
        let has_room = self.proofs.admit(now_ms(ctx), MAX_PROOFS, millis(WINDOW));
        Code::Limit.unless(has_room, "too many tries to link; try again in ten minutes")
    }

    #[idempotent]
    async fn admit_search(&mut self, ctx: &Ctx<Self>) -> Result<(), KitError> {
        let has_room = self.searches.admit(now_ms(ctx), MAX_SEARCHES, millis(WINDOW));
        Code::Limit.unless(has_room, "too many searches; try again in ten minutes")
    }

    #[idempotent]
    async fn admit_export(&mut self, ctx: &Ctx<Self>) -> Result<(), KitError> {
        let has_room = self.exports.admit(now_ms(ctx), MAX_DATA_REQUESTS, millis(WINDOW));
        Code::Limit.unless(has_room, "too many exports; try again in ten minutes")
    }

    #[idempotent]
    async fn admit_deletion(&mut self, ctx: &Ctx<Self>) -> Result<(), KitError> {
        let has_room = self.deletions.admit(now_ms(ctx), MAX_DATA_REQUESTS, millis(WINDOW));
        Code::Limit.unless(has_room, "too many deletions; try again in ten minutes")
    }
}
