//! The user to whom a device, a login name or a provider's identity belongs. Only the kit's own grains call it.

mod released;

use std::time::Duration;

use millet::all::*;
use serde::{Deserialize, Serialize};

use self::released::BANNED;
pub(super) use self::released::KeptGrant;
use super::{
    Settings, email,
    passwords::PasswordHash,
    providers::{Identity, UsedProofs},
    secrets::sha256,
};
use crate::{
    Code, KitError,
    clock::{millis, now_ms},
    error::check_size,
    keys::{end_if_empty, sharded},
    names::NameKeys,
    quota::Quota,
};

/// Wrong passwords for one name within [`TRIES_WINDOW_MS`]. Further tries are refused until it ends.
const MAX_TRIES: u32 = 10;
const TRIES_WINDOW_MS: u64 = 5 * 60 * 1000;
/// Wrong passwords in a row, after which a window lasts as long as the game's lockout. The number is NIST's.
const MAX_FAILURES: u32 = 100;
/// A login needs a credential only for a moment.
const IDLE: Duration = Duration::from_secs(30);
pub(super) const WRONG: &str = "the name or the password is wrong";

pub(super) fn device_key(secret: &str) -> Result<String, KitError> {
    check_size("the bytes of a device's secret", secret.len(), 32..=256)?;
    imported_device_key(secret)
}

/// Other systems allow shorter secrets. Nakama's have at least ten bytes.
pub(super) fn imported_device_key(secret: &str) -> Result<String, KitError> {
    check_size("the bytes of a device's secret", secret.len(), 10..=256)?;
    Ok(hashed("device", secret))
}

pub(super) fn credential(ctx: &Ctx<impl Grain>, key: &str) -> Result<CredentialRef, ErrorKind> {
    Ok(ctx.get::<Credential>(Key::text(key)?))
}

/// The credential for one of a name's [`NameKeys`].
pub(super) fn name_credential(ctx: &Ctx<impl Grain>, key: &str) -> Result<CredentialRef, ErrorKind> {
    credential(ctx, &hashed("name", key))
}

/// A provider's name has no colon.
pub(super) fn link_credential(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    subject: &str,
) -> Result<CredentialRef, ErrorKind> {
    credential(ctx, &hashed("link", &format!("{provider}:{subject}")))
}

pub(super) fn email_credential(ctx: &Ctx<impl Grain>, address: &str) -> Result<CredentialRef, ErrorKind> {
    credential(ctx, &hashed("email", &email::compared_form(address)))
}

/// The credential that has this login name or e-mail address, or would get it.
pub(super) async fn find_name(ctx: &Ctx<impl Grain>, name: &str) -> CallResult<CredentialRef, KitError> {
    if email::is_address(name) {
        return Ok(email_credential(ctx, name)?);
    }
    let keys = NameKeys::of_login(name)?;
    if let Some(legacy) = keys.legacy {
        let legacy = name_credential(ctx, &legacy)?;
        if legacy.owner().await?.is_some() {
            return Ok(legacy);
        }
    }
    Ok(name_credential(ctx, &keys.normal)?)
}

/// Keys appear in logs, and outlive an erasure.
pub(super) fn hashed(kind: &str, text: &str) -> String {
    format!("{kind}:{}", sha256(text))
}

#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE), activate = Self::end_if_unused)]
pub struct Credential {
    #[state("binding", secret)]
    binding: Persistent<Option<Binding>>,
    /// It outlasts the binding, so that an unlink allows no replay. It names no user.
    #[state("proofs", secret)]
    proofs: Persistent<Proofs>,
    /// The erased user who had this link, while that user's ban lasts.
    #[state("banned_user", secret)]
    banned_user: Persistent<Option<String>>,
    /// It outlasts the binding until Apple has revoked it.
    #[state("grant", secret)]
    grant: Persistent<Option<KeptGrant>>,
}

#[derive(Default, Serialize, Deserialize)]
struct Proofs {
    used: UsedProofs,
    /// Whether an `expire_proofs` waits. One for each unlink could fill the inbox.
    is_expiry_sent: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Binding {
    user: String,
    password: Option<PasswordHash>,
    try_count: u32,
    window_end_ms: u64,
    /// Tries since the last right password.
    #[serde(default)]
    failure_count: u32,
    /// When the password was last set or given.
    #[serde(default)]
    proved_ms: u64,
}

impl Binding {
    /// Released builds store its fields under their own names.
    fn tries(&self) -> Quota {
        Quota { count: self.try_count, window_end_ms: self.window_end_ms }
    }

