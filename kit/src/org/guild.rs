//! One org's roster and treasury. Its key is its name in lower case, which makes names unique.
//! Clients cannot call it, so it trusts the `actor` that a member's grain names.

use std::{collections::BTreeMap, mem::take, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::roster::{Changes, Request, Role, Roster, Seat};
use crate::{
    Goods, KitError, Named,
    clock::now_ms,
    keys::{end_if_empty, sharded, user_key},
    names::{NamesService, ORGS},
    wallet::{Memo, with_memo},
};

/// An org is erased so long after its end. Its last member can found it again at once, without meeting the erasure.
const ERASE_AFTER: Duration = Duration::from_secs(5);
/// No user has this id. Its seat keeps the name taken during the erasure, which would remove a new org too.
const ERASING: &str = "";

/// The resource that bounds an org.
pub(crate) struct MaxMembers(pub usize);

/// The grain `kit.Org/NAME`.
#[derive(Grain)]
#[grain(options = sharded(), activate = Self::end_if_unused)]
pub struct Org {
    #[state("name")]
    name: Persistent<String>,
    #[state("seats")]
    seats: Table<String, Seat>,
    #[state("treasury", never_restored)]
    treasury: Persistent<Goods>,
}

/// What every user may know of an org.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Summary {
    /// As its founder wrote it.
    pub name: String,
    /// The leader's id.
    pub leader: String,
    /// Without applicants.
    pub member_count: usize,
}

/// What its members know.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Details {
    /// As its founder wrote it.
    pub name: String,
    /// Members and applicants, by their ids.
    pub roster: BTreeMap<String, Seat>,
    /// The org's goods.
    pub treasury: Goods,
}

#[millet::grain(name = "kit.Org", key = text)]
impl Org {
    /// Its name, leader and size.
    async fn summary(&self) -> Result<Summary, KitError> {
        let roster = self.roster();
        Ok(Summary {
            name: self.name.clone(),
            leader: roster.leader()?.to_owned(),
            member_count: roster.member_count(),
        })
    }

    /// Its roster and treasury.
    #[outside]
    async fn details(&self) -> Result<Details, KitError> {
        self.roster().leader()?;
        let roster = self.seats.iter().map(|(user, seat)| (user.clone(), seat.clone())).collect();
        Ok(Details { name: self.name.clone(), roster, treasury: self.treasury.clone() })
    }

    /// Adds to the treasury, as for a prize.
    #[transaction]
    async fn credit(&mut self, goods: Goods) -> Result<(), KitError> {
        self.roster().leader()?;
        *self.treasury = self.treasury.plus(&goods)?;
        Ok(())
    }

    /// Takes from the treasury, as for an upgrade that the org buys.
    #[transaction]
    async fn debit(&mut self, goods: Goods) -> Result<(), KitError> {
        *self.treasury = self.treasury.minus(&goods)?;
        Ok(())
    }

    /// For `kit.Member`, which looks for a name's key.
    #[transaction(join)]
    async fn exists(&self) -> bool {
        self.roster().leader().is_ok()
    }

    /// Refuses unless the user has at least this role.
    #[transaction]
    async fn require(&self, user: String, role: Role) -> Result<(), KitError> {
        self.roster().require(&user, role)
    }

    /// For `kit.Member`, which tells the users whose roles have changed.
    #[transaction(join)]
    async fn change(
        &mut self,
        ctx: &Ctx<Self>,
        actor: String,
        request: Request,
    ) -> CallResult<Changes, KitError> {
        let changes = self.roster().decide(&actor, &request, ctx.resource::<MaxMembers>()?.0)?;
        for (user, role) in &changes {
            match *role {
                Some(role) => self.seats.insert(user.clone(), Seat { role, since_ms: now_ms(ctx) }),
                None => self.seats.remove(user),
            };
        }
        let id = ctx.text_key().to_owned();
        if let Request::Found(name) = request {
            *self.name = name.clone();
            ctx.send::<NamesService>(ORGS).insert(Named { name, id })?;
        } else if self.seats.is_empty() {
            ctx.send::<NamesService>(ORGS).remove(Named { name: take(&mut *self.name), id })?;
            let memo = Memo::new("org_end").party(ctx.text_key());
            with_memo(ctx, user_key(&actor)?, &memo).credit(take(&mut *self.treasury)).await?;
            ctx.send_after::<Org>(ctx.key(), ERASE_AFTER).begin_erasure()?;
        }
        Ok(changes)
    }

    /// For `kit.Member`: the first successor of the leader who is not banned.
    async fn successor(&self, ctx: &Ctx<Self>) -> Result<Option<String>, PlatformError> {
        for user in self.roster().successors() {
            if ctx.user(user).status().await?.ban.is_none() {
                return Ok(Some(user.to_owned()));
            }
        }
        Ok(None)
    }

    /// Reserves the name of an org that has ended. The org sends this to itself.
    async fn begin_erasure(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if self.seats.is_empty() {
            self.seats.insert(ERASING.to_owned(), Seat { role: Role::Applicant, since_ms: now_ms(ctx) });
            ctx.send::<Org>(ctx.key()).finish_erasure()?;
        }
        Ok(())
    }

    /// Erases the org, once the reservation is stored. The org sends this to itself.
    async fn finish_erasure(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if self.seats.contains_key(ERASING) { ctx.erase().await } else { Ok(()) }
    }
}

impl Org {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |org| org.seats.is_empty());
        Ok(())
    }

    fn roster(&self) -> Roster<'_> {
        Roster(self.seats.iter().map(|(user, seat)| (user.as_str(), seat)).collect())
    }
}
