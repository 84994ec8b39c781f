//! What outlasts a link: the ban of its erased user, and Apple's token until it is revoked.

use std::time::Duration;

use millet::{all::*, clients::Ban};
use serde::{Deserialize, Serialize};

use super::Credential;
use crate::{
    Code, KitError,
    accounts::providers::{self, Grant},
    clock::now_ms,
};

/// A ban is checked at its end, and so often before, because it may be lifted. A login asks for itself.
const BAN_CHECK_PERIOD: Duration = Duration::from_secs(7 * 24 * 3600);
/// The node that has the ban may have another time.
const CLOCK_MARGIN: Duration = Duration::from_secs(30);
/// The pause after the first failed revocation. It doubles up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_secs(60);
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3600);
/// They span 30 days, in which a studio can replace a wrong key.
const MAX_REVOCATION_TRIES: u32 = 40;
pub(super) const BANNED: &str = "this identity belongs to a banned account";

#[derive(Clone, Serialize, Deserialize)]
pub struct KeptGrant {
    pub grant: Grant,
    /// Apple takes a code once, so this recognizes a client's retry.
    pub code_digest: String,
}

impl Credential {
    /// Refuses a free identity while the ban of its erased user lasts.
    pub(super) async fn check_ban(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if self.binding.is_none()
            && let Some(ban) = self.standing_ban(ctx).await?
        {
            return Err(Code::Forbidden.error(format!("{BANNED}: {}", ban.reason)).into());
        }
        Ok(())
    }

    pub(super) async fn watch_ban(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let Some(ban) = self.standing_ban(ctx).await? else { return Ok(()) };
        let time_left = Duration::from_millis(ban.until_ms.saturating_sub(now_ms(ctx))) + CLOCK_MARGIN;
        ctx.send_after::<Credential>(ctx.key(), time_left.min(BAN_CHECK_PERIOD)).expire_ban()
    }

    /// Forgets the user once the ban has ended.
    async fn standing_ban(&mut self, ctx: &Ctx<Self>) -> Result<Option<Ban>, PlatformError> {
        let Some(user) = self.banned_user.clone() else { return Ok(None) };
        let ban = ctx.user(&user).status().await?.ban;
        if ban.is_none() {
            self.banned_user.clear(ctx).await?;
        }
        Ok(ban)
    }

    pub(super) async fn try_to_revoke(
        &mut self,
        ctx: &Ctx<Self>,
        try_count: u32,
    ) -> Result<(), PlatformError> {
        // If the identity is linked again, a revocation would end its new authorization too.
        let Some(kept) = self.grant.clone().filter(|_| self.binding.is_none()) else { return Ok(()) };
        match providers::revoke(ctx, &kept.grant).await {
            Ok(()) => {}
            Err(why) if try_count + 1 < MAX_REVOCATION_TRIES => {
                let pause = FIRST_PAUSE.saturating_mul(2u32.saturating_pow(try_count)).min(MAX_PAUSE);
                tracing::warn!(?pause, "a token of Apple is not revoked yet: {why}");
                return ctx.send_after::<Credential>(ctx.key(), pause).revoke_grant(try_count + 1);
            }
            Err(why) => tracing::error!("a token of Apple is dropped without its revocation: {why}"),
        }
        self.grant.clear(ctx).await
    }
}
