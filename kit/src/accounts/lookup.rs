//! What other services and a game's grains ask about users. `kit.Account` itself must not call these.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use millet::all::*;

use super::{
    Settings,
    credentials::{find_name, link_credential},
    email,
    profile::AccountService,
    providers,
};
use crate::{Code, KitError, keys::user_key, names::NameKeys};

/// Accounts that one turn reads at a time.
const PARALLEL_READS: usize = 32;

/// Whether this user has a way to log in, or has logged in, and is not erased. It also works within a transaction.
///
/// # Errors
/// `invalid` for an id that no user can have.
pub async fn exists(ctx: &Ctx<impl Grain>, user: &str) -> CallResult<bool, KitError> {
    ctx.get::<AccountService>(user_key(user)?).exists().await
}

/// The display names of those of these users who have one. Without `Kit::accounts` nobody has. Not for a transaction.
///
/// # Errors
/// Those of a call, for any of the accounts.
pub async fn display_names(
    ctx: &Ctx<impl Grain>,
    users: Vec<String>,
) -> Result<BTreeMap<String, String>, PlatformError> {
    let mut names = BTreeMap::new();
    if !is_installed(ctx) {
        return Ok(names);
    }
    let users = Vec::from_iter(BTreeSet::from_iter(users));
    for batch in users.chunks(PARALLEL_READS) {
        let reads = Vec::from_iter(batch.iter().map(|user| with_name(ctx, user.clone())));
        names.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(names)
}

/// The user who has this login name or imported e-mail address, in any spelling. Not for a transaction.
///
/// # Errors
/// Those of a call.
pub async fn user_by_name(ctx: &Ctx<impl Grain>, login_name: &str) -> CallResult<Option<String>, KitError> {
    if NameKeys::of_login(login_name).is_err() && !email::is_address(login_name) {
        return Ok(None);
    }
    find_name(ctx, login_name).await?.owner().await
}

/// The user who has linked this identity of a provider. A Steam id may be in any notation. Not for a transaction.
///
/// # Errors
/// `not_found` for a provider that is not declared, and those of a call.
pub async fn user_by_link(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    subject: &str,
) -> CallResult<Option<String>, KitError> {
    let subject = match providers::read_subject(ctx, provider, subject) {
        // Older releases have imported any text.
        Err(KitError { code: Code::Invalid, .. }) => subject.to_owned(),
        read => read?,
    };
    link_credential(ctx, provider, &subject)?.owner().await
}

pub(crate) fn is_installed(ctx: &Ctx<impl Grain>) -> bool {
    ctx.resource::<Settings>().is_ok()
}

async fn with_name(ctx: &Ctx<impl Grain>, user: String) -> Result<Option<(String, String)>, PlatformError> {
    let Ok(key) = user_key(&user) else { return Ok(None) };
    Ok(ctx.get::<AccountService>(key).display_name().await?.map(|name| (user, name)))
}
