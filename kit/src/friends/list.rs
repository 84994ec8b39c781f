//! One user's friends, requests and blocks. The grain's key is the actor of every client's method.
//! No client hears of a change that is not stored: relations are pushed by sends, and presence after the index has it.

use std::{collections::BTreeMap, time::Duration};

use futures::future::{join_all, try_join_all};
use millet::all::*;
use serde::Serialize;
use tokio::time::timeout;

use super::{
    contacts::{Act, Contact, Counts, Relation},
    presence::{self, has_session, listed_online},
    search::{self, FoundUser},
};
use crate::{
    Code, KitError, accounts,
    clock::now_ms,
    keys::{end_if_empty, sharded, user_key},
    quota::Quota,
    rank::{Boards, LeaderboardService, Listing},
};

/// Requests of one client's user within [`REQUESTS_WINDOW_MS`], withdrawn ones included. Each notifies another user.
const MAX_REQUESTS: u32 = 100;
const REQUESTS_WINDOW_MS: u64 = 60 * 60 * 1000;
/// Contacts that one step of an erasure removes. A transaction has at most 512 states and tables.
const CLOSE_CONTACTS: usize = 50;
/// Names, or rows of a board, in one answer.
const PAGE_ROWS: usize = 100;
/// A login or logout waits so long for the pushes to friends. Then a send takes over, so a lost node delays it no further.
const PUSH_WAIT: Duration = Duration::from_millis(250);

/// The grain `kit.Friends/USER`.
#[derive(Grain)]
#[grain(options = sharded(), activate = Self::end_if_unused)]
pub struct Friends {
    /// Restoring one user's rows would make friendships one-sided.
    #[state("contacts", never_restored)]
    contacts: Table<String, Contact>,
    /// Set by the first login, so that clients store nothing under invented ids.
    #[state("is_enrolled")]
    is_enrolled: Persistent<bool>,
    /// It changes only together with `contacts`, so a transaction need not check it.
    #[state("requests", unchecked)]
    requests: Persistent<Quota>,
}

#[millet::event(name = "kit.relation")]
#[derive(Serialize)]
struct RelationChanged {
    user: String,
    relation: Option<Relation>,
}

#[millet::event(name = "kit.presence")]
#[derive(Serialize)]
struct PresenceChanged {
    user: String,
    is_online: bool,
}

#[millet::grain(name = "kit.Friends", key = text)]
impl Friends {
    /// All contacts with this relation, sorted by their ids.
    #[client]
    async fn list(&self, relation: Relation) -> Vec<Contact> {
        self.with(relation).cloned().collect()
    }

    /// The display names of 100 contacts of `list`, after the first `skip`, by id. Users without one are left out.
    #[client]
    async fn names(
        &self,
        ctx: &Ctx<Self>,
        relation: Relation,
        skip: Option<usize>,
    ) -> Result<BTreeMap<String, String>, PlatformError> {
        let users: Vec<String> =
            self.with(relation).skip(skip.unwrap_or(0)).take(PAGE_ROWS).map(|it| it.user.clone()).collect();
        accounts::display_names(ctx, users).await
    }

    /// The view of the lists' sizes.
    #[view]
    async fn counts(&self) -> Counts {
        self.sizes()
    }

    /// The ids of the friends who have a session, sorted.
    #[client]
    async fn online(&self, ctx: &Ctx<Self>) -> Result<Vec<String>, PlatformError> {
        let listed = listed_online(ctx, self.friend_ids()).await?;
        let checks = try_join_all(listed.clone().into_iter().map(|user| has_session(ctx, user))).await?;
        let mut online = Vec::new();
        for (user, is_online) in listed.into_iter().zip(checks) {
            if is_online {
                online.push(user);
            } else {
                // Millet gives up on `left` in a long outage.
                ctx.get::<Friends>(user).tell::<friends::Left>(friends::LeftArgs {})?;
            }
        }
        Ok(online)
    }

    /// Up to 100 rows of the user and the user's friends on a board, best first, after the first `skip`.
    #[client]
    async fn board(
        &self,
        ctx: &Ctx<Self>,
        board: String,
        skip: Option<usize>,
    ) -> CallResult<Listing, KitError> {
        Code::NotFound
            .unless(ctx.resource::<Boards>().is_ok(), "this game has no boards; install Kit::board")?;
        let mut users = self.friend_ids();
        users.push(ctx.text_key().to_owned());
        let mut listing = ctx.get::<LeaderboardService>(0).among(board, users).await?;
        listing.mine = listing.rows.iter().find(|row| row.user == ctx.text_key()).cloned();
        listing.rows = listing.rows.into_iter().skip(skip.unwrap_or(0)).take(PAGE_ROWS).collect();
        Ok(listing)
    }

