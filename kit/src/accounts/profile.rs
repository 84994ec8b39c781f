//! A user's names and credentials. It keeps the index of users' names current, in which GMs search.

use std::{collections::BTreeSet, mem::take, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    credentials::{CredentialRef, credential, name_credential},
    passwords::PasswordHash,
};
use crate::{
    Code, KitError, Named,
    clock::now_ms,
    keys::{end_if_empty, sharded},
    names::{NameKeys, NamesService, USERS, new_name},
};

/// Closing an account releases all its devices in one transaction.
const MAX_DEVICES: usize = 16;
/// New devices in an account's life. The store keeps the key of a released credential until all nodes have restarted.
const MAX_LINKS: u32 = 1_000;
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
    /// The keys of their credentials.
    #[state("devices", secret)]
    devices: Persistent<BTreeSet<String>>,
    #[state("cooldowns")]
    cooldowns: Persistent<Cooldowns>,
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
}

/// A device that can log in to an account.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Device {
    /// The first 16 hexadecimal digits of the SHA-256 of its secret, so a device can recognize itself.
    pub id: String,
}

/// A way to log in.
#[derive(Serialize, Deserialize)]
pub enum Proof {
    Device { key: String },
    Password { name: String, hash: PasswordHash },
}

#[millet::grain(name = "kit.Account", key = text)]
impl Account {
    /// The user's own profile.
    #[client]
    async fn profile(&self) -> Profile {
        self.profile.clone()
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

    /// The linked devices.
    #[client]
    async fn devices(&self) -> Vec<Device> {
        self.devices.iter().map(|key| Device { id: device_id(key) }).collect()
    }

    /// Ends the logins of one device. The account must keep a password or another device.
    #[client]
    #[transaction]
    async fn unlink_device(&mut self, ctx: &Ctx<Self>, id: String) -> CallResult<(), KitError> {
        let key = self.devices.iter().find(|key| device_id(key) == id).cloned();
        let key = key.ok_or_else(|| Code::NotFound.error("no such device is linked"))?;
        Code::Conflict
            .unless(self.profile.login_name.is_some() || self.devices.len() > 1, "link a password first")?;
        self.devices.remove(&key);
        credential(ctx, &key)?.release().await
    }

    /// Ends the logins of all devices, as when one is lost. The account must have a password.
    #[client]
    #[transaction]
    async fn unlink_devices(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        Code::Conflict.unless(self.profile.login_name.is_some(), "link a password first")?;
        self.release_devices(ctx).await
    }

    /// Releases all credentials and names. The user's other data stays.
    #[transaction]
    async fn close(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        self.release_devices(ctx).await?;
        if self.profile.login_name.is_some() {
            self.password(ctx).await?.release().await?;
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
        let has_credential = self.profile.login_name.is_some() || !self.devices.is_empty();
        Code::Forbidden
            .unless(is_new_user || has_credential, "this account does not log in by device or password")?;
        match proof {
            Proof::Device { key } => self.bind_device(ctx, key, is_new_user).await,
            Proof::Password { name, hash } => {
                Code::Conflict
                    .unless(self.profile.login_name.is_none(), "this account has a password already")?;
                name_credential(ctx, &NameKeys::of(&name)?.into_new(ctx))?
                    .bind(ctx.text_key().to_owned(), Some(hash))
                    .await?;
                Ok(self.set_profile(ctx, Profile { login_name: Some(name), ..self.profile.clone() })?)
            }
        }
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
        self.bind_device(ctx, key, false).await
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

    /// For `kit.Login`: as `replace_password`, and unlinks all devices.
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
        self.release_devices(ctx).await
    }

    /// For `kit.Login`: makes this password the only way to log in.
    #[transaction]
    async fn recover(&mut self, ctx: &Ctx<Self>, hash: PasswordHash) -> CallResult<(), KitError> {
        self.cooldowns.link_pause_end_ms = now_ms(ctx) + LINK_PAUSE_MS;
        self.release_devices(ctx).await?;
        self.password(ctx).await?.bind(ctx.text_key().to_owned(), Some(hash)).await
    }
}

impl Account {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |account| *account.profile == Profile::default() && account.devices.is_empty());
        Ok(())
    }

    /// Within a transaction: the credential of the login name.
    async fn password(&self, ctx: &Ctx<Self>) -> CallResult<CredentialRef, KitError> {
        let keys = NameKeys::of(self.profile.require_login_name()?)?;
        if let Some(legacy) = keys.legacy {
            let legacy = name_credential(ctx, &legacy)?;
            if legacy.belongs_to(ctx.text_key().to_owned()).await? {
                return Ok(legacy);
            }
        }
        Ok(name_credential(ctx, &keys.normal)?)
    }

    async fn swap_password(
        &self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        hash: PasswordHash,
    ) -> CallResult<(), KitError> {
        let credential = self.password(ctx).await?;
        credential.require_password(checked).await?;
        credential.bind(ctx.text_key().to_owned(), Some(hash)).await
    }

    async fn bind_device(
        &mut self,
        ctx: &Ctx<Self>,
        key: String,
        is_new_user: bool,
    ) -> CallResult<(), KitError> {
        Code::Limit.unless(
            now_ms(ctx) >= self.cooldowns.link_pause_end_ms,
            "the password was just reset; try again in 20 seconds",
        )?;
        // Most guests never link a second device, and so store no cooldowns.
        if self.devices.insert(key.clone()) && !is_new_user {
            Code::Limit.unless(
                self.cooldowns.link_count < MAX_LINKS,
                "this account has linked too many devices; log in by password",
            )?;
            self.cooldowns.link_count += 1;
        }
        Code::Limit.unless(self.devices.len() <= MAX_DEVICES, "too many devices; unlink them first")?;
        credential(ctx, &key)?.bind(ctx.text_key().to_owned(), None).await
    }

    fn set_profile(&mut self, ctx: &Ctx<Self>, profile: Profile) -> Result<(), PlatformError> {
        let (old, new, index) = (self.profile.names(), profile.names(), ctx.send::<NamesService>(USERS));
        let named = |name: &String| Named { name: name.clone(), id: ctx.text_key().to_owned() };
        old.difference(&new).try_for_each(|name| index.remove(named(name)))?;
        new.difference(&old).try_for_each(|name| index.insert(named(name)))?;
        *self.profile = profile;
        Ok(())
    }

    async fn release_devices(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        for key in take(&mut *self.devices) {
            credential(ctx, &key)?.release().await?;
        }
        Ok(())
    }
}

impl Cooldowns {
    fn count_rename(&mut self, now_ms: u64) -> Result<(), KitError> {
        if now_ms >= self.rename_window_end_ms {
            (self.rename_count, self.rename_window_end_ms) = (0, now_ms + RENAMES_WINDOW_MS);
        }
        Code::Limit.unless(self.rename_count < MAX_RENAMES, "too many renames; try again in ten minutes")?;
        self.rename_count += 1;
        Ok(())
    }
}

impl Profile {
    pub(super) fn require_login_name(&self) -> Result<&str, KitError> {
        self.login_name
            .as_deref()
            .ok_or_else(|| Code::NotFound.error("this account has no password; link one"))
    }

    fn names(&self) -> BTreeSet<String> {
        self.display_name.iter().chain(&self.login_name).cloned().collect()
    }
}

fn device_id(key: &str) -> String {
    key.trim_start_matches("device:").chars().take(16).collect()
}
