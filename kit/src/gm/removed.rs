//! Finds a service that an earlier build had and this one lacks. An erasure or an export would miss its data.
//!
//! A cluster never forgets a grain type, so a call gets `NoSuchGrain` only if no node has ever hosted the type.

use std::time::Duration;

use millet::{all::*, core::Service};

use super::user_data::UserData;
use crate::{Code, KitError, chat::ChatService, friends::FriendsService, purchases::PurchasesService};

/// `NoSuchGrain` comes from the caller's own node. A call of a known type without a host waits for its deadline.
const PROBE_TIME: Duration = Duration::from_millis(200);

impl UserData {
    /// Refuses if a service was removed, unless the game has abandoned its data.
    pub(super) async fn require_all_services(
        &self,
        ctx: &Ctx<impl Grain>,
        user: &Key,
    ) -> CallResult<(), KitError> {
        if self.removed(ctx, user).await.is_empty() {
            return Ok(());
        }
        // The probes of a frozen node time out too. So probe again once a call has succeeded.
        ctx.user(user).status().await?;
        let lines = self.removed(ctx, user).await.join(", ");
        let message = format!(
            "users may have data in services that this build lacks; deploy {lines} again, then send a new request"
        );
        Ok(Code::Limit.unless(lines.is_empty(), &message)?)
    }

    /// The methods of `Kit` that would bring the services back.
    async fn removed(&self, ctx: &Ctx<impl Grain>, user: &Key) -> Vec<&'static str> {
        let mut lines = Vec::new();
        if !self.has_friends && !self.abandoned.contains(&FriendsService::NAME) {
            let answer = ctx.get_with_deadline::<FriendsService>(user, PROBE_TIME).contents().await;
            lines.extend(was_hosted(&answer).then_some("Kit::friends"));
        }
        if !self.has_chat && !self.abandoned.contains(&ChatService::NAME) {
            let answer = ctx.get_with_deadline::<ChatService>(user, PROBE_TIME).contents().await;
            lines.extend(was_hosted(&answer).then_some("Kit::chat"));
        }
        if !self.has_purchases && !self.abandoned.contains(&PurchasesService::NAME) {
            let answer = ctx.get_with_deadline::<PurchasesService>(user, PROBE_TIME).account_token().await;
            lines.extend(was_hosted(&answer).then_some("Kit::shop"));
        }
        lines
    }
}

fn was_hosted<T, E>(answer: &Result<T, CallError<E>>) -> bool {
    !matches!(answer, Err(CallError::Platform(error)) if matches!(error.kind(), ErrorKind::NoSuchGrain { .. }))
}