    /// The user with this login name, and up to 50 users with this display name. Letter case does not matter.
    #[client]
    async fn find(&self, ctx: &Ctx<Self>, name: String) -> CallResult<Vec<FoundUser>, KitError> {
        search::find(ctx, &name).await
    }

    /// Asks a user to be friends. If that user has asked too, they are friends at once.
    #[client]
    #[idempotent]
    #[transaction]
    async fn request(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<Relation, KitError> {
        Ok(self.act(ctx, user, Act::Request).await?.expect("a request leaves a relation"))
    }

    /// Accepts a user's request.
    #[client]
    #[idempotent]
    #[transaction]
    async fn accept(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.act(ctx, user, Act::Accept).await.map(drop)
    }

    /// Ends a friendship, declines a request, or withdraws one.
    #[client]
    #[idempotent]
    #[transaction]
    async fn remove(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.act(ctx, user, Act::Remove).await.map(drop)
    }

    /// As `remove`, and stops requests and direct messages in both directions.
    #[client]
    #[idempotent]
    #[transaction]
    async fn block(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.act(ctx, user, Act::Block).await.map(drop)
    }

    /// Lifts this user's block.
    #[client]
    #[idempotent]
    #[transaction]
    async fn unblock(&mut self, ctx: &Ctx<Self>, user: String) -> CallResult<(), KitError> {
        self.act(ctx, user, Act::Unblock).await.map(drop)
    }

    /// What a user is to this one, as for a gift that only friends may send.
    #[transaction]
    async fn relation(&self, user: String) -> Result<Option<Relation>, KitError> {
        Ok(self.relation_to(&user))
    }

    /// Refuses unless this user exists, and has not blocked `sender`.
    #[transaction]
    async fn require_open_to(&self, ctx: &Ctx<Self>, sender: String) -> CallResult<(), KitError> {
        let is_blocked = self.relation_to(&sender) == Some(Relation::Blocked);
        Code::Forbidden.unless(!is_blocked, "this user takes no requests or messages from you")?;
        self.require_user(ctx).await
    }

    /// Lets others reach a user who has neither logged in nor an account, as for an import.
    #[idempotent]
    async fn enroll(&mut self) {
        if !*self.is_enrolled {
            *self.is_enrolled = true;
        }
    }

    /// All contacts.
    async fn contents(&self) -> Vec<Contact> {
        self.contacts.iter().map(|(_, contact)| contact.clone()).collect()
    }

    /// Millet calls this when a session begins.
    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if !*self.is_enrolled {
            *self.is_enrolled = true;
        }
        self.set_online(ctx, true).await
    }

    /// Millet calls this when a session has ended. The user may have another.
    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if has_session(ctx, ctx.text_key().to_owned()).await? {
            return Ok(());
        }
        self.set_online(ctx, false).await
    }

    /// Pushes the user's presence, unless a later one has overtaken it. The grain sends this to itself.
    async fn announce(&mut self, ctx: &Ctx<Self>, is_online: bool) -> Result<(), PlatformError> {
        let is_listed = !listed_online(ctx, vec![ctx.text_key().to_owned()]).await?.is_empty();
        if is_listed == is_online { self.push_presence(ctx, is_online).await } else { Ok(()) }
    }

    /// Pushes a relation that another user has changed. The grain sends this to itself.
    async fn notify(&mut self, ctx: &Ctx<Self>, user: String) -> Result<(), PlatformError> {
        let event = RelationChanged { relation: self.relation_to(&user), user };
        for own in listed_online(ctx, vec![ctx.text_key().to_owned()]).await? {
            ctx.user(own).push(&event).await?;
        }
        Ok(())
    }

    /// For the transaction of `actor`, whose relation to this user is now `theirs`.
    #[transaction(join)]
    async fn mirror(
        &mut self,
        ctx: &Ctx<Self>,
        actor: String,
        theirs: Option<Relation>,
    ) -> CallResult<(), KitError> {
        let (old, new) = (self.relation_to(&actor), theirs.and_then(Relation::opposite));
        if new == Some(Relation::Received) {
            self.require_open_to(ctx, actor.clone()).await?;
        } else if old.is_none() && theirs.is_some() {
            self.require_user(ctx).await?;
        }
        if old != new && old != Some(Relation::Blocked) {
            self.set(ctx, &actor, new)?;
            ctx.send::<Friends>(ctx.key()).notify(actor)?;
        }
        Ok(())
    }

    /// For an erasure: refuses new requests, and removes some contacts on both sides. True when none is left.
    #[transaction]
    async fn close(&mut self, ctx: &Ctx<Self>) -> CallResult<bool, KitError> {
        *self.is_enrolled = false;
        self.contacts.retain(|_, contact| contact.relation != Relation::Blocked);
        let users: Vec<_> = self.contacts.iter().take(CLOSE_CONTACTS).map(|(user, _)| user.clone()).collect();
        for user in users {
            self.act(ctx, user, Act::Remove).await?;
        }
        Ok(self.contacts.is_empty())
    }
}

