//! A user of another system, and the checks that come before `kit.Account` stores one.

use std::collections::BTreeMap;

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    credentials::{device_key, find_name},
    email,
    passwords::PasswordHash,
    profile::{AccountService, MAX_DEVICES, Proof},
    providers,
};
use crate::{Code, KitError, error::check_size, keys::user_key, names::new_name};

/// The argument of `import`. It needs at least one way to log in.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ImportedUser {
    /// The user's id, which stays. It must not begin with `kit-`.
    pub id: String,
    /// The name that other users see.
    pub display_name: Option<String>,
    /// The unique name that goes with the password.
    pub login_name: Option<String>,
    /// The e-mail address that goes with the password, instead of a login name. Other users never see it.
    pub email: Option<String>,
    /// A bcrypt hash, or an Argon2 hash as a PHC string.
    pub password_hash: Option<String>,
    /// The secrets of the user's devices.
    pub devices: Vec<String>,
    /// The user's subject at each provider.
    pub links: BTreeMap<String, String>,
}

impl ImportedUser {
    /// A user who has only an id so far.
    pub fn new(id: impl Into<String>) -> Self {
        Self { id: id.into(), ..Self::default() }
    }

    /// Adds a login name and the hash of its password.
    #[must_use]
    pub fn password(self, login_name: impl Into<String>, hash: impl Into<String>) -> Self {
        Self { login_name: Some(login_name.into()), password_hash: Some(hash.into()), ..self }
    }

    /// Adds an e-mail address and the hash of its password.
    #[must_use]
    pub fn email_password(self, address: impl Into<String>, hash: impl Into<String>) -> Self {
        Self { email: Some(address.into()), password_hash: Some(hash.into()), ..self }
    }

    pub(super) async fn store(self, ctx: &Ctx<impl Grain>) -> CallResult<bool, KitError> {
        let account = ctx.get::<AccountService>(user_key(&self.id)?);
        Code::Invalid.unless(!self.id.starts_with("kit-"), "only the kit makes ids that begin with kit-")?;
        let proofs = self.proofs(ctx)?;
        // The transaction does not see the names under legacy keys.
        if let Some(name) = self.login_name.as_ref().or(self.email.as_ref()) {
            let owner = find_name(ctx, name).await?.owner().await?;
            Code::Conflict
                .unless(owner.is_none_or(|owner| owner == self.id), "this name or address is taken")?;
        }
        account.import(proofs, self.display_name.as_deref().map(new_name).transpose()?).await
    }

    fn proofs(&self, ctx: &Ctx<impl Grain>) -> Result<Vec<Proof>, KitError> {
        let mut proofs = match (&self.login_name, &self.email, &self.password_hash) {
            (Some(name), None, Some(hash)) => {
                Code::Invalid
                    .unless(!name.contains('@'), "give an e-mail address as email, not as login_name")?;
                vec![Proof::Password { name: new_name(name)?, hash: PasswordHash::import(ctx, hash)? }]
            }
            (None, Some(address), Some(hash)) => {
                Code::Invalid.unless(
                    email::is_address(address),
                    "an e-mail address is local@domain in up to 254 bytes, without spaces, < or >",
                )?;
                vec![Proof::Email { address: address.clone(), hash: PasswordHash::import(ctx, hash)? }]
            }
            (None, None, None) => Vec::new(),
            _ => return Err(Code::Invalid.error("password_hash goes with either login_name or email")),
        };
        check_size("the number of devices", self.devices.len(), 0..=MAX_DEVICES)?;
        for secret in &self.devices {
            proofs.push(Proof::Device { key: device_key(secret)? });
        }
        for (provider, subject) in self.links.clone() {
            let is_declared = providers::is_declared(ctx, &provider);
            Code::NotFound
                .unless(is_declared, "a link names an unknown provider; declare it with Kit::provider")?;
            check_size("the bytes of a subject", subject.len(), 1..=255)?;
            proofs.push(Proof::Provider { provider, subject, shown: None });
        }
        Code::Invalid.unless(!proofs.is_empty(), "a user needs a password, a device or a link")?;
        Ok(proofs)
    }
}
