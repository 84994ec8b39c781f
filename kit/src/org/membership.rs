//! A user's side of an org. The grain's key is the actor of every method, and `#[client]` lets only that user call it.

use std::{
    collections::BTreeMap,
    mem::{replace, take},
};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    guild::{Audience, Details, OrgRef, OrgService, Summary},
    history::OrgHistory,
    roster::{Request, Role},
};
use crate::{
    Code, Goods, KitError, Named,
    keys::{sharded, user_key},
    names::{NameKeys, NamesService, ORGS, may_be_key, new_name},
    wallet::{Memo, check_tradable, with_memo},
};

/// Orgs that a user can ever found. The store keeps the key of an ended one until all nodes have restarted.
const MAX_FOUNDED: u32 = 500;

/// The grain `kit.Member/USER`.
#[derive(Grain)]
#[grain(options = sharded())]
pub struct Member {
    #[state("membership")]
    membership: Persistent<Option<Membership>>,
    #[state("founded")]
    founded: Persistent<u32>,
    #[state("former_orgs")]
    history: Persistent<OrgHistory>,
}

/// The one org that a user is in, or has applied to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Membership {
    /// The org's key.
    pub org: String,
    /// The user's role in it.
    pub role: Role,
}

#[millet::grain(name = "kit.Member", key = text)]
impl Member {
    /// The user's org and role. As a view, it shows when the user is accepted, promoted or kicked.
    #[client]
    #[view]
    async fn membership(&self) -> Option<Membership> {
        self.membership.clone()
    }

    /// Up to 50 orgs whose names begin with `prefix`, in any case. For more, pass the last result as `after`.
    #[client]
    async fn search(
        &self,
        ctx: &Ctx<Self>,
        prefix: String,
        after: Option<Named>,
    ) -> CallResult<Vec<Named>, KitError> {
        ctx.get::<NamesService>(ORGS).search(prefix, after).await
    }

    /// The leader, size and description of any org.
    #[client]
    async fn summary(&self, ctx: &Ctx<Self>, name: String) -> CallResult<Summary, KitError> {
        let (first, keys) = org_keys(&name);
        if let Some(first) = first {
            match ctx.get::<OrgService>(&first).summary().await {
                Err(CallError::App(KitError { code: Code::NotFound, .. })) => {}
                answer => return answer,
            }
        }
        ctx.get::<OrgService>(&keys?.normal).summary().await
    }

    /// The roster and treasury of the user's org.
    #[client]
    async fn details(&self, ctx: &Ctx<Self>) -> CallResult<Details, KitError> {
        let details = self.own_org(ctx)?.details().await?;
        let is_member = details.roster.get(ctx.text_key()).is_some_and(|seat| seat.role >= Role::Member);
        Code::Forbidden.unless(is_member, "only members see the details")?;
        Ok(details)
    }

