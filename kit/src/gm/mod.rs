//! Tools for game masters, on the `api` port for the tokens that the kit names. No client can call them.
//!
//! No act takes effect without its record in the audit log. Goods and mail change in one transaction with the record.
//! Bans and erasures cannot, so the record's commit holds a send that carries them out.

mod audit;
mod export;
mod removed;
mod user_data;

use std::time::Duration;

pub use audit::{Act, By, Record};
use millet::all::*;
pub use user_data::Report;
pub(crate) use user_data::UserData;

use crate::{
    Code, Goods, KitError, Named,
    accounts::AccountService,
    chat,
    clock::now_ms,
    error::check_size,
    keys::user_key,
    mail::{BULLETIN, BulletinService, Letter, MailboxService},
    names::{NamesService, USERS},
    purchases,
    wallet::{Memo, WalletService, with_memo},
};

/// The key of the one grain. Any other would be a second audit log, and is refused.
pub const GM: u64 = 0;
/// Records in one answer.
const PAGE_RECORDS: usize = 50;
/// The platform's limit for what a banned client is told.
const MESSAGE_BYTES: usize = 256;

/// The grain `kit.Gm/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::default()), activate = Self::check_key)]
pub struct Gm {
    #[state("log", never_restored)]
    log: PagedTable<u64, Record>,
    #[state("ids_by_user", never_restored)]
    ids_by_user: PagedTable<(String, u64), ()>,
    /// For each user, the newest ban or unban that was carried out.
    #[state("last_ban_ids", never_restored)]
    last_ban_ids: PagedTable<String, u64>,
}

#[millet::grain(name = "kit.Gm", key = int)]
impl Gm {
    /// Up to 50 users whose login or display name begins with `prefix`. For more, pass the last result as `after`.
    async fn find(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        prefix: String,
        after: Option<Named>,
    ) -> CallResult<Vec<Named>, KitError> {
        Code::NotFound
            .unless(ctx.resource::<UserData>()?.has_accounts, "users have no names; install Kit::accounts")?;
        let found = ctx.get::<NamesService>(USERS).search(prefix.clone(), after).await?;
        self.perform(ctx, by, None, Act::Find { prefix }).await?;
        Ok(found)
    }

    /// Shows a user's data.
    async fn inspect(&mut self, ctx: &Ctx<Self>, by: By, user: String) -> CallResult<Report, KitError> {
        let report = ctx.resource::<UserData>()?.report(ctx, &user_key(&user)?).await?;
        self.perform(ctx, by, Some(user), Act::Inspect).await?;
        Ok(report)
    }

    /// Adds goods to a user's wallet.
    #[once]
    #[transaction]
    async fn grant(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        user: String,
        goods: Goods,
    ) -> CallResult<Record, KitError> {
        self.perform(ctx, by, Some(user), Act::Grant { goods }).await
    }

    /// Takes goods from a user's wallet.
    #[once]
    #[transaction]
    async fn revoke(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        user: String,
        goods: Goods,
    ) -> CallResult<Record, KitError> {
        self.perform(ctx, by, Some(user), Act::Revoke { goods }).await
    }

    /// Mails a letter to one user.
    #[once]
    #[transaction]
    async fn mail(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        user: String,
        letter: Letter,
    ) -> CallResult<Record, KitError> {
        self.perform(ctx, by, Some(user), Act::Mail { letter }).await
    }

    /// Mails a letter to all users. The record has the `number` for `recall`.
    #[once]
    #[transaction]
    async fn mail_all(&mut self, ctx: &Ctx<Self>, by: By, letter: Letter) -> CallResult<Record, KitError> {
        let number = ctx.get::<BulletinService>(BULLETIN).post(letter.clone()).await?;
        self.perform(ctx, by, None, Act::MailAll { letter, number }).await
    }

    /// Stops a letter to all. Users who have fetched it keep it.
    #[once]
    #[transaction]
    async fn recall(&mut self, ctx: &Ctx<Self>, by: By, number: u64) -> CallResult<Record, KitError> {
        self.perform(ctx, by, None, Act::Recall { number }).await
    }

    /// Kicks a user and refuses logins for so many seconds, shortly after the answer. The client is told `message`.
    #[once]
    async fn ban(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        user: String,
        seconds: u64,
        message: String,
    ) -> CallResult<Record, KitError> {
        check_ban(seconds, &message)?;
        self.perform(ctx, by, Some(user), Act::Ban { seconds, message }).await
    }

