//! Exchanges a client's authorization code for a [`Grant`], and revokes it, with the key of the provider that is named.

use millet::{all::*, security::https::Https};

use super::{
    apple::{Apple, AppleError, Grant},
    verifier::{Verifiers, outage},
};
use crate::{Code, KitError, clock::now_ms, error::check_size};

const CODE_BYTES: usize = 1_024;
const URI_BYTES: usize = 2_048;
const NO_KEY: &str = "this provider cannot revoke tokens; give it Provider::apple_key";

/// Returns the code's subject and its grant. Without a `client_id`, the code is for the provider's first.
pub(crate) async fn exchange_code(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    code: &str,
    client_id: Option<&str>,
    redirect_uri: Option<&str>,
) -> CallResult<(String, Grant), KitError> {
    check_size("the bytes of a code", code.len(), 1..=CODE_BYTES)?;
    check_size("the bytes of a redirect_uri", redirect_uri.map_or(0, str::len), 0..=URI_BYTES)?;
    let (verifiers, https) = (ctx.resource::<Verifiers>()?, ctx.resource::<Https>()?);
    let declared = verifiers.find(provider)?;
    let (key, url, client_ids) = declared.apple_api().ok_or_else(|| Code::NotFound.error(NO_KEY))?;
    let client_id = client_ids.iter().find(|id| client_id.is_none_or(|wanted| wanted == *id));
    let client_id = client_id.ok_or_else(|| Code::Invalid.error("this provider has no such client id"))?;
    let apple = Apple { https: &https, key, url, client_id, now_ms: now_ms(ctx) };
    match apple.exchange(code, redirect_uri).await {
        Ok((subject, refresh_token)) => Ok((
            subject,
            Grant { provider: provider.to_owned(), client_id: client_id.clone(), refresh_token },
        )),
        Err(error @ AppleError::InvalidGrant) => {
            Err(Code::Forbidden.error(format!("{error}; get a new code")).into())
        }
        Err(AppleError::Unavailable(why)) => {
            tracing::error!("a code of Apple cannot be exchanged: {why}");
            Err(outage())
        }
    }
}

/// The error is for the log.
pub(crate) async fn revoke(ctx: &Ctx<impl Grain>, grant: &Grant) -> Result<(), String> {
    let verifiers = ctx.resource::<Verifiers>().map_err(|error| error.to_string())?;
    let https = ctx.resource::<Https>().map_err(|error| error.to_string())?;
    let api = verifiers.find(&grant.provider).ok().and_then(|declared| declared.apple_api());
    let (key, url, _) = api.ok_or(NO_KEY)?;
    let apple = Apple { https: &https, key, url, client_id: &grant.client_id, now_ms: now_ms(ctx) };
    apple.revoke(&grant.refresh_token).await.map_err(|error| error.to_string())
}
