//! A user of another system, and the checks that come before `kit.Account` stores one.

use std::collections::BTreeMap;

use millet::all::*;
use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization as _;

use super::{
    credentials::{find_name, imported_device_key, link_credential},
    email,
    limits::{is_unknown_method, pass_if_unknown},
    passwords::PasswordHash,
    profile::{AccountService, ImportOutcome, ImportedBan, MAX_DEVICES, Parts, Proof, Rollback},
    providers,
};
use crate::{
    Code, KitError,
    clock::now_ms,
    error::check_size,
    keys::user_key,
    names::{imported_display_name, imported_login_name},
};

/// The platform's limit for what a banned client is told.
const BAN_BYTES: usize = 256;
/// It is in 1973. An earlier end of a ban was meant in seconds.
const MIN_UNTIL_MS: u64 = 100_000_000_000;

/// The argument of `import`. It needs a login name, an address, a device or a link.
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
    /// The e-mail address that goes with the password. Other users never see it.
    pub email: Option<String>,
    /// A hash by bcrypt, Argon2, PBKDF2 or Firebase's scrypt. docs/kit/import.md has their forms.
    pub password_hash: Option<String>,
    /// The secrets of the user's devices.
    pub devices: Vec<String>,
    /// The user's subject at each provider.
    pub links: BTreeMap<String, String>,
    /// It takes effect shortly after the answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ban: Option<ImportedBan>,
}

