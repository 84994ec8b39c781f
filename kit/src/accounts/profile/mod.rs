//! A user's names and credentials. It keeps the index of users' names current, in which GMs search.

mod binding;
mod imported;
mod tokens;

use std::{collections::BTreeSet, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use self::imported::Imported;
pub use self::imported::{ImportOutcome, ImportedBan};
pub(super) use self::imported::{Parts, Rollback};
use super::{
    credentials::{credential, email_credential, link_credential},
    passwords::PasswordHash,
    providers::Identity,
    refresh::{Families, RefreshToken, Session},
};
use crate::{
    Code, KitError, Named,
    clock::now_ms,
    keys::{end_if_empty, sharded},
    names::{NamesService, USERS, new_name},
    quota::Quota,
};

/// Closing an account releases all its devices in one transaction.
pub(super) const MAX_DEVICES: usize = 16;
/// Every user can activate any account by asking for its name.
const IDLE: Duration = Duration::from_secs(60);
/// A user's own renames within [`RENAMES_WINDOW_MS`]. Each sends to the one index of names, whose inbox can fill.
const MAX_RENAMES: u32 = 3;
const RENAMES_WINDOW_MS: u64 = 10 * 60 * 1000;
/// For so long after a recovery no device is linked. It outlasts the kick, and the calls that a thief has under way.
const LINK_PAUSE_MS: u64 = 20_000;

/// The grain `kit.Account/USER`.
#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE), activate = Self::end_if_unused)]
pub struct Account {
    #[state("profile", secret)]
    profile: Persistent<Profile>,
    /// Not stored in the profile, which an older node would save without it.
    #[state("email", secret)]
    email: Persistent<Option<String>>,
    /// The keys of their credentials.
    #[state("devices", secret)]
    devices: Persistent<BTreeSet<String>>,
    #[state("cooldowns")]
    cooldowns: Persistent<Cooldowns>,
    #[state("links", secret)]
    links: Persistent<Vec<Link>>,
    #[state("refresh_tokens", secret)]
    families: Persistent<Families>,
    #[state("imported", secret)]
    imported: Persistent<Imported>,
}

#[derive(Default, Serialize, Deserialize)]
struct Cooldowns {
    rename_count: u32,
    rename_window_end_ms: u64,
    link_pause_end_ms: u64,
    #[serde(default)]
    link_count: u32,
}

/// What a user and the GMs know of an account.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Profile {
    /// The name that other users see. It need not be unique.
    pub display_name: Option<String>,
    /// The unique name that goes with the password.
    pub login_name: Option<String>,
    /// When the first session began, in milliseconds since 1970.
    pub first_login_ms: Option<u64>,
    /// When the latest one began.
    pub last_login_ms: Option<u64>,
    /// An imported user's address. Do not show it to other users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Whether the login name or the address was imported without a password, and has none yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_password: bool,
}

/// A device that can log in to an account.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Device {
    /// The first 16 hexadecimal digits of the SHA-256 of its secret, so a device can recognize itself.
    pub id: String,
}

/// An identity at a provider that can log in to an account.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Link {
    /// The name that the game has given the provider.
    pub provider: String,
    /// The user's id there.
    pub subject: String,
    /// When it was linked, in milliseconds since 1970.
    pub linked_ms: u64,
}

/// A way to log in.
#[derive(Clone, Serialize, Deserialize)]
pub enum Proof {
    Device { key: String },
    Password { name: String, hash: PasswordHash },
    // An import has nothing to show.
    Provider { provider: String, subject: String, shown: Option<Identity> },
    // Only an import has one.
    Email { address: String, hash: PasswordHash },
    // An import has these without a password. An address shares that of the login name.
    Name { name: String },
    Address { address: String },
}

#[millet::grain(name = "kit.Account", key = text)]
impl Account {
    /// The user's own profile.
    #[client]
    async fn profile(&self) -> Profile {
        let lacks_password = self.imported.lacks_password;
        Profile { email: self.email.clone(), lacks_password, ..self.profile.clone() }
    }

    /// The name that other users see.
    #[client(any)]
    async fn display_name(&self) -> Option<String> {
        self.profile.display_name.clone()
    }

