//! The support desk: a page of the console (`kit/page`), and the grain that it calls. docs/kit/desk.md is its manual.
//!
//! The desk stores nothing. It reads the users' grains, and `kit.Gm` makes and records every change.

mod order;
mod player;
mod search;

use millet::{ConsolePage, all::*, core::causes::Condition};
pub use order::Order;
pub use player::{LedgerPage, PlayerPage};
pub use search::{Found, SearchPage};

use crate::{
    Code, KitError, Named,
    chat::{self, PlayerReport},
    error::check_size,
    gm::{Act, By, GM, GmService, Record, UserData},
    keys::user_key,
    purchases::{self, Purchase, PurchasesService, RefusedPage},
};

/// The key of the pool.
pub const DESK: u64 = 0;
/// The operator in the audit log, for a call without a token.
const NO_TOKEN: &str = "console";
/// The reason in the audit log, for a search or a look at a user.
const LOOK_REASON: &str = "support desk";
/// The page draws ids of 32 digits.
const ID_BYTES: usize = 64;
const REUSED_ID: &str = "another order or person has used this id; look at the changes by staff, \
                         and send the order with a new id if it is still needed";

/// The pool `kit.Desk`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(4)))]
pub struct Desk;

#[millet::grain(name = "kit.Desk", key = int)]
impl Desk {
    /// The users with this id or receipt, and up to 50 whose name begins with it. For more, pass `next` as `after`.
    async fn search(
        &self,
        ctx: &Ctx<Self>,
        text: String,
        after: Option<Named>,
    ) -> CallResult<SearchPage, KitError> {
        let page = search::find(ctx, text.trim(), after).await?;
        record_look(ctx, None, Act::Find { prefix: text.trim().to_owned() }).await?;
        Ok(page)
    }

    /// What the desk shows of a user, but for the lists that have pages.
    async fn player(&self, ctx: &Ctx<Self>, user: String) -> CallResult<PlayerPage, KitError> {
        search::require_user(ctx, &user).await?;
        let page = player::read(ctx, &user).await?;
        record_look(ctx, Some(user), Act::Inspect).await?;
        Ok(page)
    }

    /// Up to 20 entries of a user's ledger, newest first. For more, pass the last id as `before`.
    async fn ledger(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        before: Option<u64>,
    ) -> CallResult<LedgerPage, KitError> {
        player::ledger(ctx, &user, before).await
    }

    /// Up to 20 purchases of a user, newest first. For more, pass the last number as `before`.
    async fn purchases(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        before: Option<u64>,
    ) -> CallResult<Vec<Purchase>, KitError> {
        let user = user_key(&user)?;
        if !ctx.resource::<UserData>()?.has_purchases {
            return Ok(Vec::new());
        }
        ctx.get::<PurchasesService>(user).list(before).await
    }

    /// Up to 20 refusals of genuine purchases, newest first: all, or those with this user or receipt. For more, pass the
    /// last id as `before`. `None` in a game without a shop.
    async fn refused(
        &self,
        ctx: &Ctx<Self>,
        text: Option<String>,
        before: Option<u64>,
    ) -> CallResult<Option<RefusedPage>, KitError> {
        if !ctx.resource::<UserData>()?.has_purchases {
            return Ok(None);
        }
        Ok(Some(purchases::refused(ctx, text, before).await?))
    }

    /// Up to 20 open reports by players, oldest first. For more, pass the last id as `after`. `None` in a game without chat.
    async fn reports(
        &self,
        ctx: &Ctx<Self>,
        after: Option<u64>,
    ) -> CallResult<Option<Vec<PlayerReport>>, KitError> {
        if !ctx.resource::<UserData>()?.has_chat {
            return Ok(None);
        }
        Ok(Some(chat::open_reports(ctx).page(after.unwrap_or(0)).await.map_err(PlatformError::from)?))
    }

    /// Up to 50 records of the audit log about a user, newest first. For more, pass the last id as `before`.
    async fn history(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        before: Option<u64>,
    ) -> CallResult<Vec<Record>, KitError> {
        user_key(&user)?;
        Ok(ctx.get::<GmService>(GM).audit(Some(user), before).await.map_err(PlatformError::from)?)
    }

    /// Carries out an order, and records it under the name of the caller's token. For 24 hours, a retry with the same
    /// `id` of 1 to 64 bytes gets the same record, and another order with that id is a `conflict`.
    async fn submit(
        &self,
        ctx: &Ctx<Self>,
        id: String,
        user: String,
        reason: String,
        order: Order,
    ) -> CallResult<Record, KitError> {
        check_size("the bytes of the id", id.len(), 1..=ID_BYTES)?;
        Code::Invalid.unless(!reason.trim().is_empty(), "give a reason")?;
        let (by, token) = actor(ctx, reason.trim());
        by.check()?;
        let needs_player = order.needs_player(&user);
        let act = order.into_act(&*ctx.resource::<UserData>()?)?;
        if needs_player {
            search::require_user(ctx, &user).await?;
        }
        let gm = ctx.get::<GmService>(GM);
        let mut record = gm.act_for_desk(id, by, token, user, act).await.map_err(explain_reuse)?;
        if !record.is_done {
            // The page shows a ban at once. If this fails, the send in the record's commit carries it out.
            record.is_done = gm.carry_out(record.id, None).await.is_ok();
        }
        Ok(record)
    }
}

/// Hosts the desk, and adds its page to the console.
pub(crate) fn install(node: NodeBuilder) -> NodeBuilder {
    let page = ConsolePage::new("desk", "Support desk", include_str!("../../page/main.js"))
        .file("desk.css", include_str!("../../page/desk.css"))
        .file("forms.js", include_str!("../../page/forms.js"))
        .file("lists.js", include_str!("../../page/lists.js"))
        .file("parts.js", include_str!("../../page/parts.js"))
        .file("player.js", include_str!("../../page/player.js"))
        .file("queues.js", include_str!("../../page/queues.js"))
        .method::<desk::Search>()
        .method::<desk::Player>()
        .method::<desk::Ledger>()
        .method::<desk::Purchases>()
        .method::<desk::Refused>()
        .method::<desk::Reports>()
        .method::<desk::History>()
        .method::<desk::Submit>();
    node.resource(chat::HasDesk).grain::<Desk>().error_codes::<DeskService, KitError>().console_page(page)
}

/// `#[once]` refuses a reused id with an error of the platform, which would reach the desk's caller as `Unknown`.
fn explain_reuse(error: CallError<KitError>) -> CallError<KitError> {
    if let CallError::Platform(cause) = &error
        && matches!(cause.kind(), ErrorKind::BadArgument { .. })
        && cause.has_condition(Condition::RequestIdReused)
    {
        return Code::Conflict.error(REUSED_ID).into();
    }
    error
}

/// Who acts, and the verified name of the token. The caller can choose neither.
fn actor(ctx: &Ctx<Desk>, reason: &str) -> (By, Option<String>) {
    let token = ctx.caller().map(|caller| caller.name);
    (By::new(token.as_deref().unwrap_or(NO_TOKEN), reason), token)
}

async fn record_look(ctx: &Ctx<Desk>, user: Option<String>, act: Act) -> CallResult<(), KitError> {
    let (by, token) = actor(ctx, LOOK_REASON);
    ctx.get::<GmService>(GM).record_look(by, token, user, act).await
}
