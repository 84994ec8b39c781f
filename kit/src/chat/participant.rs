//! One user's side of the chat. The grain's key is the actor of every client's method.
//! A message is stored in one transaction with the checks of blocks or membership. Its pushes follow the commit, and
//! are stored only if they cannot leave at once.

use std::{cmp::Reverse, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    conversations::{Conversation, OrgStatus, Progress, ReadMarker, record},
    log::{ChatLogService, user_log},
    message::{ChatMessage, Recipient, plain_text},
    reading::{direct_page, evidence, has_blocked, org_page, org_unread, other_user, own_org},
    reports::{HasDesk, PlayerReport, open_reports},
};
use crate::{
    Code, KitError, accounts,
    clock::now_ms,
    error::check_size,
    friends::{FriendsService, listed_online},
    keys::{end_if_empty, sharded},
    quota::Quota,
};

/// Messages of one client's user within [`MESSAGES_WINDOW_MS`].
const MAX_MESSAGES: u32 = 10;
const MESSAGES_WINDOW_MS: u64 = 10_000;
/// The reason of a report.
const REASON_CHARS: usize = 500;
/// Muted users are loaded with the grain.
const MAX_MUTED: usize = 200;
/// A retry within this time stores no second message. A user at the highest rate stays within the bound on answers.
const REQUESTS_KEPT: Duration = Duration::from_secs(10 * 60);

/// The grain `kit.Chat/USER`.
#[derive(Grain)]
#[grain(options = sharded().requests_kept(REQUESTS_KEPT), activate = Self::end_if_unused)]
pub struct Chat {
    #[state("conversations")]
    conversations: Table<String, Progress>,
    /// No transaction reads it, so none needs to check it.
    #[state("muted", unchecked)]
    muted: Table<String, ()>,
    #[state("own", never_restored)]
    own: Persistent<Own>,
    /// Keeps the grain of a user who only listens active.
    has_listened: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Own {
    /// The highest id that the user has sent or directly received: a Lamport clock, which orders two users' logs.
    last_id: u64,
    quota: Quota,
    org_read: ReadMarker,
    is_org_muted: bool,
    silenced_until_ms: u64,
}

/// A user's chat data.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChatExport {
    /// What the user has written, by recipient and then oldest first.
    pub messages: Vec<ChatMessage>,
    /// The direct conversations, newest first.
    pub conversations: Vec<Conversation>,
    /// The ids of the users that this one has muted.
    pub muted: Vec<String>,
    /// Whether the user has muted the org's chat.
    pub is_org_muted: bool,
    /// The end of the last `silence`, in milliseconds since 1970, or 0.
    pub silenced_until_ms: u64,
}

#[millet::grain(name = "kit.Chat", key = text)]
impl Chat {
    /// Writes to a user, and returns the message's id.
    #[client]
    #[once]
    #[transaction]
    async fn say(&mut self, ctx: &Ctx<Self>, user: String, text: String) -> CallResult<u64, KitError> {
        let other = other_user(ctx, &user)?;
        let mut message = self.compose(ctx, Recipient::User(user.clone()), text)?;
        // The receiver is held before friends and logs, because its plain turns wait for those.
        message.id = ctx.get::<Chat>(&other).receive(message.from.clone(), message.id).await?;
        let is_blocked = has_blocked(ctx, user.clone()).await?;
        Code::Conflict.unless(!is_blocked, "you have blocked this user; unblock the user first")?;
        record(&mut self.conversations, user.clone(), message.id, true);
        self.post(ctx, user_log(&user), message, vec![user, ctx.text_key().to_owned()]).await
    }

    /// Writes to the user's org, and returns the message's id.
    #[client]
    #[once]
    #[transaction]
    async fn say_in_org(&mut self, ctx: &Ctx<Self>, text: String) -> CallResult<u64, KitError> {
        let (log, audience) = own_org(ctx).await?;
        let mut message = self.compose(ctx, Recipient::Org(audience.org), text)?;
        message.id = ctx.get::<ChatLogService>(&log).append(log.clone(), message.clone()).await?;
        self.post(ctx, log, message, audience.members).await
    }

    /// Up to 50 messages from and to a user, newest first. For more, pass the last id as `before`.
    #[client]
    async fn history(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        before: Option<u64>,
    ) -> CallResult<Vec<ChatMessage>, KitError> {
        direct_page(ctx, &user, before.unwrap_or(u64::MAX)).await
    }

    /// As `history`, for the user's org, without the messages of blocked users. Only an empty answer is the end.
    #[client]
    async fn org_history(
        &self,
        ctx: &Ctx<Self>,
        before: Option<u64>,
    ) -> CallResult<Vec<ChatMessage>, KitError> {
        org_page(ctx, before.unwrap_or(u64::MAX)).await
    }

    /// The direct conversations, newest first.
    #[client]
    async fn conversations(&self) -> Vec<Conversation> {
        self.listed()
    }