    /// Sets that name. The user's own client can change it three times in ten minutes.
    #[client]
    #[idempotent]
    async fn rename(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<(), KitError> {
        let name = new_name(&name)?;
        if self.profile.display_name.as_ref() == Some(&name) {
            return Ok(());
        }
        if ctx.client().user() == Some(ctx.text_key()) {
            self.cooldowns.count_rename(now_ms(ctx))?;
        }
        Ok(self.set_profile(ctx, Profile { display_name: Some(name), ..self.profile.clone() })?)
    }

    /// Sets that name for support, without a limit, and returns the former one.
    #[transaction]
    async fn set_display_name(
        &mut self,
        ctx: &Ctx<Self>,
        name: String,
    ) -> CallResult<Option<String>, KitError> {
        let (old, display_name) = (self.profile.display_name.clone(), Some(new_name(&name)?));
        Code::NotFound.unless(!self.is_empty(), "there is no such user")?;
        self.set_profile(ctx, Profile { display_name, ..self.profile.clone() })?;
        Ok(old)
    }

    /// Whether the user has a way to log in, or has logged in, and is not erased.
    #[transaction]
    async fn exists(&self) -> Result<bool, KitError> {
        Ok(!self.is_empty())
    }

    /// Issues a refresh token for the calling client. `None` if the client's present `token` is of a valid session.
    #[client]
    async fn remember(
        &mut self,
        ctx: &Ctx<Self>,
        label: String,
        token: Option<String>,
    ) -> CallResult<Option<String>, KitError> {
        self.issue_token(ctx, label, token).await
    }

    /// The logins that refresh tokens keep, the last refreshed first.
    #[client]
    async fn sessions(&self, ctx: &Ctx<Self>) -> CallResult<Vec<Session>, KitError> {
        self.valid_sessions(ctx).await
    }

    /// Revokes the refresh token of one session, if it has not ended. It ends no connection.
    #[client]
    #[transaction]
    async fn end_session(&mut self, id: String) -> Result<(), KitError> {
        if self.families.contains(&id) {
            self.families.remove(&id);
        }
        Ok(())
    }

    /// The linked providers.
    #[client]
    async fn links(&self) -> Vec<Link> {
        self.links.clone()
    }

    /// Ends the logins by one provider. The account must keep another way to log in.
    #[client]
    #[transaction]
    async fn unlink_provider(&mut self, ctx: &Ctx<Self>, provider: String) -> CallResult<(), KitError> {
        let index = self.links.iter().position(|link| link.provider == provider);
        let index = index.ok_or_else(|| Code::NotFound.error("no such provider is linked"))?;
        self.begin_unlink(ctx, 0, Some(&provider))?;
        let link = self.links.remove(index);
        link_credential(ctx, &provider, &link.subject)?.release().await
    }

    /// The linked devices.
    #[client]
    async fn devices(&self) -> Vec<Device> {
        self.devices.iter().map(|key| Device { id: device_id(key) }).collect()
    }

    /// Ends the logins of one device. The account must keep another way to log in.
    #[client]
    #[transaction]
    async fn unlink_device(&mut self, ctx: &Ctx<Self>, id: String) -> CallResult<(), KitError> {
        let key = self.devices.iter().find(|key| device_id(key) == id).cloned();
        let key = key.ok_or_else(|| Code::NotFound.error("no such device is linked"))?;
        self.begin_unlink(ctx, 1, None)?;
        self.devices.remove(&key);
        credential(ctx, &key)?.release().await
    }

    /// Ends the logins of all devices, as when one is lost. The account must have a password or a link.
    #[client]
    #[transaction]
    async fn unlink_devices(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        self.begin_unlink(ctx, self.devices.len(), None)?;
        self.release_devices(ctx).await
    }

    /// Releases all credentials and names. The user's other data stays.
    #[transaction]
    async fn close(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        self.release_devices_and_links(ctx).await?;
        if !self.families.is_empty() {
            *self.families = Families::default();
        }
        if self.profile.login_name.is_some() {
            self.password(ctx).await?.release().await?;
        }
        if self.imported.has_digests() {
            self.imported.clear(ctx).await?;
        }
        if let Some(name) = self.email.clone() {
            email_credential(ctx, &name)?.release().await?;
            ctx.send::<NamesService>(USERS).remove(Named { name, id: ctx.text_key().to_owned() })?;
            self.email.clear(ctx).await?;
        }
        Ok(self.set_profile(ctx, Profile::default())?)
    }

    /// Millet calls this when a session begins.
    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) {
        self.profile.first_login_ms.get_or_insert(now_ms(ctx));
        self.profile.last_login_ms = Some(now_ms(ctx));
    }

    /// For `kit.Login`: adds a credential. An issuer's user gets none, because it would outlive the issuer's refusal.
    #[transaction]
    async fn link(&mut self, ctx: &Ctx<Self>, proof: Proof, is_new_user: bool) -> CallResult<(), KitError> {
        let has_credential = self.credential_count() > 0;
        Code::Forbidden
            .unless(is_new_user || has_credential, "this account does not log in by device or password")?;
        self.bind(ctx, proof, is_new_user).await
    }

    /// For `kit.Login`: as `import_parts`, for older nodes. False if nothing has changed.
    #[transaction]
    async fn import(
        &mut self,
        ctx: &Ctx<Self>,
        proofs: Vec<Proof>,
        display_name: Option<String>,
    ) -> CallResult<bool, KitError> {
        Ok(self.add_parts(ctx, Parts { proofs, display_name, ban: None }).await? != ImportOutcome::Unchanged)
    }