    fn check_room(&self, now_ms: u64) -> Result<(), KitError> {
        if self.tries().has_room(now_ms, MAX_TRIES) {
            return Ok(());
        }
        Err(Code::Limit.error(if self.failure_count < MAX_FAILURES {
            "too many wrong passwords; try again in five minutes"
        } else {
            "too many wrong passwords in a row; this name is locked for now, unless its password is reset"
        }))
    }

    fn count_try(&mut self, now_ms: u64, lockout: Duration) {
        let mut tries = if self.try_count == 0 { Quota::default() } else { self.tries() };
        tries.admit(now_ms, MAX_TRIES, TRIES_WINDOW_MS);
        (self.try_count, self.window_end_ms) = (tries.count, tries.window_end_ms);
        self.failure_count = self.failure_count.saturating_add(1);
        if self.failure_count == MAX_FAILURES {
            self.try_count = MAX_TRIES;
        }
        if self.failure_count >= MAX_FAILURES {
            self.window_end_ms = self.window_end_ms.max(now_ms.saturating_add(millis(lockout)));
        }
    }
}

#[millet::grain(name = "kit.Credential", key = text)]
impl Credential {
    async fn owner(&self) -> Result<Option<String>, KitError> {
        Ok(self.binding.as_ref().map(|binding| binding.user.clone()))
    }

    /// Returns the user who has this link, and uses the proof up if there is one.
    async fn use_proof(&mut self, ctx: &Ctx<Self>, shown: Identity) -> CallResult<Option<String>, KitError> {
        self.check_ban(ctx).await?;
        let mut used = self.proofs.used.clone();
        used.admit(&shown, now_ms(ctx))?;
        let Some(binding) = self.binding.as_ref() else { return Ok(None) };
        self.proofs.used = used;
        Ok(Some(binding.user.clone()))
    }

    #[transaction(join)]
    async fn bind_link(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        shown: Option<Identity>,
    ) -> Result<(), KitError> {
        let is_free = self.binding.as_ref().is_none_or(|binding| binding.user == user);
        Code::Conflict.unless(
            is_free,
            "this identity is linked to another account; log in by it, or unlink it there",
        )?;
        let is_retry = self.binding.is_some();
        Code::Forbidden.unless(is_retry || self.banned_user.is_none(), BANNED)?;
        *self.binding = Some(Binding { user, ..Binding::default() });
        let admitted = shown.map_or(Ok(()), |shown| self.proofs.used.admit(&shown, now_ms(ctx)));
        // A used proof gives nothing to the user who has the link already.
        if is_retry { Ok(()) } else { admitted }
    }

    /// Comes before `bind_link`, whose transaction cannot ask whether a ban has ended.
    async fn require_no_ban(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        self.check_ban(ctx).await
    }

    /// For the erasure of a banned user: this identity gets no other account while the ban lasts.
    #[idempotent]
    async fn keep_ban(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        if self.banned_user.replace(user).is_none() {
            ctx.send::<Credential>(ctx.key()).expire_ban()?;
        }
        Ok(())
    }

    /// The grain sends this to itself while it keeps a ban.
    async fn expire_ban(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.watch_ban(ctx).await
    }

    async fn has_code(&self, code_digest: String) -> Result<bool, KitError> {
        Ok(self.grant.as_ref().is_some_and(|kept| kept.code_digest == code_digest))
    }

    /// Keeps Apple's token until the link is released, which may have happened during the exchange.
    #[idempotent]
    async fn keep_grant(&mut self, ctx: &Ctx<Self>, kept: KeptGrant) -> CallResult<(), KitError> {
        *self.grant = Some(kept);
        if self.binding.is_none() {
            ctx.send::<Credential>(ctx.key()).revoke_grant(0)?;
        }
        Ok(())
    }

    /// The grain sends this to itself after an unlink, and again while Apple fails.
    async fn revoke_grant(&mut self, ctx: &Ctx<Self>, try_count: u32) -> Result<(), PlatformError> {
        self.try_to_revoke(ctx, try_count).await
    }

