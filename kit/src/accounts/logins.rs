//! The methods that take a secret. They run in a pool without state, and none is `#[once]`, which would store a fast
//! hash of its arguments.

use std::collections::BTreeSet;

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    Settings, apple_code,
    credentials::{credential, device_key, find_name, link_credential},
    import::{ImportReport, ImportedUser},
    limits::{admit_hash, of_address, of_user, pass_if_unknown},
    password_rules::normalized,
    passwords::{HasherService, PasswordHash},
    profile::{AccountRef, AccountService, ImportOutcome, Profile, Proof, no_password},
    providers::Identity,
    refresh::RefreshToken,
    secrets::check_attempt,
    verify::{confirm_password, imported_device_user, is_password, verify, verify_any, verify_proof},
};
use crate::{
    Code, KitError,
    keys::{calling_user, user_key},
    names::new_name,
};

/// Their turns overlap, and only wait for other grains.
const WORKERS: u16 = 16;

/// The grain `kit.Login`. Its key is ignored.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(WORKERS)))]
pub struct Login;

/// The answer of `by_device` and `by_provider`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeviceLogin {
    /// The user's id.
    pub user: String,
    /// Whether this call has made the user.
    pub created: bool,
}

/// The answer of `refresh`.
#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refreshed {
    /// The user's id.
    pub user: String,
    /// The next refresh token.
    pub token: String,
}

#[millet::grain(name = "kit.Login", key = int)]
impl Login {
    /// Logs in by a random secret of 32 to 256 bytes that the device keeps. An unknown secret makes a new user if
    /// `create` is true, and is refused with `not_found` otherwise.
    #[client(open)]
    async fn by_device(
        &self,
        ctx: &Ctx<Self>,
        secret: String,
        create: bool,
    ) -> CallResult<DeviceLogin, KitError> {
        let (user, created) = device_user(ctx, &secret, create).await?;
        Ok(DeviceLogin { user: log_in(ctx, user).await?, created })
    }

    /// As `by_device` with `create`. It returns only the user's id.
    #[client(open)]
    async fn device(&self, ctx: &Ctx<Self>, secret: String) -> CallResult<String, KitError> {
        log_in(ctx, device_user(ctx, &secret, true).await?.0).await
    }