    /// The view of how many direct messages are unread, without those of muted users.
    #[view]
    async fn unread(&self) -> usize {
        let heard = self.conversations.iter().filter(|(user, _)| !self.muted.contains_key(*user));
        heard.map(|(_, row)| row.unread_ids.len()).sum()
    }

    /// The unread count of the user's org, and whether it is muted.
    #[client]
    async fn org_status(&self, ctx: &Ctx<Self>) -> CallResult<OrgStatus, KitError> {
        let (org, unread_count) = org_unread(ctx, &self.own.org_read).await?;
        Ok(OrgStatus { org, unread_count, is_muted: self.own.is_org_muted })
    }

    /// Marks a user's messages as read, up to and including `id`.
    #[client]
    #[idempotent]
    async fn mark_read(&mut self, ctx: &Ctx<Self>, user: String, id: u64) -> Result<(), KitError> {
        other_user(ctx, &user)?;
        if let Some(row) = self.conversations.get_mut(&user) {
            row.unread_ids.retain(|unread| *unread > id);
        }
        Ok(())
    }

    /// Marks the org's messages as read, up to and including `id`. Messages that are written later are unread.
    #[client]
    #[idempotent]
    async fn mark_org_read(&mut self, ctx: &Ctx<Self>, id: u64) -> CallResult<(), KitError> {
        let (log, _) = own_org(ctx).await?;
        let last_id = ctx.get::<ChatLogService>(&log).last_id().await.map_err(PlatformError::from)?;
        self.own.org_read.advance(log, id.min(last_id));
        Ok(())
    }

    /// Stops or resumes the pushes of a conversation. Its messages are still stored.
    #[client]
    #[idempotent]
    async fn mute(&mut self, ctx: &Ctx<Self>, user: String, is_muted: bool) -> Result<(), KitError> {
        other_user(ctx, &user)?;
        if !is_muted {
            self.muted.remove(&user);
        } else if !self.muted.contains_key(&user) {
            Code::NotFound
                .unless(self.conversations.contains_key(&user), "you have no conversation with this user")?;
            Code::Limit.unless(self.muted.len() < MAX_MUTED, "you have muted too many users; unmute one")?;
            self.muted.insert(user, ());
        }
        Ok(())
    }

    /// The ids of the muted users, also those whose conversations have left the list.
    #[client]
    async fn muted(&self) -> Vec<String> {
        self.muted_ids()
    }

    /// Stops or resumes the pushes from the user's org, and from later ones.
    #[client]
    #[idempotent]
    async fn mute_org(&mut self, is_muted: bool) {
        self.own.is_org_muted = is_muted;
    }

    /// Reports a user to support, or that user's message with this `id`. The report keeps copies of the messages.
    #[client]
    #[idempotent]
    async fn report(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        id: Option<u64>,
        reason: String,
    ) -> CallResult<(), KitError> {
        Code::NotFound
            .unless(ctx.resource::<HasDesk>().is_ok(), "nobody reads reports; install Kit::desk")?;
        other_user(ctx, &user)?;
        check_size("the characters of a reason", reason.chars().count(), 0..=REASON_CHARS)?;
        let messages = evidence(ctx, &user, id).await?;
        let is_known =
            !messages.is_empty() || !accounts::is_installed(ctx) || accounts::exists(ctx, &user).await?;
        Code::NotFound.unless(is_known, "no account has this id")?;
        let name = accounts::display_names(ctx, vec![user.clone()]).await?.remove(&user);
        let report = PlayerReport { user, name, reason, message_id: id, messages, ..PlayerReport::default() };
        open_reports(ctx).file(ctx.text_key().to_owned(), report).await
    }

    /// For moderation: refuses the user's messages for so many seconds. It replaces an earlier time, so 0 lifts it.
    async fn silence(&mut self, ctx: &Ctx<Self>, seconds: u32) {
        self.own.silenced_until_ms = if seconds == 0 { 0 } else { now_ms(ctx) + 1000 * u64::from(seconds) };
    }

    /// The user's messages and settings.
    async fn contents(&self, ctx: &Ctx<Self>) -> Result<ChatExport, PlatformError> {
        Ok(ChatExport {
            messages: ctx.get::<ChatLogService>(user_log(ctx.text_key())).contents().await?,
            conversations: self.listed(),
            muted: self.muted_ids(),
            is_org_muted: self.own.is_org_muted,
            silenced_until_ms: self.own.silenced_until_ms,
        })
    }

    /// For the sender's transaction: counts a message as unread, and returns its id, which is at least `min_id`.
    #[transaction(join)]
    async fn receive(&mut self, ctx: &Ctx<Self>, sender: String, min_id: u64) -> CallResult<u64, KitError> {
        ctx.get::<FriendsService>(ctx.key()).require_open_to(sender.clone()).await?;
        let id = min_id.max(self.own.last_id + 1);
        self.own.last_id = id;
        record(&mut self.conversations, sender, id, false);
        Ok(id)
    }

