//! The methods that take a secret. They run in a pool without state, and none is `#[once]`, which would store a fast
//! hash of its arguments.

use millet::prelude::*;

use super::{
    credentials::{CredentialRef, WRONG, device_key, name_key},
    passwords::{HasherService, PASSWORD_BYTES, PasswordHash},
    profile::{AccountRef, AccountService, Proof, credential},
    signups::admit_signup,
};
use crate::{
    Code, KitError,
    keys::{calling_user, user_key},
};

/// Their turns overlap, and only wait for other grains.
const WORKERS: u16 = 16;

/// The grain `kit.Login`. Its key is ignored.
pub struct Login;

impl Grain for Login {
    type Service = LoginService;
    fn options() -> GrainOptions {
        GrainOptions::pool(WORKERS)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "kit.Login", key = int)]
impl Login {
    /// Logs in by a random secret of 32 to 256 bytes that the device keeps, and returns the user's id. An unknown secret
    /// makes a new user.
    #[client(open)]
    async fn device(&self, ctx: &Ctx<Self>, secret: String) -> Result<String, CallError<KitError>> {
        let key = device_key(&secret)?;
        let device = credential(ctx, &key)?;
        if let Some(user) = device.owner().await? {
            return log_in(ctx, user).await;
        }
        admit_signup(ctx).await?;
        let user = match new_user(ctx, Proof::Device { key }).await {
            Ok(user) => user,
            // Another call with this secret may have been faster.
            Err(error) => device.owner().await?.ok_or(error)?,
        };
        log_in(ctx, user).await
    }

    /// Makes a user with a unique name and a password of 8 to 256 bytes, logs in, and returns the user's id.
    #[client(open)]
    async fn register(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> Result<String, CallError<KitError>> {
        admit_signup(ctx).await?;
        let proof = password_proof(ctx, name, password).await?;
        log_in(ctx, new_user(ctx, proof).await?).await
    }

    /// Logs in by name and password, and returns the user's id.
    #[client(open)]
    async fn password(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> Result<String, CallError<KitError>> {
        let (user, _) = verify(ctx, &name, password).await?;
        log_in(ctx, user).await
    }

    /// Lets a further device log in as the calling user.
    #[client(any)]
    async fn link_device(&self, ctx: &Ctx<Self>, secret: String) -> Result<(), CallError<KitError>> {
        own_account(ctx)?.link(Proof::Device { key: device_key(&secret)? }, false).await
    }

    /// Gives the calling user, who has only devices, a name and a password.
    #[client(any)]
    async fn link_password(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        password: String,
    ) -> Result<(), CallError<KitError>> {
        own_account(ctx)?.link(password_proof(ctx, name, password).await?, false).await
    }

    /// Changes the calling user's password. Linked devices stay.
    #[client(any)]
    async fn change_password(
        &self,
        ctx: &Ctx<Self>,
        old: String,
        new: String,
    ) -> Result<(), CallError<KitError>> {
        let profile = own_account(ctx)?.profile().await.map_err(PlatformError::from)?;
        let (_, checked) = verify(ctx, profile.require_login_name()?, old).await?;
        let hash = ctx.get::<HasherService>(0).derive(new).await?;
        own_account(ctx)?.replace_password(checked, hash).await
    }

    /// Sets a password without the old one, for a game's own way of recovery. It also unlinks all devices and kicks the
    /// user. Repeat it after an error of the platform. Clients cannot call it.
    async fn reset_password(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        password: String,
    ) -> Result<(), CallError<KitError>> {
        let hash = ctx.get::<HasherService>(0).derive(password).await?;
        ctx.get::<AccountService>(user_key(&user)?).recover(hash).await?;
        ctx.user(&user).kick("the password was reset").await?;
        Ok(())
    }
}

async fn new_user(ctx: &Ctx<Login>, proof: Proof) -> Result<String, CallError<KitError>> {
    let user = format!("kit-{:x}", ctx.new_id().await?);
    ctx.get::<AccountService>(user_key(&user)?).link(proof, true).await?;
    Ok(user)
}

async fn password_proof(
    ctx: &Ctx<Login>,
    name: String,
    password: String,
) -> Result<Proof, CallError<KitError>> {
    // The transaction decides. This only saves the hash for a name that is taken.
    let owner = credential(ctx, &name_key(&name)?)?.owner().await?;
    Code::Conflict.unless(owner.is_none(), "this name is taken")?;
    Ok(Proof::Password { name, hash: ctx.get::<HasherService>(0).derive(password).await? })
}

/// Returns the user whose name and password these are, and the stored hash.
async fn verify(
    ctx: &Ctx<Login>,
    name: &str,
    password: String,
) -> Result<(String, PasswordHash), CallError<KitError>> {
    Code::Forbidden.unless(password.len() <= PASSWORD_BYTES, WRONG)?;
    let credential = credential(ctx, &name_key(name)?)?;
    let (user, stored) = credential.begin_try().await?;
    let is_right = ctx.get::<HasherService>(0).verify(password, stored.clone()).await;
    if is_right.is_err() {
        // The caller learns nothing of the password. The reference is detached because the deadline may have passed.
        CredentialRef::from((*credential).clone().detached())
            .refund_try()
            .await
            .map_err(PlatformError::from)?;
    }
    Code::Forbidden.unless(is_right?, WRONG)?;
    credential.pass_try(stored.clone()).await?;
    Ok((user, stored))
}

async fn log_in(ctx: &Ctx<Login>, user: String) -> Result<String, CallError<KitError>> {
    ctx.client().login(user.clone()).await?;
    Ok(user)
}

fn own_account(ctx: &Ctx<Login>) -> Result<AccountRef, KitError> {
    Ok(ctx.get::<AccountService>(user_key(calling_user(ctx)?)?))
}