    /// Makes a user with a unique name and a password, logs in, and returns the user's id. A guest who is logged in
    /// calls `link_password` instead.
    #[client(open)]
    async fn register(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> CallResult<String, KitError> {
        let password = NewPassword::check(ctx, &new_name(&name)?, &password)?;
        admit_signup(ctx).await?;
        let proof = password_proof(ctx, name, password).await?;
        log_in(ctx, new_user(ctx, proof).await?).await
    }

    /// Logs in by name and password, and returns the user's id. An imported e-mail address stands for the name.
    #[client(open)]
    async fn password(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> CallResult<String, KitError> {
        let (user, _) = verify(ctx, &name, password).await?;
        log_in(ctx, user).await
    }

    /// The route `by_provider`: logs in by a provider's token or ticket. An identity without a link makes a new user if
    /// `create` is true, and is refused with `not_found` otherwise. A used proof counts only with the `attempt` of its
    /// first use: a random secret of 16 to 128 bytes that the client keeps.
    #[client(open)]
    #[formerly(by_provider)]
    async fn by_provider_with(
        &self,
        ctx: &Ctx<Self>,
        provider: String,
        proof: String,
        create: bool,
        attempt: Option<String>,
    ) -> CallResult<DeviceLogin, KitError> {
        Code::Conflict.unless(
            ctx.client().user().is_none(),
            "you are logged in; call link_provider, or log out first",
        )?;
        let shown = verify_proof(ctx, &provider, &proof, attempt.as_deref()).await?;
        let (user, created) = linked_user(ctx, shown, create).await?;
        Ok(DeviceLogin { user: log_in(ctx, user).await?, created })
    }

    /// Logs in by a refresh token, and returns the next one. `attempt` is random text of 16 to 128 bytes: store it
    /// before the call, and send it again until an answer has come. While the user is connected elsewhere, the call is
    /// refused with `conflict` unless `take_over` is true.
    #[client(open)]
    async fn refresh(
        &self,
        ctx: &Ctx<Self>,
        token: String,
        attempt: String,
        take_over: bool,
    ) -> CallResult<Refreshed, KitError> {
        check_attempt(&attempt)?;
        Code::Conflict.unless(ctx.client().user().is_none(), "you are logged in already")?;
        let user = RefreshToken::parse(&token)?.user;
        let token = ctx.get::<AccountService>(user_key(&user)?).rotate(token, attempt, take_over).await?;
        Ok(Refreshed { user: log_in(ctx, user).await?, token })
    }

    /// Revokes a refresh token, and those that have followed it. It ends no connection.
    #[client(open)]
    async fn revoke(&self, ctx: &Ctx<Self>, token: String) -> CallResult<(), KitError> {
        let token = RefreshToken::parse(&token)?;
        ctx.get::<AccountService>(user_key(&token.user)?).end_session(token.id()).await
    }

    /// The route `link_provider`: lets an identity at a provider log in as the calling user. An account that has a
    /// password needs it, unless it was just given. With `attempt`, the client can log in by the same proof later.
    #[client(any)]
    #[formerly(link_provider)]
    async fn link_provider_with(
        &self,
        ctx: &Ctx<Self>,
        provider: String,
        proof: String,
        password: Option<String>,
        attempt: Option<String>,
    ) -> CallResult<(), KitError> {
        of_user(ctx, calling_user(ctx)?)?.admit_proof().await?;
        let shown = verify_proof(ctx, &provider, &proof, attempt.as_deref()).await?;
        confirm_password(ctx, password).await?;
        pass_if_unknown(link_credential(ctx, &provider, &shown.subject)?.require_no_ban().await)?;
        own_account(ctx)?.link(provider_proof(shown), false).await
    }

    /// Exchanges the authorization code of a Sign in with Apple for a token, which is revoked when the calling user's
    /// link ends. A web page also gives its `client_id` and `redirect_uri`.
    #[client(any)]
    async fn keep_apple_code(
        &self,
        ctx: &Ctx<Self>,
        provider: String,
        code: String,
        client_id: Option<String>,
        redirect_uri: Option<String>,
    ) -> CallResult<(), KitError> {
        apple_code::keep(ctx, &provider, &code, client_id.as_deref(), redirect_uri.as_deref()).await
    }

    /// Makes the account of another system's user, or adds what a repeat brings. A dry run stores nothing. Clients
    /// cannot call it.
    #[idempotent]
    async fn import_user(
        &self,
        ctx: &Ctx<Self>,
        user: ImportedUser,
        dry_run: bool,
    ) -> CallResult<ImportReport, KitError> {
        user.store(ctx, dry_run).await
    }

    /// As `import_user`. It logs the notes, and returns false if nothing has changed.
    async fn import(&self, ctx: &Ctx<Self>, user: ImportedUser) -> CallResult<bool, KitError> {
        let id = user.id.clone();
        let ImportReport { outcome, notes } = user.store(ctx, false).await?;
        if !notes.is_empty() {
            tracing::warn!(user = id, ?notes, "a user is imported with notes");
        }
        Ok(outcome != ImportOutcome::Unchanged)
    }

    /// Lets a further device log in as the calling user. If the account has a password, the user must have given it in the
    /// last five minutes.
    #[client(any)]
    async fn link_device(&self, ctx: &Ctx<Self>, secret: String) -> CallResult<(), KitError> {
        let (account, key) = (own_account(ctx)?, device_key(&secret)?);
        if let Some(name) = profile(&account).await?.login()
            && credential(ctx, &key)?.owner().await?.as_deref() != ctx.client().user()
        {
            pass_if_unknown(find_name(ctx, name).await?.require_recent_password().await)?;
        }
        account.link(Proof::Device { key }, false).await
    }

    /// Checks the calling user's password, and lets a further device log in.
    #[client(any)]
    async fn add_device(
        &self,
        ctx: &Ctx<Self>,
        secret: String,
        password: String,
    ) -> CallResult<(), KitError> {
        let (account, key) = (own_account(ctx)?, device_key(&secret)?);
        let (_, checked) = verify(ctx, profile(&account).await?.require_login()?, password).await?;
        account.add_device(checked, key).await
    }

    /// Gives the calling user, who has only devices, a name and a password.
    #[client(any)]
    async fn link_password(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> CallResult<(), KitError> {
        let account = own_account(ctx)?;
        let profile = profile(&account).await?;
        let is_own_name =
            profile.login_name.as_ref() == Some(&new_name(&name).unwrap_or_else(|_| name.clone()));
        // The transaction decides. This saves the hash, and lets the retry after a lost answer pass.
        if profile.login().is_some() {
            let is_retry = is_own_name && is_password(ctx, &name, password).await?;
            return Ok(Code::Conflict.unless(is_retry, "this account has a password already")?);
        }
        let imported_name = profile.login_name.filter(|_| is_own_name);
        let checked_name = imported_name.clone().map_or_else(|| new_name(&name), Ok)?;
        let password = NewPassword::check(ctx, &checked_name, &password)?;
        admit_hash(ctx, calling_user(ctx)?).await?;
        let proof = match imported_name {
            Some(name) => Proof::Password { name, hash: password.hash(ctx).await? },
            None => password_proof(ctx, name, password).await?,
        };
        account.link(proof, false).await
    }

    /// Changes the calling user's password. Linked devices stay.
    #[client(any)]
    async fn change_password(&self, ctx: &Ctx<Self>, old: String, new: String) -> CallResult<(), KitError> {
        let (checked, hash) = old_and_new_hash(ctx, old, &new).await?;
        own_account(ctx)?.replace_password(checked, hash).await
    }

    /// Changes the calling user's password and unlinks all providers and devices, also the caller's own.
    #[client(any)]
    async fn change_password_and_unlink(
        &self,
        ctx: &Ctx<Self>,
        old: String,
        new: String,
    ) -> CallResult<(), KitError> {
        let (checked, hash) = old_and_new_hash(ctx, old, &new).await?;
        own_account(ctx)?.replace_credentials(checked, hash).await
    }

    /// Sets a password without the old one, for a game's own way of recovery. It also unlinks all devices and providers,
    /// and kicks the user. Repeat it after an error of the platform. Clients cannot call it.
    async fn reset_password(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        password: String,
    ) -> CallResult<(), KitError> {
        let account = ctx.get::<AccountService>(user_key(&user)?);
        let profile = profile(&account).await?;
        let password =
            NewPassword::check(ctx, profile.name_or_address().ok_or_else(no_password)?, &password)?;
        account.recover(password.hash(ctx).await?).await?;
        ctx.user(&user).kick("the password was reset").await?;
        Ok(())
    }
}

impl LoginRef {
    /// As [`by_provider_with`](Self::by_provider_with), without an attempt.
    ///
    /// # Errors
    /// The same.
    pub async fn by_provider(
        &self,
        provider: String,
        proof: String,
        create: bool,
    ) -> CallResult<DeviceLogin, KitError> {
        self.by_provider_with(provider, proof, create, None).await
    }

    /// As [`link_provider_with`](Self::link_provider_with), without an attempt.
    ///
    /// # Errors
    /// The same.
    pub async fn link_provider(
        &self,
        provider: String,
        proof: String,
        password: Option<String>,
    ) -> CallResult<(), KitError> {
        self.link_provider_with(provider, proof, password, None).await
    }
}

/// A normalized password that meets the game's rules.
struct NewPassword(String);

impl NewPassword {
    fn check(ctx: &Ctx<Login>, name: &str, typed: &str) -> CallResult<Self, KitError> {
        ctx.resource::<Settings>()?.rules.check(name, typed)?;
        Ok(Self(normalized(typed)))
    }

    async fn hash(self, ctx: &Ctx<Login>) -> CallResult<PasswordHash, KitError> {
        ctx.get::<HasherService>(0).derive(self.0, None).await
    }
}

/// Returns the device's user, and whether this call has made it.
async fn device_user(ctx: &Ctx<Login>, secret: &str, create: bool) -> CallResult<(String, bool), KitError> {
    let key = match device_key(secret) {
        Ok(key) => key,
        Err(error) => return Ok((imported_device_user(ctx, secret).await?.ok_or(error)?, false)),
    };
    let device = credential(ctx, &key)?;
    if let Some(user) = device.owner().await? {
        return Ok((user, false));
    }
    Code::NotFound.unless(create, "this device is linked to no account")?;
    admit_signup(ctx).await?;
    match new_user(ctx, Proof::Device { key }).await {
        Ok(user) => Ok((user, true)),
        // Another call with this secret may have been faster.
        Err(error) => Ok((device.owner().await?.ok_or(error)?, false)),
    }
}

/// Returns the identity's user, and whether this call has made it.
async fn linked_user(
    ctx: &Ctx<Login>,
    shown: Identity,
    create: bool,
) -> CallResult<(String, bool), KitError> {
    let link = link_credential(ctx, &shown.provider, &shown.subject)?;
    if let Some(user) = link.use_proof(shown.clone()).await? {
        return Ok((user, false));
    }
    Code::NotFound.unless(create, "this identity is linked to no account")?;
    admit_signup(ctx).await?;
    match new_user(ctx, provider_proof(shown.clone())).await {
        Ok(user) => Ok((user, true)),
        // Another call for this identity may have been faster.
        Err(error) => Ok((link.use_proof(shown).await?.ok_or(error)?, false)),
    }
}

fn provider_proof(shown: Identity) -> Proof {
    Proof::Provider { provider: shown.provider.clone(), subject: shown.subject.clone(), shown: Some(shown) }
}

async fn admit_signup(ctx: &Ctx<Login>) -> CallResult<(), KitError> {
    // The gateway would refuse the login, and the new account would keep the name or the device.
    Code::Conflict.unless(
        ctx.client().user().is_none(),
        "you are logged in; call link_password or link_device, or log out to make another account",
    )?;
    match of_address(ctx)? {
        Some(address) => address.admit().await,
        None => Ok(()),
    }
}

async fn new_user(ctx: &Ctx<Login>, proof: Proof) -> CallResult<String, KitError> {
    let user = format!("kit-{:x}", ctx.new_id().await?);
    ctx.get::<AccountService>(user_key(&user)?).link(proof, true).await?;
    Ok(user)
}

async fn password_proof(
    ctx: &Ctx<Login>,
    typed: String,
    password: NewPassword,
) -> CallResult<Proof, KitError> {
    let name = new_name(&typed)?;
    // The transaction decides between new names. This saves the hash, and finds the names under legacy keys.
    for spelling in BTreeSet::from([&typed, &name]) {
        let owner = find_name(ctx, spelling).await?.owner().await?;
        Code::Conflict.unless(owner.is_none(), "this name is taken")?;
    }
    Ok(Proof::Password { name, hash: password.hash(ctx).await? })
}

async fn old_and_new_hash(
    ctx: &Ctx<Login>,
    old: String,
    new: &str,
) -> CallResult<(PasswordHash, PasswordHash), KitError> {
    let profile = profile(&own_account(ctx)?).await?;
    let name = profile.require_login()?;
    let next = NewPassword::check(ctx, name, new)?;
    // After a lost answer, the retry finds the new password in place.
    let (_, checked) = verify_any(ctx, name, vec![old, new.to_owned()]).await?;
    Ok((checked, next.hash(ctx).await?))
}

async fn profile(account: &AccountRef) -> Result<Profile, PlatformError> {
    Ok(account.profile().await?)
}

async fn log_in(ctx: &Ctx<Login>, user: String) -> CallResult<String, KitError> {
    ctx.client().login(user.clone()).await?;
    Ok(user)
}

fn own_account(ctx: &Ctx<Login>) -> Result<AccountRef, KitError> {
    Ok(ctx.get::<AccountService>(user_key(calling_user(ctx)?)?))
}
