//! Keeps Apple's token with a user's link, so that releasing the link can revoke it.

use millet::all::*;

use super::{
    credentials::{KeptGrant, link_credential},
    limits::of_user,
    profile::AccountService,
    providers,
    secrets::sha256,
};
use crate::{
    Code, KitError,
    keys::{calling_user, user_key},
};

/// Exchanges an authorization code of the calling user.
pub(super) async fn keep(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    code: &str,
    client_id: Option<&str>,
    redirect_uri: Option<&str>,
) -> CallResult<(), KitError> {
    let user = calling_user(ctx)?;
    of_user(ctx, user)?.admit_proof().await?;
    let links = ctx.get::<AccountService>(user_key(user)?).links().await.map_err(PlatformError::from)?;
    let link = links.into_iter().find(|link| link.provider == provider);
    let link = link.ok_or_else(|| Code::NotFound.error("no such provider is linked"))?;
    let (credential, code_digest) = (link_credential(ctx, provider, &link.subject)?, sha256(code));
    if credential.has_code(code_digest.clone()).await? {
        return Ok(());
    }
    let (subject, grant) = providers::exchange_code(ctx, provider, code, client_id, redirect_uri).await?;
    Code::Forbidden
        .unless(subject == link.subject, "this code is of another identity than the linked one")?;
    credential.keep_grant(KeptGrant { grant, code_digest }).await
}