impl Friends {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |own| !*own.is_enrolled && own.contacts.is_empty());
        Ok(())
    }

    /// Within a transaction: changes both sides, and returns this side's relation.
    async fn act(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        act: Act,
    ) -> CallResult<Option<Relation>, KitError> {
        let (actor, other, old) = (ctx.text_key(), user_key(&user)?, self.relation_to(&user));
        user_key(actor)?;
        Code::Invalid.unless(user != actor, "this is your own id; choose another user")?;
        let new = act.apply(old)?;
        if new == old {
            return Ok(new);
        }
        if new == Some(Relation::Sent) && ctx.client().user() == Some(actor) {
            let has_room = self.requests.admit(now_ms(ctx), MAX_REQUESTS, REQUESTS_WINDOW_MS);
            Code::Limit.unless(has_room, "you have sent too many requests; try again in an hour")?;
        }
        self.set(ctx, &user, new)?;
        ctx.get::<Friends>(other).mirror(actor.to_owned(), new).await?;
        Ok(new)
    }

    fn set(&mut self, ctx: &Ctx<Self>, user: &str, relation: Option<Relation>) -> Result<(), KitError> {
        if let Some(relation) = relation {
            self.sizes().check_room(self.relation_to(user), relation)?;
            let contact = Contact { user: user.to_owned(), relation, since_ms: now_ms(ctx) };
            self.contacts.insert(user.to_owned(), contact);
        } else {
            self.contacts.remove(user);
        }
        Ok(())
    }

    /// The index has the user before the login is answered. So a friend who logs in at the same time either finds the
    /// user with `online`, or gets the event. After a crash Millet calls JOINED or LEFT again, so no event is lost.
    async fn set_online(&self, ctx: &Ctx<Self>, is_online: bool) -> Result<(), PlatformError> {
        presence::store(ctx, ctx.text_key(), is_online).await?;
        if !matches!(timeout(PUSH_WAIT, self.push_presence(ctx, is_online)).await, Ok(Ok(()))) {
            ctx.send::<Friends>(ctx.key()).announce(is_online)?;
        }
        Ok(())
    }

    /// Tells the friends who are online.
    async fn push_presence(&self, ctx: &Ctx<Self>, is_online: bool) -> Result<(), PlatformError> {
        let event = &PresenceChanged { user: ctx.text_key().to_owned(), is_online };
        let online = listed_online(ctx, self.friend_ids()).await?;
        let pushes = online.into_iter().map(|user| async move { ctx.user(user).push(event).await.map(drop) });
        join_all(pushes).await.into_iter().collect()
    }

    async fn require_user(&self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let exists = *self.is_enrolled
            || (accounts::is_installed(ctx) && accounts::exists(ctx, ctx.text_key()).await?);
        Ok(Code::NotFound.unless(exists, "there is no such user; check the id")?)
    }

    fn relation_to(&self, user: &str) -> Option<Relation> {
        self.contacts.get(user).map(|contact| contact.relation)
    }

    fn with(&self, relation: Relation) -> impl Iterator<Item = &Contact> {
        self.contacts.iter().map(|(_, contact)| contact).filter(move |contact| contact.relation == relation)
    }

    fn friend_ids(&self) -> Vec<String> {
        self.with(Relation::Friend).map(|contact| contact.user.clone()).collect()
    }

    fn sizes(&self) -> Counts {
        Counts::of(self.contacts.iter().map(|(_, contact)| contact.relation))
    }
}
