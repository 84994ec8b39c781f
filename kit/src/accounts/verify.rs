//! Checks a password for `kit.Login`, within the limits of the address, the name and the user.

use millet::all::*;

use super::{
    Settings,
    credentials::{CredentialRef, WRONG, find_name},
    limits::{LimitsRef, admit_hash, of_address, pass_if_unknown},
    password_rules::{TYPED_BYTES, normalized},
    passwords::{HasherService, PasswordHash},
};
use crate::{Code, KitError};

/// Returns the user whose name and password these are, and the stored hash.
pub(super) async fn verify(
    ctx: &Ctx<impl Grain>,
    name: &str,
    password: String,
) -> CallResult<(String, PasswordHash), KitError> {
    Code::Forbidden.unless(password.len() <= TYPED_BYTES, WRONG)?;
    let Some(address) = of_address(ctx)? else { return try_name(ctx, name, password).await };
    pass_if_unknown(address.admit_try().await)?;
    let answer = try_name(ctx, name, password).await;
    if !matches!(answer, Err(CallError::App(KitError { code: Code::Forbidden, .. }))) {
        // A lost refund costs the address one try, and must not fail a login.
        _ = LimitsRef::from((*address).clone().detached()).refund_try().await;
    }
    answer
}

async fn try_name(
    ctx: &Ctx<impl Grain>,
    name: &str,
    password: String,
) -> CallResult<(String, PasswordHash), KitError> {
    let credential = find_name(ctx, name).await?;
    let (user, stored) = credential.begin_try().await?;
    let fitting = fitting_form(ctx, &user, password, &stored).await;
    if fitting.is_err() {
        // The caller learns nothing of the password. The reference is detached because the deadline may have passed.
        CredentialRef::from((*credential).clone().detached())
            .refund_try()
            .await
            .map_err(PlatformError::from)?;
    }
    let password = fitting?.ok_or_else(|| Code::Forbidden.error(WRONG))?;
    let mut renewed = None;
    if stored.is_outdated(&*ctx.resource::<Settings>()?) {
        // If the workers are busy, a later login renews it.
        renewed = ctx.get::<HasherService>(0).derive(password, Some(stored.clone())).await.ok();
    }
    credential.pass_try(stored.clone(), renewed).await?;
    Ok((user, stored))
}

/// The form of the password that fits the hash: normalized, or as it is typed, which 0.1.1 hashed.
async fn fitting_form(
    ctx: &Ctx<impl Grain>,
    user: &str,
    typed: String,
    stored: &PasswordHash,
) -> CallResult<Option<String>, KitError> {
    admit_hash(ctx, user).await?;
    let mut forms = vec![normalized(&typed), typed];
    forms.dedup();
    for form in forms {
        if ctx.get::<HasherService>(0).verify(form.clone(), stored.clone()).await? {
            return Ok(Some(form));
        }
    }
    Ok(None)
}