    /// Makes an org, with the user as its leader.
    #[client]
    #[once]
    #[transaction]
    async fn found(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<(), KitError> {
        self.check_free()?;
        Code::Limit.unless(*self.founded < MAX_FOUNDED, "you have founded too many orgs; apply to one")?;
        *self.founded += 1;
        let shown = new_name(&name)?;
        Code::Conflict.unless(
            shown == name || !exists(ctx, &org_key(ctx, &name).await?).await?,
            "this name is taken",
        )?;
        self.ask(ctx, org_key(ctx, &shown).await?, Request::Found(shown)).await
    }

    /// Applies to an org. An open one makes the user a member at once.
    #[client]
    #[once]
    #[transaction]
    async fn apply(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<(), KitError> {
        self.check_free()?;
        self.ask(ctx, org_key(ctx, &name).await?, Request::Apply).await
    }

    /// Makes an applicant a member. For officers.
    #[client]
    #[once]
    #[transaction]
    async fn accept(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.ask(ctx, self.own()?.org, Request::Accept(user)).await
    }

    /// Declines an applicant, or removes a member of a lower role. For officers.
    #[client]
    #[once]
    #[transaction]
    async fn kick(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.ask(ctx, self.own()?.org, Request::Kick(user)).await
    }

    /// Promotes or demotes a member. For the leader, who becomes an officer by naming another leader.
    #[client]
    #[once]
    #[transaction]
    async fn set_role(&mut self, ctx: &Ctx<Self>, user: String, role: Role) -> CallResult<(), KitError> {
        self.ask(ctx, self.own()?.org, Request::SetRole(user, role)).await
    }

    /// Leaves the org, or withdraws the application. The last member ends the org, and gets its treasury.
    #[client]
    #[once]
    #[transaction]
    async fn leave(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let Ok(own) = self.own() else { return Ok(()) };
        self.ask(ctx, own.org, Request::Leave).await
    }

    /// Moves goods from the user's wallet to the treasury. It refuses goods that cannot be traded.
    #[client]
    #[once]
    #[transaction]
    async fn deposit(&mut self, ctx: &Ctx<Self>, goods: Goods) -> CallResult<(), KitError> {
        check_tradable(ctx, &goods)?;
        let org = self.own_org_as(ctx, Role::Member).await?;
        let memo = Memo::new("deposit").party(org.key()?.to_string());
        with_memo(ctx, ctx.key().clone(), &memo).debit(goods.clone()).await?;
        org.credit(goods).await
    }

    /// Moves goods from the treasury to a member's wallet. For the leader.
    #[client]
    #[once]
    #[transaction]
    async fn pay_out(&mut self, ctx: &Ctx<Self>, user: String, goods: Goods) -> CallResult<(), KitError> {
        let org = self.own_org(ctx)?;
        let wallet = with_memo(ctx, user_key(&user)?, &Memo::new("pay_out").party(org.key()?.to_string()));
        org.require(ctx.text_key().to_owned(), Role::Leader).await?;
        org.require(user, Role::Member).await?;
        org.debit(goods.clone()).await?;
        wallet.credit(goods).await
    }

    /// Opens the org to every user who applies, or closes it. For the leader.
    #[client]
    #[once]
    #[transaction]
    async fn set_open(&mut self, ctx: &Ctx<Self>, is_open: bool) -> CallResult<(), KitError> {
        self.own_org_as(ctx, Role::Leader).await?.set_open(is_open).await
    }

    /// Replaces the org's description, which has up to 500 characters. For officers.
    #[client]
    #[once]
    #[transaction]
    async fn set_description(&mut self, ctx: &Ctx<Self>, text: String) -> CallResult<(), KitError> {
        self.own_org_as(ctx, Role::Officer).await?.set_description(text).await
    }

    /// As `kick`, and the user cannot apply again. It also bans a user who has left lately. For officers.
    #[client]
    #[once]
    #[transaction]
    async fn ban(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        let (key, org) = (user_key(&user)?, self.own()?.org);
        self.ask(ctx, org.clone(), Request::Ban(user)).await?;
        let founding = self.own_org(ctx)?.founding().await?;
        ctx.get::<Member>(key).record_ban(org, founding).await
    }

    /// Lets a banned user apply again. For officers.
    #[client]
    #[once]
    #[transaction]
    async fn unban(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.own_org_as(ctx, Role::Officer).await?.unban(user).await
    }

    /// The users whom the org has banned, each with the time in milliseconds since 1970. For officers.
    #[client]
    async fn bans(&self, ctx: &Ctx<Self>) -> CallResult<BTreeMap<String, u64>, KitError> {
        Code::Forbidden.unless(self.own()?.role >= Role::Officer, "only officers see the bans")?;
        self.own_org(ctx)?.bans().await
    }

    /// For `kit.Chat`: the members of the org that the user is in, or has applied to.
    #[transaction]
    async fn audience(&self, ctx: &Ctx<Self>) -> CallResult<Audience, KitError> {
        self.own_org(ctx)?.audience().await
    }

    /// The orgs that the user has left, and those that have banned the user.
    async fn org_history(&self) -> OrgHistory {
        self.history.clone()
    }

    /// For the user's erasure: removes that history, and the user from those orgs' bans.
    async fn forget_org_history(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if *self.history != OrgHistory::default() {
            for org in take(&mut *self.history).banned_from {
                ctx.send::<OrgService>(&org).erase_ban(ctx.text_key().to_owned())?;
            }
        }
        Ok(())
    }

    /// For an officer's transaction. It refuses a stranger's ban, which would let any client store data under any id.
    #[transaction(join)]
    async fn record_ban(&mut self, ctx: &Ctx<Self>, org: String, founding: u64) -> CallResult<(), KitError> {
        if self.membership.is_none() && self.history.left.is_empty() {
            ctx.deactivate_when_idle();
        }
        Code::NotFound
            .unless(self.history.has_left(&org, founding), "this user has not been in the org lately")?;
        self.history.banned_from.push(org);
        Ok(())
    }

    /// The org sends this. It removes one entry, because the org may have banned the user again meanwhile.
    async fn record_unban(&mut self, org: String) {
        if let Some(at) = self.history.banned_from.iter().position(|other| *other == org) {
            self.history.banned_from.remove(at);
        }
    }

    /// Passes the org on if this heir is banned. It follows as a send, because a transaction cannot read bans.
    async fn check_heir(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if self.is_leader()
            && ctx.user(ctx.text_key()).status().await?.ban.is_some()
            && let Some(next) = self.own_org(ctx)?.successor().await.map_err(PlatformError::from)?
        {
            ctx.send::<Member>(ctx.key()).pass_on(next)?;
        }
        Ok(())
    }

    /// Makes `next` the leader, and this heir a member. The grain sends this to itself.
    #[transaction]
    async fn pass_on(&mut self, ctx: &Ctx<Self>, next: String) -> CallResult<(), KitError> {
        if self.is_leader() { self.ask(ctx, self.own()?.org, Request::PassOn(next)).await } else { Ok(()) }
    }

    /// For another member's transaction.
    #[transaction(join)]
    async fn assign(&mut self, membership: Option<Membership>) {
        self.set_membership(membership, None);
    }

    /// As `assign`, for an org whose founding is known.
    #[transaction(join)]
    async fn assign_within(&mut self, membership: Option<Membership>, founding: u64) {
        self.set_membership(membership, Some(founding));
    }
}

impl Member {
    async fn ask(&mut self, ctx: &Ctx<Self>, org: String, request: Request) -> CallResult<(), KitError> {
        let actor = ctx.text_key();
        user_key(actor)?;
        let is_succession = matches!(request, Request::Leave | Request::PassOn(_));
        let grain = ctx.get::<OrgService>(&org);
        let changes = grain.change(actor.to_owned(), request).await?;
        // A node of 0.1.1 lacks the method, and the call would abort the transaction.
        let needs_founding =
            changes.iter().any(|(_, role)| role.is_none()) && !ctx.detached().has_old_nodes();
        let founding = if needs_founding { Some(grain.founding().await?) } else { None };
        for (user, role) in changes {
            if is_succession && role == Some(Role::Leader) {
                ctx.send::<Member>(user_key(&user)?).check_heir()?;
            }
            let membership = role.map(|role| Membership { org: org.clone(), role });
            if user == actor {
                self.set_membership(membership, founding);
            } else {
                let other = ctx.get::<Member>(user_key(&user)?);
                let assigned = match founding {
                    Some(founding) => other.assign_within(membership, founding).await,
                    None => other.assign(membership).await,
                };
                assigned.map_err(PlatformError::from)?;
            }
        }
        Ok(())
    }

    fn set_membership(&mut self, membership: Option<Membership>, founding: Option<u64>) {
        if let Some(former) = replace(&mut *self.membership, membership)
            && self.membership.is_none()
        {
            self.history.record_departure(former.org, founding);
        }
    }

    /// Within a transaction: the user's org, if the user has at least this role.
    async fn own_org_as(&self, ctx: &Ctx<Self>, role: Role) -> CallResult<OrgRef, KitError> {
        let org = self.own_org(ctx)?;
        org.require(ctx.text_key().to_owned(), role).await?;
        Ok(org)
    }

    fn is_leader(&self) -> bool {
        self.own().is_ok_and(|own| own.role == Role::Leader)
    }

    fn own(&self) -> Result<Membership, KitError> {
        self.membership.clone().ok_or_else(|| Code::NotFound.error("you are in no org"))
    }

    fn own_org(&self, ctx: &Ctx<Self>) -> CallResult<OrgRef, KitError> {
        Ok(ctx.get::<OrgService>(Key::text(&self.own()?.org)?))
    }

    fn check_free(&self) -> Result<(), KitError> {
        self.history.check_may_enter()?;
        Code::Conflict
            .unless(self.membership.is_none(), "you are in an org or have applied to one; leave it first")
    }
}

/// A key that comes first if an org has it, and the keys of the name. An org's key may stand for its name.
fn org_keys(name: &str) -> (Option<String>, Result<NameKeys, KitError>) {
    match NameKeys::of(name) {
        Ok(keys) => (keys.legacy.clone(), Ok(keys)),
        Err(error) => (may_be_key(name).then(|| name.to_owned()), Err(error)),
    }
}

/// Within a transaction: the key of the org that has this name, or would get it.
async fn org_key(ctx: &Ctx<Member>, name: &str) -> CallResult<String, KitError> {
    match org_keys(name) {
        (Some(first), _) if exists(ctx, &first).await? => Ok(first),
        (Some(_), Ok(keys)) if exists(ctx, &keys.normal).await? => Ok(keys.normal),
        (_, keys) => Ok(keys?.into_new(ctx)),
    }
}

async fn exists(ctx: &Ctx<Member>, key: &str) -> CallResult<bool, KitError> {
    Ok(ctx.get::<OrgService>(key).exists().await.map_err(PlatformError::from)?)
}
