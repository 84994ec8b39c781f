//! Checks a password or a provider's proof for `kit.Login`, within the limits of the address, the name and the user.

use millet::all::*;

use super::{
    Settings,
    credentials::{CredentialRef, WRONG, credential, find_name, imported_device_key},
    email,
    limits::{LimitsRef, admit_hash, of_address, pass_if_unknown},
    password_rules::{TYPED_BYTES, normalized},
    passwords::{HasherService, PasswordHash},
    profile::AccountService,
    providers::{self, Identity},
};
use crate::{
    Code, KitError,
    keys::{calling_user, user_key},
};

/// Returns the user whose name and password these are, and the stored hash.
pub(super) async fn verify(
    ctx: &Ctx<impl Grain>,
    name: &str,
    password: String,
) -> CallResult<(String, PasswordHash), KitError> {
    verify_any(ctx, name, vec![password]).await
}

/// As [`verify`], if any of these is the password. They count as one try.
pub(super) async fn verify_any(
    ctx: &Ctx<impl Grain>,
    name: &str,
    passwords: Vec<String>,
) -> CallResult<(String, PasswordHash), KitError> {
    Code::Forbidden.unless(passwords.iter().all(|password| password.len() <= TYPED_BYTES), WRONG)?;
    count_if_wrong(ctx, try_name(ctx, name, passwords)).await
}

/// As [`verify`], but a wrong password is no error.
pub(super) async fn is_password(
    ctx: &Ctx<impl Grain>,
    name: &str,
    password: String,
) -> CallResult<bool, KitError> {
    Ok(unless_wrong(verify(ctx, name, password).await)?.is_some())
}

/// The user of a secret that is too short for a new device. It can be guessed, so a miss counts as a wrong password.
pub(super) async fn imported_device_user(
    ctx: &Ctx<impl Grain>,
    secret: &str,
) -> CallResult<Option<String>, KitError> {
    let Ok(key) = imported_device_key(secret) else { return Ok(None) };
    let device = credential(ctx, &key)?;
    let check = async { Ok(device.owner().await?.ok_or_else(|| Code::Forbidden.error(WRONG))?) };
    unless_wrong(count_if_wrong(ctx, check).await)
}

/// A forged proof counts as a wrong password, since it can cost a request to the provider.
pub(super) async fn verify_proof(
    ctx: &Ctx<impl Grain>,
    provider: &str,
    proof: &str,
    attempt: Option<&str>,
) -> CallResult<Identity, KitError> {
    count_if_wrong(ctx, providers::verify(ctx, provider, proof, attempt)).await
}

/// Passes if the calling user has no password, gives it, or has just given it.
pub(crate) async fn confirm_password(
    ctx: &Ctx<impl Grain>,
    password: Option<String>,
) -> CallResult<(), KitError> {
    let account = ctx.get::<AccountService>(user_key(calling_user(ctx)?)?);
    let profile = account.profile().await.map_err(PlatformError::from)?;
    let Some(name) = profile.login() else { return Ok(()) };
    if let Some(password) = password {
        return verify(ctx, name, password).await.map(drop);
    }
    match find_name(ctx, name).await?.require_recent_password().await {
        Err(CallError::App(_)) => Err(Code::Forbidden.error("this call needs the account's password").into()),
        answer => answer,
    }
}

fn unless_wrong<T>(answer: CallResult<T, KitError>) -> CallResult<Option<T>, KitError> {
    match answer {
        Err(CallError::App(KitError { code: Code::Forbidden, .. })) => Ok(None),
        answer => answer.map(Some),
    }
}

/// Runs a check within the limit of the client's address.
async fn count_if_wrong<T>(
    ctx: &Ctx<impl Grain>,
    check: impl Future<Output = CallResult<T, KitError>>,
) -> CallResult<T, KitError> {
    let Some(address) = of_address(ctx)? else { return check.await };
    pass_if_unknown(address.admit_try().await)?;
    let answer = check.await;
    if !matches!(answer, Err(CallError::App(KitError { code: Code::Forbidden, .. }))) {
        // A lost refund costs the address one try, and must not fail a login.
        _ = LimitsRef::from((*address).clone().detached()).refund_try().await;
    }
    answer
}

/// The credential with the password for this name or address. A user who has both keeps it with the name.
async fn find_password(ctx: &Ctx<impl Grain>, name: &str) -> CallResult<CredentialRef, KitError> {
    let credential = find_name(ctx, name).await?;
    if email::is_address(name)
        && let Some(user) = credential.owner().await?
    {
        let profile = ctx.get::<AccountService>(user_key(&user)?).profile().await;
        if let Some(name) = profile.map_err(PlatformError::from)?.login_name {
            return find_name(ctx, &name).await;
        }
    }
    Ok(credential)
}

async fn try_name(
    ctx: &Ctx<impl Grain>,
    name: &str,
    passwords: Vec<String>,
) -> CallResult<(String, PasswordHash), KitError> {
    let credential = find_password(ctx, name).await?;
    let (user, stored) = credential.begin_try().await?;
    let fitting = fitting_form(ctx, &user, passwords, &stored).await;
    if fitting.is_err() {
        // The caller learns nothing of the password. The reference is detached because the deadline may have passed.
        CredentialRef::from((*credential).clone().detached())
            .refund_try()
            .await
            .map_err(PlatformError::from)?;
    }
    let password = fitting?.ok_or_else(|| Code::Forbidden.error(WRONG))?;
    let mut renewed = None;
    if stored.is_outdated(&*ctx.resource::<Settings>()?) && stored.is_renewed_by(&password) {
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
    passwords: Vec<String>,
    stored: &PasswordHash,
) -> CallResult<Option<String>, KitError> {
    admit_hash(ctx, user).await?;
    let mut forms = Vec::from_iter(passwords.into_iter().flat_map(|typed| [normalized(&typed), typed]));
    forms.dedup();
    for form in forms {
        if ctx.get::<HasherService>(0).verify(form.clone(), stored.clone()).await? {
            return Ok(Some(form));
        }
    }
    Ok(None)
}
