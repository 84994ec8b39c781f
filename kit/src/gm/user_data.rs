//! Where a user's data is, in the installed services and in the game's own grains: to show it, and to erase it.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use millet::{all::*, clients::UserStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Gm;
use crate::{
    Goods, KitError,
    accounts::{AccountService, Profile},
    chat,
    erasure::{erase_grain, interrupted},
    friends,
    mail::{Mail, MailboxService},
    matchmaking::SeekerService,
    org::{MemberService, Membership},
    purchases,
    rank::{
        RankService,
        index::{ScoreIndexService, bucket},
        unindexed_boards,
    },
    wallet::WalletService,
};

/// What `inspect` shows of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// Sessions, rooms and ban.
    pub status: UserStatus,
    /// If accounts are installed.
    pub profile: Option<Profile>,
    /// The wallet.
    pub goods: Goods,
    /// The mailbox.
    pub mail: Vec<Mail>,
    /// The user's org.
    pub membership: Option<Membership>,
    /// The keys of the boards on which the user has a score, up to 1,000.
    #[serde(default)]
    pub boards: BTreeSet<String>,
    /// The answers of the game's own methods, by `TYPE.METHOD`; `{"error": …}` for one that has failed.
    pub game: BTreeMap<String, Value>,
}

/// The resource that says what is installed.
#[derive(Clone, Default)]
pub(crate) struct UserData {
    pub has_accounts: bool,
    pub has_orgs: bool,
    pub has_queues: bool,
    pub has_boards: bool,
    pub has_purchases: bool,
    pub has_friends: bool,
    pub has_chat: bool,
    /// The grain types of services that are removed for good.
    pub abandoned: Vec<&'static str>,
    /// Grain types, each with a method.
    pub inspected: Vec<(&'static str, &'static str)>,
    pub erased: Vec<Erase>,
}

type Erase = for<'a> fn(&'a Ctx<Gm>, &'a Key) -> BoxFuture<'a, Result<(), PlatformError>>;

impl UserData {
    pub(crate) async fn report(&self, ctx: &Ctx<impl Grain>, user: &Key) -> Result<Report, PlatformError> {
        let mut report = Report {
            status: ctx.user(user).status().await?,
            profile: None,
            goods: ctx.get::<WalletService>(user.clone()).goods().await?,
            mail: ctx.get::<MailboxService>(user.clone()).contents().await?,
            membership: None,
            boards: BTreeSet::new(),
            game: BTreeMap::new(),
        };
        if self.has_accounts {
            report.profile = Some(ctx.get::<AccountService>(user.clone()).profile().await?);
        }
        if self.has_orgs {
            report.membership = ctx.get::<MemberService>(user.clone()).membership().await?;
        }
        if self.has_boards {
            let id = user.to_string();
            report.boards = ctx.get::<ScoreIndexService>(bucket(&id)).boards(id).await?;
        }
        let caller = ctx.resource::<JsonCaller>()?;
        for (service, method) in &self.inspected {
            let shown =
                match caller.call(service, &user.to_string(), method, "", ctx.deadline_left() / 2).await {
                    Ok(answer) => serde_json::from_str(&answer).unwrap_or(Value::String(answer)),
                    Err(error) => json!({ "error": error.to_string() }),
                };
            report.game.insert(format!("{service}.{method}"), shown);
        }
        Ok(report)
    }

    /// Erases the user's own grains. Every step is safe to repeat.
    pub(super) async fn erase_grains(&self, ctx: &Ctx<Gm>, user: &Key) -> CallResult<(), KitError> {
        // Another build may have recorded the erasure.
        self.require_all_services(ctx, user).await?;
        if self.has_accounts {
            ctx.get::<AccountService>(user.clone()).close().await?;
        }
        end_sessions(ctx, user).await?;
        if self.has_friends {
            friends::erase(ctx, user).await?;
        }
        if self.has_chat {
            chat::erase(ctx, user).await?;
        }
        if self.has_purchases {
            // It needs the wallet's receipts.
            purchases::erase(ctx, user).await?;
        }
        if self.has_queues {
            ctx.get::<SeekerService>(user.clone()).leave().await?;
            erase_grain::<SeekerService>(ctx, user).await?;
        }
        if self.has_orgs {
            // An org's last member gets its treasury, which always fits into an empty wallet.
            erase_grain::<WalletService>(ctx, user).await?;
            ctx.get::<MemberService>(user.clone()).leave().await?;
            ctx.get::<MemberService>(user.clone()).forget_org_history().await?;
            erase_grain::<MemberService>(ctx, user).await?;
        }
        if self.has_accounts {
            erase_grain::<AccountService>(ctx, user).await?;
        }
        for erase in &self.erased {
            erase(ctx, user).await?;
        }
        erase_grain::<MailboxService>(ctx, user).await?;
        ctx.get::<MailboxService>(user.clone()).skip_bulletin().await?;
        Ok(erase_grain::<WalletService>(ctx, user).await?)
    }

    /// Sends the user's removal to those of one page of boards that the index lacks, and returns the page's last key.
    /// After the last page it sends it to the index, which by then has heard from every board that was skipped.
    pub(super) async fn erase_scores(
        &self,
        ctx: &Ctx<Gm>,
        user: &str,
        after: Option<String>,
    ) -> Result<Option<String>, PlatformError> {
        if !self.has_boards {
            return Ok(None);
        }
        let after = after.as_deref().map(Key::text).transpose()?;
        let (boards, last) = unindexed_boards(ctx, after).await.map_err(interrupted)?;
        for board in boards {
            ctx.send::<RankService>(board).remove(user.to_owned())?;
        }
        if last.is_none() {
            ctx.send::<ScoreIndexService>(bucket(user)).remove_scores(user.to_owned())?;
        }
        Ok(last.map(|board| board.to_string()))
    }
}

/// Ends the sessions, and erases what Millet keeps of them.
/// Fails until the `left` methods have run, which could write to an erased grain. The message is then tried again.
async fn end_sessions(ctx: &Ctx<Gm>, user: &Key) -> Result<(), PlatformError> {
    ctx.user(user).kick("this account is erased").await?;
    if !ctx.user(user).forget().await? {
        return Err(ErrorKind::Unavailable { what: "the user's session has not ended yet".into() }.into());
    }
    Ok(())
}
