//! One org's roster, bans and treasury. Its key is its name in lower case, which makes names unique.
//! Clients cannot call it, so it trusts the `actor` that a member's grain names.

use std::{collections::BTreeMap, mem::take, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    report_lifted_ban,
    roster::{Changes, Request, Role, Roster, Seat},
};
use crate::{
    Code, Goods, KitError, Named,
    clock::now_ms,
    error::check_size,
    keys::{end_if_empty, sharded, user_key},
    maps::map_of,
    names::{NamesService, ORGS},
    wallet::{Memo, with_memo},
};

/// An org is erased so long after its end. Its last member can found it again at once, without meeting the erasure.
const ERASE_AFTER: Duration = Duration::from_secs(5);
/// No user has this id. Its seat keeps the name taken during the erasure, which would remove a new org too.
const ERASING: &str = "";
/// An officer gets all bans in one answer, and the org's end sends a message for each.
const MAX_BANS: usize = 500;
const DESCRIPTION_CHARS: usize = 500;

/// The resource that runs in the transaction that ends an org. It gets the org's `founding`.
pub(crate) struct OnEnd(pub fn(&Ctx<Org>, u64) -> Result<(), PlatformError>);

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
    #[state("settings")]
    settings: Persistent<Settings>,
    /// Users, and when they were banned.
    #[state("bans")]
    bans: Table<String, u64>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Settings {
    is_open: bool,
    description: String,
    /// See [`Audience::founding`].
    founding: u64,
}

/// Who may read an org's chat.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Audience {
    /// The org's key.
    pub org: String,
    /// A number that differs from that of earlier orgs with this key.
    pub founding: u64,
    /// The ids of its members, without applicants.
    pub members: Vec<String>,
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
    /// Whether a user who applies is a member at once.
    #[serde(default)]
    pub is_open: bool,
    /// As an officer wrote it. Show it as plain text.
    #[serde(default)]
    pub description: String,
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
    /// Its name, leader, size and description.
    async fn summary(&self) -> Result<Summary, KitError> {
        let roster = self.roster();
        Ok(Summary {
            name: self.name.clone(),
            leader: roster.leader()?.to_owned(),
            member_count: roster.member_count(),
            is_open: self.settings.is_open,
            description: self.settings.description.clone(),
        })
    }

    /// Its roster and treasury.
    #[outside]
    async fn details(&self) -> Result<Details, KitError> {
        self.roster().leader()?;
        let roster = map_of(self.seats.iter().map(|(user, seat)| (user.clone(), seat.clone())));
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

    /// For `kit.Member`, which tells this org from others with its key. 0 once it has ended.
    #[transaction(join)]
    async fn founding(&self) -> Result<u64, KitError> {
        Ok(self.settings.founding)
    }

    /// Refuses unless the user has at least this role.
    #[transaction]
    async fn require(&self, user: String, role: Role) -> Result<(), KitError> {
        self.roster().require(&user, role)
    }

    /// For `kit.Chat`.
    #[transaction]
    async fn audience(&self, ctx: &Ctx<Self>) -> CallResult<Audience, KitError> {
        let members = self.seats.iter().filter(|(_, seat)| seat.role >= Role::Member);
        let members = members.map(|(user, _)| user.clone()).collect();
        Ok(Audience { org: ctx.text_key().to_owned(), founding: self.settings.founding, members })
    }

    /// Opens or closes the org. Those who have applied before stay applicants.
    #[transaction]
    async fn set_open(&mut self, is_open: bool) -> Result<(), KitError> {
        self.roster().leader()?;
        self.settings.is_open = is_open;
        Ok(())
    }

    /// Replaces its description, which has up to 500 characters.
    #[transaction]
    async fn set_description(&mut self, text: String) -> Result<(), KitError> {
        self.roster().leader()?;
        let text = text.replace("\r\n", "\n");
        check_size("the characters of a description", text.chars().count(), 0..=DESCRIPTION_CHARS)?;
        let is_plain = text.chars().all(|c| c == '\n' || !c.is_control());
        Code::Invalid.unless(is_plain, "a description has no control characters but line feeds")?;
        self.settings.description = text;
        Ok(())
    }

    /// The banned users, each with the time of the ban in milliseconds since 1970.
    async fn bans(&self) -> Result<BTreeMap<String, u64>, KitError> {
        self.roster().leader()?;
        Ok(map_of(self.bans.iter().map(|(user, since_ms)| (user.clone(), *since_ms))))
    }

    /// Lifts a user's ban, if there is one.
    #[transaction]
    async fn unban(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        user_key(&user)?;
        if self.bans.remove(&user).is_some() {
            report_lifted_ban(ctx, &user)?;
        }
        Ok(())
    }

    /// For `kit.Member`: removes the ban of a user who is being erased, and so must get no message.
    async fn erase_ban(&mut self, user: String) {
        self.bans.remove(&user);
    }

    /// For `kit.Member`, which tells the users whose roles have changed.
    #[transaction(join)]
    async fn change(
        &mut self,
        ctx: &Ctx<Self>,
        actor: String,
        request: Request,
    ) -> CallResult<Changes, KitError> {
        let max_members = ctx.resource::<MaxMembers>()?.0;
        let changes = self.roster().decide(&actor, &request, max_members, self.settings.is_open)?;
        if let Request::Apply = request {
            Code::Forbidden.unless(!self.bans.contains_key(&actor), "this org has banned you")?;
        } else if let Request::Ban(user) = &request {
            Code::Conflict.unless(!self.bans.contains_key(user), "this user is banned already")?;
            Code::Limit.unless(self.bans.len() < MAX_BANS, "the org has too many bans; lift one first")?;
            self.bans.insert(user.clone(), now_ms(ctx));
        }
        for (user, role) in &changes {
            match *role {
                Some(role) => self.seats.insert(user.clone(), Seat { role, since_ms: now_ms(ctx) }),
                None => self.seats.remove(user),
            };
        }
        let id = ctx.text_key().to_owned();
        if let Request::Found(name) = request {
            // A node of 0.1.1 may have ended the last org with this key.
            self.clear_settings_and_bans(ctx)?;
            self.settings.founding = ctx.random_u64();
            *self.name = name.clone();
            ctx.send::<NamesService>(ORGS).insert(Named { name, id })?;
        } else if self.seats.is_empty() {
            if let Ok(on_end) = ctx.resource::<OnEnd>() {
                (on_end.0)(ctx, self.settings.founding)?;
            }
            self.clear_settings_and_bans(ctx)?;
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

    fn clear_settings_and_bans(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if *self.settings != Settings::default() {
            *self.settings = Settings::default();
        }
        if !self.bans.is_empty() {
            self.bans.iter().try_for_each(|(user, _)| report_lifted_ban(ctx, user))?;
            self.bans.clear();
        }
        Ok(())
    }

    fn roster(&self) -> Roster<'_> {
        Roster(self.seats.iter().map(|(user, seat)| (user.as_str(), seat)).collect())
    }
}
