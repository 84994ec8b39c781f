//! Adds an imported user to an account, and decides what a repeated import may change.
//!
//! The account keeps a digest of each part that an import has brought. So a repeat restores nothing that the user or
//! support has removed since, and what it brings beyond that is either added or refused.

use std::collections::BTreeSet;

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{Account, AccountService, Profile, Proof};
use crate::{
    Code, KitError,
    accounts::{passwords::PasswordHash, secrets::sha256},
};

/// Devices and links take up to 32. The rest is for names, passwords and bans that later imports replace.
const MAX_DIGESTS: usize = 64;
const DIGEST_DIGITS: usize = 24;

/// What an import has done, or would do.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ImportOutcome {
    /// The account is new.
    Created,
    /// The user was imported before, and has got what was new.
    Updated,
    /// All of it was imported before.
    Unchanged,
}

/// The ban of an imported user.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ImportedBan {
    /// When it ends, in milliseconds since 1970. `None` is for ever.
    pub until_ms: Option<u64>,
    /// What the client is told, in up to 256 bytes.
    pub message: String,
}

/// An imported user who has passed the checks.
#[derive(Clone, Serialize, Deserialize)]
pub struct Parts {
    pub proofs: Vec<Proof>,
    pub display_name: Option<String>,
    pub ban: Option<ImportedBan>,
}

/// Why an import's transaction is rolled back. A dry run does all the work, so it meets every refusal.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Rollback {
    #[error(transparent)]
    Refused(KitError),
    #[error("this was a dry run")]
    DryRun(ImportOutcome),
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Imported {
    /// Empty if an older release has imported the user.
    digests: BTreeSet<String>,
    pub lacks_password: bool,
}

impl Imported {
    pub(super) fn has_digests(&self) -> bool {
        !self.digests.is_empty()
    }
}

impl Account {
    pub(super) async fn add_parts(
        &mut self,
        ctx: &Ctx<Self>,
        parts: Parts,
    ) -> CallResult<ImportOutcome, KitError> {
        let Parts { mut proofs, display_name, ban } = parts;
        let is_new = self.is_empty();
        let is_same_user = proofs.iter().any(|proof| self.has(proof) || self.has_imported(&proof.digest()));
        Code::Conflict.unless(is_new || is_same_user, "another user has this id")?;
        let mut digests = Vec::from_iter(proofs.iter().map(Proof::digest));
        proofs.retain(|proof| self.is_new_proof(proof));
        let mut is_new_part = |part: String| {
            digests.push(digest(&part));
            !self.has_imported(&digest(&part))
        };
        let ban = ban.filter(|ban| is_new_part(format!("ban:{:?}", ban.until_ms)));
        let name =
            display_name.filter(|name| is_new_part(format!("display:{name}")) && self.is_new_name(name));
        if proofs.is_empty() && name.is_none() && ban.is_none() {
            return Ok(ImportOutcome::Unchanged);
        }
        // The other system's data may be older than a recovery, and give the account back to a thief.
        Code::Conflict.unless(
            self.profile.first_login_ms.is_none() && self.cooldowns.link_pause_end_ms == 0,
            "this user has logged in or got a new password since the import, so it can add nothing",
        )?;
        self.imported.digests.extend(digests);
        Code::Limit
            .unless(self.imported.digests.len() <= MAX_DIGESTS, "too many imports have changed this user")?;
        if name.is_some() {
            self.set_profile(ctx, Profile { display_name: name, ..self.profile.clone() })?;
        }
        for proof in proofs {
            match proof.password().filter(|_| self.has(&proof) && self.has_password()) {
                Some(hash) => self.set_password(ctx, hash.clone()).await?,
                None => self.bind(ctx, proof, true).await?,
            }
        }
        if let Some(ban) = ban {
            ctx.send::<AccountService>(ctx.key().clone()).impose_ban(ban)?;
        }
        Ok(if is_new { ImportOutcome::Created } else { ImportOutcome::Updated })
    }

    fn has_imported(&self, digest: &str) -> bool {
        self.imported.digests.contains(digest)
    }

    fn is_new_proof(&self, proof: &Proof) -> bool {
        let is_other_hash = proof.password().is_some() && self.imported.has_digests();
        !self.has_imported(&proof.digest()) && (is_other_hash || !self.has(proof))
    }

    /// Without digests, another name is most likely the user's own choice.
    fn is_new_name(&self, name: &str) -> bool {
        self.profile.display_name.as_ref().is_none_or(|own| own != name && self.imported.has_digests())
    }
}

impl Proof {
    fn password(&self) -> Option<&PasswordHash> {
        match self {
            Self::Password { hash, .. } | Self::Email { hash, .. } => Some(hash),
            Self::Device { .. } | Self::Provider { .. } | Self::Name { .. } | Self::Address { .. } => None,
        }
    }

    fn digest(&self) -> String {
        digest(&match self {
            Self::Device { key } => key.clone(),
            Self::Password { name, hash } => format!("password:{name}:{}", hash.imported_text()),
            Self::Email { address, hash } => format!("password:{address}:{}", hash.imported_text()),
            Self::Provider { provider, subject, .. } => format!("link:{provider}:{subject}"),
            Self::Name { name } => format!("name:{name}"),
            Self::Address { address } => format!("email:{address}"),
        })
    }
}

fn digest(part: &str) -> String {
    sha256(part).chars().take(DIGEST_DIGITS).collect()
}
