//! Lets users export and delete their own account, by the same export and erasure as a GM.

use millet::all::*;
use serde_json::{Value, json};

use crate::{
    KitError,
    accounts::{AccountService, confirm_password, limits_of_user},
    gm::{By, GM, GmService, UserData},
    keys::{calling_user, user_key},
};

/// Their turns overlap, and only wait for other grains.
const WORKERS: u16 = 2;

/// The grain `kit.OwnData`. Its key is ignored.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(WORKERS)))]
pub struct OwnData;

#[millet::grain(name = "kit.OwnData", key = int)]
impl OwnData {
    /// What the kit stores of the calling user, without secrets and their hashes.
    #[client(any)]
    async fn export(&self, ctx: &Ctx<Self>) -> CallResult<Value, KitError> {
        let user = calling_user(ctx)?;
        limits_of_user(ctx, user)?.admit_export().await?;
        let key = user_key(user)?;
        let mut data = ctx.resource::<UserData>()?.export(ctx, &key).await?;
        let account = ctx.get::<AccountService>(key);
        let devices = account.devices().await.map_err(PlatformError::from)?;
        let links = account.links().await.map_err(PlatformError::from)?;
        let sessions = account.sessions().await?;
        data["devices"] = json!(devices);
        data["links"] = json!(links);
        data["sessions"] = json!(sessions);
        Ok(data)
    }

    /// Kicks the calling user and erases the user's data, shortly after the answer. An account that has a password
    /// needs it, unless it was just given.
    #[client(any)]
    async fn delete(&self, ctx: &Ctx<Self>, password: Option<String>) -> CallResult<(), KitError> {
        let user = calling_user(ctx)?;
        confirm_password(ctx, password).await?;
        limits_of_user(ctx, user)?.admit_deletion().await?;
        ctx.get::<GmService>(GM).erase(By::new("the user", "own request"), user.to_owned()).await.map(drop)
    }
}
