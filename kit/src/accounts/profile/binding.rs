//! Binds credentials to an account and releases them. All of it runs within the account's transactions.

use std::mem::take;

use millet::all::*;

use super::{Account, Link, MAX_DEVICES, Profile, Proof, no_password};
use crate::{
    Code, KitError, Named,
    accounts::{
        credentials::{CredentialRef, credential, email_credential, link_credential, name_credential},
        passwords::PasswordHash,
        providers,
    },
    clock::now_ms,
    names::{NameKeys, NamesService, USERS},
};

/// New devices and links in an account's life. The store keeps the key of a released credential until all nodes have
/// restarted.
const MAX_LINKS: u32 = 1_000;
/// Closing an account releases all its links in one transaction.
const MAX_PROVIDERS: usize = 16;
const HAS_PASSWORD: &str = "this account has a password already";

impl Account {
    pub(super) fn credential_count(&self) -> usize {
        usize::from(self.has_password()) + self.devices.len() + self.links.len()
    }

    pub(super) fn has_password(&self) -> bool {
        (self.profile.login_name.is_some() || self.email.is_some()) && !self.imported.lacks_password
    }

    pub(super) fn has(&self, proof: &Proof) -> bool {
        match proof {
            Proof::Device { key } => self.devices.contains(key),
            Proof::Password { name, .. } | Proof::Name { name } => {
                self.profile.login_name.as_ref() == Some(name)
            }
            Proof::Email { address, .. } | Proof::Address { address } => self.email.as_ref() == Some(address),
            Proof::Provider { provider, subject, .. } => {
                self.links.iter().any(|link| link.provider == *provider && link.subject == *subject)
            }
        }
    }

    /// Refuses to unlink so many devices, or this provider, if the user could then no longer log in.
    pub(super) fn begin_unlink(
        &mut self,
        ctx: &Ctx<Self>,
        device_count: usize,
        provider: Option<&str>,
    ) -> CallResult<(), KitError> {
        let stays = |name: &str| Some(name) != provider && providers::is_declared(ctx, name);
        let can_log_in = self.has_password()
            || self.devices.len() > device_count
            || self.links.iter().any(|link| stays(&link.provider));
        Code::Conflict.unless(can_log_in, "link a password first")?;
        Ok(self.end_tokens(ctx)?)
    }

    pub(super) async fn bind(
        &mut self,
        ctx: &Ctx<Self>,
        proof: Proof,
        is_new_user: bool,
    ) -> CallResult<(), KitError> {
        let (user, is_bound) = (ctx.text_key().to_owned(), self.has(&proof));
        // Most guests never link anything else, and so store no cooldowns.
        let counts = !is_bound && !is_new_user;
        match proof {
            Proof::Device { key } => {
                self.admit_link(ctx, counts)?;
                self.devices.insert(key.clone());
                Code::Limit
                    .unless(self.devices.len() <= MAX_DEVICES, "too many devices; unlink them first")?;
                credential(ctx, &key)?.bind(user, None).await
            }
            Proof::Password { name, hash } => self.bind_name(ctx, name, Some(hash)).await,
            Proof::Name { name } => self.bind_name(ctx, name, None).await,
            Proof::Email { address, hash } => {
                Code::Conflict.unless(!self.has_password(), HAS_PASSWORD)?;
                self.bind_address(ctx, address).await?;
                self.set_password(ctx, hash).await
            }
            Proof::Address { address } => self.bind_address(ctx, address).await,
            Proof::Provider { provider, subject, shown } => {
                self.admit_link(ctx, counts)?;
                link_credential(ctx, &provider, &subject)?.bind_link(user, shown).await?;
                if !is_bound {
                    let is_first = self.links.iter().all(|link| link.provider != provider);
                    Code::Conflict
                        .unless(is_first, "another identity of this provider is linked; unlink it first")?;
                    Code::Limit
                        .unless(self.links.len() < MAX_PROVIDERS, "too many links; unlink one first")?;
                    self.links.push(Link { provider, subject, linked_ms: now_ms(ctx) });
                }
                Ok(())
            }
        }
    }