    /// Counts a try before its password is checked, so parallel guesses count too.
    async fn begin_try(&mut self, ctx: &Ctx<Self>) -> CallResult<(String, PasswordHash), KitError> {
        let (binding, password) = self.with_password()?;
        binding.check_room(now_ms(ctx))?;
        let (answer, lockout) =
            ((binding.user.clone(), password.clone()), ctx.resource::<Settings>()?.lockout);
        self.update(|binding| binding.count_try(now_ms(ctx), lockout));
        Ok(answer)
    }

    /// Ends a try whose password fits `checked`. It fails if the password was changed or erased meanwhile.
    async fn pass_try(
        &mut self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        renewed: Option<PasswordHash>,
    ) -> Result<(), KitError> {
        self.check_unchanged(&checked)?;
        self.update(|binding| {
            (binding.try_count, binding.failure_count, binding.proved_ms) = (0, 0, now_ms(ctx));
            binding.password = renewed.or(binding.password.take());
        });
        Ok(())
    }

    /// Takes back a try whose password could not be checked.
    async fn refund_try(&mut self) {
        self.update(|binding| {
            binding.try_count = binding.try_count.saturating_sub(1);
            binding.failure_count = binding.failure_count.saturating_sub(1);
        });
    }

    /// Fails unless the password was set or given a short time ago.
    async fn require_recent_password(&self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let age_ms = now_ms(ctx).saturating_sub(self.with_password()?.0.proved_ms);
        let is_recent = age_ms < millis(ctx.resource::<Settings>()?.link_window);
        Ok(Code::Forbidden.unless(is_recent, "a new device needs the password; call add_device")?)
    }

    /// Fails if the password is no longer `checked`.
    #[transaction(join)]
    async fn require_password(&self, checked: PasswordHash) -> Result<(), KitError> {
        self.check_unchanged(&checked)
    }

    #[transaction(join)]
    async fn belongs_to(&self, user: String) -> Result<bool, KitError> {
        Ok(self.binding.as_ref().is_some_and(|binding| binding.user == user))
    }

    #[transaction(join)]
    async fn bind(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        password: Option<PasswordHash>,
    ) -> Result<(), KitError> {
        let is_free = self.binding.as_ref().is_none_or(|binding| binding.user == user);
        Code::Conflict.unless(is_free, "this name or device belongs to another account")?;
        *self.binding = Some(Binding { user, password, proved_ms: now_ms(ctx), ..Binding::default() });
        Ok(())
    }

    #[transaction(join)]
    async fn end_link_window(&mut self) -> Result<(), KitError> {
        self.update(|binding| binding.proved_ms = 0);
        Ok(())
    }

    #[transaction(join)]
    async fn release(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if !self.proofs.used.is_empty() && !self.proofs.is_expiry_sent {
            self.clear_proofs_when_expired(ctx).await?;
        }
        if self.grant.is_some() {
            ctx.send::<Credential>(ctx.key()).revoke_grant(0)?;
        }
        Ok(self.binding.clear(ctx).await?)
    }

    /// The grain sends this to itself after an unlink.
    async fn expire_proofs(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.proofs.is_expiry_sent = false;
        if self.binding.is_some() { Ok(()) } else { self.clear_proofs_when_expired(ctx).await }
    }
}

impl Credential {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |credential| credential.binding.is_none());
        Ok(())
    }

    async fn clear_proofs_when_expired(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let time_left = self.proofs.used.time_left(now_ms(ctx));
        if time_left.is_zero() {
            return self.proofs.clear(ctx).await;
        }
        self.proofs.is_expiry_sent = true;
        ctx.send_after::<Credential>(ctx.key(), time_left).expire_proofs()
    }

    fn with_password(&self) -> Result<(&Binding, &PasswordHash), KitError> {
        let found = self.binding.as_ref().and_then(|binding| Some((binding, binding.password.as_ref()?)));
        found.ok_or_else(|| Code::Forbidden.error(WRONG))
    }

    fn check_unchanged(&self, checked: &PasswordHash) -> Result<(), KitError> {
        Code::Forbidden.unless(self.with_password()?.1.is_same_password(checked), WRONG)
    }

    fn update(&mut self, change: impl FnOnce(&mut Binding)) {
        // Mutable access would store a state for a name that nobody has.
        if self.binding.is_some()
            && let Some(binding) = &mut *self.binding
        {
            change(binding);
        }
    }
}