    /// Lifts a ban, shortly after the answer.
    #[once]
    async fn unban(&mut self, ctx: &Ctx<Self>, by: By, user: String) -> CallResult<Record, KitError> {
        self.perform(ctx, by, Some(user), Act::Unban).await
    }

    /// Kicks a user and erases the user's data, shortly after the answer. The audit log and a ban stay.
    /// `limit` if the game has had friends, chat or a shop, and this build lacks it.
    #[once]
    async fn erase(&mut self, ctx: &Ctx<Self>, by: By, user: String) -> CallResult<Record, KitError> {
        ctx.resource::<UserData>()?.require_all_services(ctx, &user_key(&user)?).await?;
        self.perform(ctx, by, Some(user), Act::Erase).await
    }

    /// Up to 50 records, about one user or all, newest first. For more, pass the last id as `before`.
    async fn audit(&self, user: Option<String>, before: Option<u64>) -> Result<Vec<Record>, PlatformError> {
        let before = before.unwrap_or(u64::MAX);
        let Some(user) = user else {
            return Ok(self
                .log
                .range_rev(..before, PAGE_RECORDS)
                .await?
                .into_iter()
                .map(|(_, record)| record)
                .collect());
        };
        let mut records = Vec::new();
        for ((_, id), ()) in
            self.ids_by_user.range_rev((user.clone(), 0)..(user, before), PAGE_RECORDS).await?
        {
            records.extend(self.log.get(&id).await?);
        }
        Ok(records)
    }

    /// Carries out a recorded act. The grain sends this to itself, for an erasure once more for each page of boards.
    async fn carry_out(
        &mut self,
        ctx: &Ctx<Self>,
        id: u64,
        after_board: Option<String>,
    ) -> CallResult<(), KitError> {
        let Some(record) = self.log.get(&id).await?.filter(|record| !record.is_done) else { return Ok(()) };
        let (user, data) = (record.user.as_deref().unwrap_or_default(), ctx.resource::<UserData>()?);
        match &record.act {
            // An operator has retried it after a newer one.
            Act::Ban { .. } | Act::Unban if self.last_ban_ids.get(user).await? > Some(id) => {}
            Act::Ban { seconds, message } => {
                ctx.user(user).ban(Duration::from_secs(*seconds), message).await?;
                self.last_ban_ids.insert(user.to_owned(), id).await?;
            }
            Act::Unban => {
                ctx.user(user).unban().await?;
                self.last_ban_ids.insert(user.to_owned(), id).await?;
            }
            Act::Erase => {
                if after_board.is_none() {
                    crate::accounts::keep_ban(ctx, user).await?;
                    data.erase_grains(ctx, &user_key(user)?).await?;
                }
                if let Some(last) = data.erase_scores(ctx, user, after_board).await? {
                    return Ok(ctx.send::<Gm>(GM).carry_out(id, Some(last))?);
                }
            }
            done => debug_assert!(!done.is_deferred()),
        }
        self.log.insert(id, Record { is_done: true, ..record }).await?;
        Ok(())
    }

    /// For `kit.Desk`, which has checked the act and verified `token`. All tokens share the ids, so a retry under
    /// another token is refused, and does not count again.
    #[once(id)]
    #[transaction]
    async fn act_for_desk(
        &mut self,
        ctx: &Ctx<Self>,
        id: String,
        by: By,
        token: Option<String>,
        user: String,
        act: Act,
    ) -> CallResult<Record, KitError> {
        Code::Invalid.unless(!id.is_empty(), "an order needs an id")?;
        self.perform_as(ctx, by, token, Some(user).filter(|user| !user.is_empty()), act).await
    }

    /// For `kit.Desk`: records a search, or a look at a user.
    async fn record_look(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        token: Option<String>,
        user: Option<String>,
        act: Act,
    ) -> CallResult<(), KitError> {
        Code::Invalid.unless(matches!(act, Act::Find { .. } | Act::Inspect), "this act is no look")?;
        self.perform_as(ctx, by, token, user, act).await.map(drop)
    }
}

impl Gm {
    async fn check_key(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() == GM { Ok(()) } else { Err(format!("call kit.Gm with the key {GM}")) }
    }

    async fn perform(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        user: Option<String>,
        act: Act,
    ) -> CallResult<Record, KitError> {
        let token = ctx.caller().map(|caller| caller.name);
        self.perform_as(ctx, by, token, user, act).await
    }