    /// Passes a stored message to those of `users` who are online.
    async fn announce(
        &mut self,
        ctx: &Ctx<Self>,
        message: ChatMessage,
        users: Vec<String>,
    ) -> Result<(), PlatformError> {
        for user in listed_online(ctx, users).await? {
            // Calls would make a cycle when two users write at once.
            let args = chat::NotifyArgs { message: message.clone() };
            if let Err(error) = ctx.get::<Chat>(&user).tell::<chat::Notify>(args) {
                tracing::warn!(%user, %error, "a chat message is stored, but not pushed");
            }
        }
        Ok(())
    }

    /// For the author's grain: pushes a message, unless it is muted or its author is blocked.
    async fn notify(&mut self, ctx: &Ctx<Self>, message: ChatMessage) -> CallResult<(), KitError> {
        self.has_listened = true;
        let is_muted = match message.to {
            Recipient::User(_) => self.muted.contains_key(&message.from),
            Recipient::Org(_) => self.own.is_org_muted,
        };
        if message.from == ctx.text_key() || !(is_muted || has_blocked(ctx, message.from.clone()).await?) {
            ctx.user(ctx.text_key()).push(&message).await?;
        }
        Ok(())
    }

    /// For an erasure: sends the user's removal to the orgs' logs, and to the other users' lists.
    async fn close(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let mut users = ctx.get::<ChatLogService>(user_log(ctx.text_key())).retract().await?;
        users.extend(self.conversations.iter().map(|(user, _)| user.clone()));
        for user in users {
            ctx.send::<Chat>(user).forget(ctx.text_key().to_owned())?;
        }
        Ok(())
    }

    /// Takes a message that support has removed off the unread ones.
    async fn forget_message(&mut self, user: String, id: u64) {
        if let Some(row) = self.conversations.get_mut(&user) {
            row.unread_ids.retain(|unread| *unread != id);
        }
    }

    /// Removes the conversation with an erased user, whose grain sends this.
    async fn forget(&mut self, user: String) {
        self.conversations.remove(&user);
        self.muted.remove(&user);
    }
}

impl Chat {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |chat| chat.own.last_id == 0 && !chat.has_listened);
        Ok(())
    }

    /// Ids follow the time, so they do not show how much a user writes to others.
    fn compose(&mut self, ctx: &Ctx<Self>, to: Recipient, text: String) -> Result<ChatMessage, KitError> {
        let text = plain_text(&text)?;
        let (from, sent_ms) = (ctx.text_key().to_owned(), now_ms(ctx));
        if sent_ms < self.own.silenced_until_ms {
            let seconds = (self.own.silenced_until_ms - sent_ms).div_ceil(1000);
            return Err(Code::Forbidden.error(format!("you are silenced; try again in {seconds} seconds")));
        }
        if ctx.client().user() == Some(ctx.text_key()) {
            let has_room = self.own.quota.admit(sent_ms, MAX_MESSAGES, MESSAGES_WINDOW_MS);
            Code::Limit.unless(has_room, "you write too fast; try again in ten seconds")?;
        }
        Ok(ChatMessage { id: sent_ms.max(self.own.last_id + 1), from, to, text, sent_ms })
    }

    /// Within a transaction: adds the message to its author's log, and has it pushed to `users`.
    async fn post(
        &mut self,
        ctx: &Ctx<Self>,
        thread: String,
        message: ChatMessage,
        users: Vec<String>,
    ) -> CallResult<u64, KitError> {
        let id = ctx.get::<ChatLogService>(user_log(&message.from)).append(thread, message.clone()).await?;
        self.own.last_id = id;
        ctx.after_commit(|chat, ctx| Box::pin(chat.announce_or_send(ctx, message, users)));
        Ok(id)
    }

    /// A send outlasts an outage of the index of online users.
    async fn announce_or_send(&mut self, ctx: &Ctx<Self>, message: ChatMessage, users: Vec<String>) {
        if self.announce(ctx, message.clone(), users.clone()).await.is_err()
            && let Err(error) = ctx.send::<Chat>(ctx.key()).announce(message, users)
        {
            tracing::warn!(%error, "a chat message is stored, but not pushed");
        }
    }

    fn listed(&self) -> Vec<Conversation> {
        let mut listed = Vec::from_iter(self.conversations.iter().map(|(user, row)| Conversation {
            user: user.clone(),
            last_id: row.last_id,
            unread_count: row.unread_ids.len(),
            is_muted: self.muted.contains_key(user),
        }));
        listed.sort_by_key(|conversation| Reverse(conversation.last_id));
        listed
    }

    fn muted_ids(&self) -> Vec<String> {
        self.muted.iter().map(|(user, ())| user.clone()).collect()
    }
}