    /// The credential that has the password, or would get it: that of the login name, or else that of the address.
    pub(super) async fn password(&self, ctx: &Ctx<Self>) -> CallResult<CredentialRef, KitError> {
        let Some(name) = &self.profile.login_name else {
            return Ok(email_credential(ctx, self.email.as_deref().ok_or_else(no_password)?)?);
        };
        let keys = NameKeys::of_login(name)?;
        if let Some(legacy) = keys.legacy {
            let legacy = name_credential(ctx, &legacy)?;
            if legacy.belongs_to(ctx.text_key().to_owned()).await? {
                return Ok(legacy);
            }
        }
        Ok(name_credential(ctx, &keys.normal)?)
    }

    pub(super) async fn swap_password(
        &mut self,
        ctx: &Ctx<Self>,
        checked: PasswordHash,
        hash: PasswordHash,
    ) -> CallResult<(), KitError> {
        let credential = self.password(ctx).await?;
        credential.require_password(checked).await?;
        self.end_tokens(ctx)?;
        credential.bind(ctx.text_key().to_owned(), Some(hash)).await
    }

    pub(super) async fn set_password(
        &mut self,
        ctx: &Ctx<Self>,
        hash: PasswordHash,
    ) -> CallResult<(), KitError> {
        self.note_password(true);
        self.password(ctx).await?.bind(ctx.text_key().to_owned(), Some(hash)).await
    }

    pub(super) async fn release_devices(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        for key in take(&mut *self.devices) {
            credential(ctx, &key)?.release().await?;
        }
        Ok(())
    }

    /// Leaves only the password.
    pub(super) async fn release_devices_and_links(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        // Mutable access would store an empty state.
        if !self.links.is_empty() {
            for link in take(&mut *self.links) {
                link_credential(ctx, &link.provider, &link.subject)?.release().await?;
            }
        }
        self.release_devices(ctx).await
    }

    /// It replaces a name that was imported without a password.
    async fn bind_name(
        &mut self,
        ctx: &Ctx<Self>,
        name: String,
        hash: Option<PasswordHash>,
    ) -> CallResult<(), KitError> {
        Code::Conflict.unless(!self.has_password(), HAS_PASSWORD)?;
        if self.profile.login_name.is_some() {
            self.password(ctx).await?.release().await?;
        }
        self.note_password(hash.is_some());
        let credential = name_credential(ctx, &NameKeys::of_login(&name)?.into_new(ctx))?;
        credential.bind(ctx.text_key().to_owned(), hash).await?;
        Ok(self.set_profile(ctx, Profile { login_name: Some(name), ..self.profile.clone() })?)
    }

    async fn bind_address(&mut self, ctx: &Ctx<Self>, address: String) -> CallResult<(), KitError> {
        if let Some(own) = self.email.as_ref() {
            return Ok(Code::Conflict.unless(*own == address, "this account has another address")?);
        }
        let user = ctx.text_key().to_owned();
        email_credential(ctx, &address)?.bind(user.clone(), None).await?;
        self.note_password(self.has_password());
        *self.email = Some(address.clone());
        Ok(ctx.send::<NamesService>(USERS).insert(Named { name: address, id: user })?)
    }

    fn note_password(&mut self, has_password: bool) {
        // Mutable access would store the state for every user.
        if self.imported.lacks_password == has_password {
            self.imported.lacks_password = !has_password;
        }
    }

    fn admit_link(&mut self, ctx: &Ctx<Self>, counts: bool) -> Result<(), KitError> {
        Code::Limit.unless(
            now_ms(ctx) >= self.cooldowns.link_pause_end_ms,
            "the password was just reset; try again in 20 seconds",
        )?;
        if counts {
            Code::Limit.unless(
                self.cooldowns.link_count < MAX_LINKS,
                "this account has linked too many devices; log in by password",
            )?;
            self.cooldowns.link_count += 1;
        }
        Ok(())
    }
}