    /// Carries out an act that needs no answer from another grain, and records every act.
    async fn perform_as(
        &mut self,
        ctx: &Ctx<Self>,
        by: By,
        token: Option<String>,
        user: Option<String>,
        act: Act,
    ) -> CallResult<Record, KitError> {
        by.check()?;
        let id = self.log.len() as u64 + 1;
        let memo = |cause| Memo::new(cause).party(&by.operator).note(format!("audit record {id}"));
        match (act.clone(), user.as_deref().map(user_key).transpose()?) {
            (Act::Grant { goods }, Some(user)) => with_memo(ctx, user, &memo("grant")).credit(goods).await?,
            (Act::Revoke { goods }, Some(user)) => with_memo(ctx, user, &memo("revoke")).debit(goods).await?,
            (Act::Mail { letter }, Some(user)) => ctx.get::<MailboxService>(user).deliver(letter).await?,
            (Act::Reverse { entry }, Some(user)) => {
                let reversal =
                    ctx.get::<WalletService>(user).reverse(entry, format!("audit record {id}")).await?;
                if let Some(other) = reversal.counterpart {
                    self.ids_by_user.insert((other.user, id), ()).await?;
                }
            }
            (Act::Refund { shop, receipt }, Some(user)) => refund(ctx, &user, shop, &receipt).await?,
            (Act::Rename { name }, Some(user)) => rename(ctx, user, name).await?,
            (Act::Assign { shop, receipt }, Some(user)) => {
                purchases::assign(ctx, user.to_string(), shop, receipt).await?;
            }
            (Act::AllowSandbox { seconds, count }, _) => {
                purchases::allow_sandbox(ctx, user.clone(), seconds, count).await?;
            }
            (Act::RemoveMessage { report }, Some(user)) => chat::remove_reported(ctx, report, &user).await?,
            (Act::CloseReport { report }, Some(user)) => {
                chat::open_reports(ctx).close(report, user.to_string()).await?
            }
            (Act::Recall { number }, _) => ctx.get::<BulletinService>(BULLETIN).recall(number).await?,
            _ if act.is_deferred() => ctx.send::<Gm>(GM).carry_out(id, None)?,
            _ => {}
        }
        if let Some(user) = &user {
            self.ids_by_user.insert((user.clone(), id), ()).await?;
        }
        let record = Record { id, at_ms: now_ms(ctx), by, token, user, is_done: !act.is_deferred(), act };
        self.log.insert(id, record.clone()).await?;
        Ok(record)
    }
}

pub(crate) fn check_ban(seconds: u64, message: &str) -> Result<(), KitError> {
    check_size("the bytes of the message", message.len(), 0..=MESSAGE_BYTES)?;
    Code::Invalid.unless(seconds > 0, "a ban must last at least a second")
}

/// Within a transaction, so a refusal rolls back the refund of another user's purchase.
async fn refund(ctx: &Ctx<Gm>, user: &Key, shop: String, receipt: &str) -> CallResult<(), KitError> {
    Code::NotFound
        .unless(ctx.resource::<UserData>()?.has_purchases, "there are no purchases; install Kit::shop")?;
    let unknown = || Code::NotFound.error("no purchase has this receipt; check the shop and the id");
    let buyer = purchases::refund(ctx, shop, receipt).await?.ok_or_else(unknown)?.user;
    Ok(Code::NotFound.unless(buyer == Some(user.to_string()), "this user has no such purchase")?)
}

async fn rename(ctx: &Ctx<Gm>, user: Key, name: String) -> CallResult<(), KitError> {
    Code::NotFound
        .unless(ctx.resource::<UserData>()?.has_accounts, "users have no names; install Kit::accounts")?;
    ctx.get::<AccountService>(user).set_display_name(name).await.map(drop)
}

/// Opens the tools, but not the methods for grains, to these tokens.
pub(crate) fn open_to(node: NodeBuilder, tokens: &[&str]) -> NodeBuilder {
    node.open_to::<gm::Find>(tokens)
        .open_to::<gm::Inspect>(tokens)
        .open_to::<gm::Grant>(tokens)
        .open_to::<gm::Revoke>(tokens)
        .open_to::<gm::Mail>(tokens)
        .open_to::<gm::MailAll>(tokens)
        .open_to::<gm::Recall>(tokens)
        .open_to::<gm::Ban>(tokens)
        .open_to::<gm::Unban>(tokens)
        .open_to::<gm::Erase>(tokens)
        .open_to::<gm::Audit>(tokens)
}