    /// For `kit.Login`: makes the account of an imported user, or adds what a repeat brings.
    #[transaction]
    async fn import_parts(
        &mut self,
        ctx: &Ctx<Self>,
        parts: Parts,
        dry_run: bool,
    ) -> CallResult<ImportOutcome, Rollback> {
        match self.add_parts(ctx, parts).await {
            Ok(outcome) if dry_run => Err(CallError::App(Rollback::DryRun(outcome))),
            Ok(outcome) => Ok(outcome),
            Err(CallError::App(error)) => Err(CallError::App(Rollback::Refused(error))),
            Err(CallError::Platform(error)) => Err(CallError::Platform(error)),
        }
    }

    /// The grain sends this to itself, because an import's transaction cannot ban.
    async fn impose_ban(&mut self, ctx: &Ctx<Self>, ban: ImportedBan) -> Result<(), PlatformError> {
        let time = Duration::from_millis(ban.until_ms.unwrap_or(u64::MAX).saturating_sub(now_ms(ctx)));
        ctx.user(ctx.text_key()).ban(time, ban.message).await
    }

    /// For `kit.Login`: returns the next refresh token. It is no transaction, because refusing a reuse stores a change.
    #[idempotent]
    async fn rotate(
        &mut self,
        ctx: &Ctx<Self>,
        token: String,
        attempt: String,
        take_over: bool,
    ) -> CallResult<String, KitError> {
        self.next_token(ctx, RefreshToken::parse(&token)?, &attempt, take_over).await
    }

    /// The grain sends this to itself, so that a connected client asks for a new refresh token.
    async fn push_tokens_ended(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.user(ctx.text_key()).push_json("kit.tokens_ended", "{}").await.map(drop)
    }

    /// For `kit.Login`: adds a device, if the password is still `checked`.
    #[transaction]
    async fn add_device(
        &mut self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        key: String,
    ) -> CallResult<(), KitError> {
        self.password(ctx).await?.require_password(checked).await?;
        self.bind(ctx, Proof::Device { key }, false).await
    }

    /// For `kit.Login`: replaces the password, if it is still `checked`.
    #[transaction]
    async fn replace_password(
        &mut self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        hash: PasswordHash,
    ) -> CallResult<(), KitError> {
        self.swap_password(ctx, checked, hash).await
    }

    /// For `kit.Login`: as `replace_password`, and unlinks all devices and providers.
    #[transaction]
    async fn replace_credentials(
        &mut self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        hash: PasswordHash,
    ) -> CallResult<(), KitError> {
        self.swap_password(ctx, checked, hash).await?;
        // Whoever else is still logged in could link a device again.
        self.password(ctx).await?.end_link_window().await?;
        self.release_devices_and_links(ctx).await
    }

    /// For `kit.Login`: makes this password the only way to log in.
    #[transaction]
    async fn recover(&mut self, ctx: &Ctx<Self>, hash: PasswordHash) -> CallResult<(), KitError> {
        self.cooldowns.link_pause_end_ms = now_ms(ctx) + LINK_PAUSE_MS;
        self.end_tokens(ctx)?;
        self.release_devices_and_links(ctx).await?;
        self.set_password(ctx, hash).await
    }
}

impl Account {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, Self::is_empty);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        *self.profile == Profile::default() && self.email.is_none() && self.credential_count() == 0
    }

    fn set_profile(&mut self, ctx: &Ctx<Self>, profile: Profile) -> Result<(), PlatformError> {
        let (old, new, index) = (self.profile.names(), profile.names(), ctx.send::<NamesService>(USERS));
        let named = |name: &String| Named { name: name.clone(), id: ctx.text_key().to_owned() };
        old.difference(&new).try_for_each(|name| index.remove(named(name)))?;
        new.difference(&old).try_for_each(|name| index.insert(named(name)))?;
        *self.profile = profile;
        Ok(())
    }
}

impl Cooldowns {
    fn count_rename(&mut self, now_ms: u64) -> Result<(), KitError> {
        // Released builds store the quota's fields under these names.
        let mut renames = Quota { count: self.rename_count, window_end_ms: self.rename_window_end_ms };
        let has_room = renames.admit(now_ms, MAX_RENAMES, RENAMES_WINDOW_MS);
        (self.rename_count, self.rename_window_end_ms) = (renames.count, renames.window_end_ms);
        Code::Limit.unless(has_room, "too many renames; try again in ten minutes")
    }
}

impl Profile {
    /// The name or the address that goes with the password.
    pub(super) fn login(&self) -> Option<&str> {
        self.name_or_address().filter(|_| !self.lacks_password)
    }

    pub(super) fn name_or_address(&self) -> Option<&str> {
        self.login_name.as_deref().or(self.email.as_deref())
    }

    pub(super) fn require_login(&self) -> Result<&str, KitError> {
        self.login().ok_or_else(no_password)
    }

    fn names(&self) -> BTreeSet<String> {
        self.display_name.iter().chain(&self.login_name).cloned().collect()
    }
}

pub(super) fn no_password() -> KitError {
    Code::NotFound.error("this account has no password; link one")
}

fn device_id(key: &str) -> String {
    key.trim_start_matches("device:").chars().take(16).collect()
}
