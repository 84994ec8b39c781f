//! Lets a ban outlast its user's erasure, after which the same identity would otherwise get a new account.

use millet::all::*;

use super::{
    credentials::link_credential, limits::pass_if_unknown, lookup::is_installed, profile::AccountService,
};
use crate::{KitError, keys::user_key};

/// Marks the links of a banned user. Call it before the account is closed. It is safe to repeat.
pub(crate) async fn keep_ban(ctx: &Ctx<impl Grain>, user: &str) -> CallResult<(), KitError> {
    if !is_installed(ctx) || ctx.user(user).status().await?.ban.is_none() {
        return Ok(());
    }
    for link in ctx.get::<AccountService>(user_key(user)?).links().await.map_err(PlatformError::from)? {
        pass_if_unknown(
            link_credential(ctx, &link.provider, &link.subject)?.keep_ban(user.to_owned()).await,
        )?;
    }
    Ok(())
}