/// The answer of `import_user`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ImportReport {
    /// What was done, or would be.
    pub outcome: ImportOutcome,
    /// What is changed or left out so that the account is not lost.
    pub notes: Vec<String>,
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

    pub(super) async fn store(
        self,
        ctx: &Ctx<impl Grain>,
        dry_run: bool,
    ) -> CallResult<ImportReport, KitError> {
        let (account, mut notes) = (ctx.get::<AccountService>(user_key(&self.id)?), Vec::new());
        Code::Invalid.unless(!self.id.starts_with("kit-"), "only the kit makes ids that begin with kit-")?;
        let parts = Parts {
            proofs: self.proofs(ctx, &mut notes)?,
            display_name: self.shown_name(&mut notes),
            ban: self.standing_ban(now_ms(ctx), &mut notes).map_err(in_field("ban"))?,
        };
        for proof in &parts.proofs {
            self.require_free(ctx, proof).await?;
        }
        let outcome = match account.import_parts(parts.clone(), dry_run).await {
            Ok(outcome) | Err(CallError::App(Rollback::DryRun(outcome))) => outcome,
            Err(CallError::App(Rollback::Refused(error))) => return Err(error.into()),
            // During an upgrade, an older node still takes the users that it can read.
            Err(CallError::Platform(error))
                if is_unknown_method(&error) && !dry_run && parts.ban.is_none() =>
            {
                let is_new = account.import(parts.proofs, parts.display_name).await?;
                if is_new { ImportOutcome::Created } else { ImportOutcome::Unchanged }
            }
            Err(CallError::Platform(error)) => return Err(error.into()),
        };
        Ok(ImportReport { outcome, notes })
    }

    /// The transaction sees neither the names under legacy keys nor whether a ban has ended.
    async fn require_free(&self, ctx: &Ctx<impl Grain>, proof: &Proof) -> CallResult<(), KitError> {
        let (field, name) = match proof {
            Proof::Password { name, .. } | Proof::Name { name } => ("login_name", name),
            Proof::Email { address, .. } | Proof::Address { address } => ("email", address),
            Proof::Provider { provider, subject, .. } => {
                return pass_if_unknown(link_credential(ctx, provider, subject)?.require_no_ban().await);
            }
            Proof::Device { .. } => return Ok(()),
        };
        match find_name(ctx, name).await?.owner().await? {
            Some(owner) if owner != self.id => {
                Err(Code::Conflict.error(format!("{field}: it is taken by the user {owner}")).into())
            }
            _ => Ok(()),
        }
    }

    fn proofs(&self, ctx: &Ctx<impl Grain>, notes: &mut Vec<String>) -> Result<Vec<Proof>, KitError> {
        let mut proofs = self.name_proofs(ctx, notes)?;
        check_size("the number of devices", self.devices.len(), 0..=MAX_DEVICES)?;
        for secret in &self.devices {
            proofs.push(Proof::Device { key: imported_device_key(secret).map_err(in_field("devices"))? });
        }
        for (provider, typed) in &self.links {
            let subject = providers::read_subject(ctx, provider, typed);
            let subject = subject.map_err(in_field(&format!("links.{provider}")))?;
            proofs.push(Proof::Provider { provider: provider.clone(), subject, shown: None });
        }
        Code::Invalid
            .unless(!proofs.is_empty(), "a user needs a login name, an address, a device or a link")?;
        if self.password_hash.is_none() && self.devices.is_empty() && self.links.is_empty() {
            notes.push("without a password, a device or a link, the user needs reset_password".into());
        }
        Ok(proofs)
    }

    /// A name or an address that the kit cannot take is left out, unless the password has no other.
    fn name_proofs(&self, ctx: &Ctx<impl Grain>, notes: &mut Vec<String>) -> Result<Vec<Proof>, KitError> {
        let hash = self.password_hash.as_ref().map(|hash| PasswordHash::import(ctx, hash.trim()));
        let hash = hash.transpose().map_err(in_field("password_hash"))?;
        let name =
            self.login_name.as_deref().map(|name| imported_login_name(name).map_err(in_field("login_name")));
        let address = self.email.as_deref().map(|text| checked_address(text).map_err(in_field("email")));
        let has_login = name.iter().chain(&address).any(Result::is_ok);
        let mut usable = |checked: Option<Result<String, KitError>>| match checked.transpose() {
            Err(error) if has_login || hash.is_none() => {
                notes.push(format!("left out {error}"));
                Ok(None)
            }
            checked => checked,
        };
        let (name, mut address) = (usable(name)?, usable(address)?);
        let first = match (name, hash) {
            (Some(name), Some(hash)) => Some(Proof::Password { name, hash }),
            (Some(name), None) => Some(Proof::Name { name }),
            (None, Some(hash)) => {
                let alone = || Code::Invalid.error("password_hash goes with login_name or email");
                Some(Proof::Email { address: address.take().ok_or_else(alone)?, hash })
            }
            (None, None) => None,
        };
        Ok(first.into_iter().chain(address.map(|address| Proof::Address { address })).collect())
    }

    fn shown_name(&self, notes: &mut Vec<String>) -> Option<String> {
        let typed = self.display_name.as_deref()?;
        let name = imported_display_name(typed);
        let kept = name.as_deref().unwrap_or_default();
        if !typed.trim().nfc().eq(kept.chars()) {
            notes.push(format!("display_name: it becomes \"{kept}\""));
        }
        name
    }

    fn standing_ban(&self, now_ms: u64, notes: &mut Vec<String>) -> Result<Option<ImportedBan>, KitError> {
        let Some(ban) = &self.ban else { return Ok(None) };
        check_size("the bytes of the message", ban.message.len(), 0..=BAN_BYTES)?;
        let until_ms = ban.until_ms.unwrap_or(u64::MAX);
        Code::Invalid.unless(until_ms >= MIN_UNTIL_MS, "until_ms counts milliseconds since 1970")?;
        if until_ms <= now_ms {
            notes.push("left out ban: it has ended".into());
            return Ok(None);
        }
        Ok(Some(ban.clone()))
    }
}

fn checked_address(text: &str) -> Result<String, KitError> {
    let rule = "an e-mail address is local@domain in up to 254 bytes, without spaces, < or >";
    Code::Invalid.unless(email::is_address(text.trim()), rule)?;
    Ok(text.trim().to_owned())
}

fn in_field(field: &str) -> impl Fn(KitError) -> KitError {
    move |error| error.code.error(format!("{field}: {error}"))
}
