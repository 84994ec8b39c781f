//! The newest messages of one author or one org. A message's *thread* is the key of its recipient's log.
//! Clients cannot call it. It calls no grain, so two users can read each other's logs at once.

use std::collections::{BTreeMap, BTreeSet};

use millet::all::*;

use super::message::{ChatMessage, Recipient};
use crate::{
    KitError,
    keys::{end_if_empty, sharded},
};

/// A further message replaces the oldest.
const KEPT_MESSAGES: usize = 1_000;
/// Rows are read by ranges, which use no cache.
const CACHE_BYTES: usize = 4 << 10;

#[derive(Grain)]
#[grain(options = sharded(), activate = Self::end_if_unused)]
pub struct ChatLog {
    /// By thread and id.
    #[state("messages", secret, never_restored, cache_bytes(CACHE_BYTES))]
    messages: PagedTable<(String, u64), ChatMessage>,
    /// The thread of each id.
    #[state("threads", never_restored, cache_bytes(CACHE_BYTES))]
    threads: PagedTable<u64, String>,
    #[state("last_id", never_restored)]
    last_id: Persistent<u64>,
}

#[millet::grain(name = "kit.ChatLog", key = text)]
impl ChatLog {
    /// Raises the message's id above all earlier ones, stores the message, and returns that id.
    #[transaction(join)]
    async fn append(
        &mut self,
        ctx: &Ctx<Self>,
        thread: String,
        message: ChatMessage,
    ) -> CallResult<u64, KitError> {
        if self.threads.len() >= KEPT_MESSAGES
            && let Some((oldest, _)) = self.threads.range(.., 1).await?.pop()
        {
            self.remove(ctx, oldest).await?;
        }
        let id = message.id.max(*self.last_id + 1);
        *self.last_id = id;
        // No row has this id, so neither table is read.
        self.threads.insert_unread(id, thread.clone());
        self.messages.insert_unread((thread, id), ChatMessage { id, ..message });
        Ok(id)
    }

    /// The newest messages of a thread with ids in `first..end`, newest first.
    async fn page(
        &self,
        thread: String,
        first: u64,
        end: u64,
        limit: usize,
    ) -> CallResult<Vec<ChatMessage>, KitError> {
        if first >= end {
            return Ok(Vec::new());
        }
        let rows = self.messages.range_rev((thread.clone(), first)..(thread, end), limit).await?;
        Ok(rows.into_iter().map(|(_, message)| message).collect())
    }

    async fn last_id(&self) -> u64 {
        *self.last_id
    }

    async fn contents(&self) -> Result<Vec<ChatMessage>, PlatformError> {
        let rows = self.messages.range(.., KEPT_MESSAGES).await?;
        Ok(rows.into_iter().map(|(_, message)| message).collect())
    }

    /// Sends the removal of this author's messages to the orgs, and returns the users that the author has written to.
    async fn retract(&mut self, ctx: &Ctx<Self>) -> CallResult<BTreeSet<String>, KitError> {
        let (mut users, mut orgs) = (BTreeSet::new(), BTreeMap::<String, Vec<u64>>::new());
        for ((thread, id), message) in self.messages.range(.., KEPT_MESSAGES).await? {
            match message.to {
                Recipient::User(user) => users.extend([user]),
                Recipient::Org(_) => orgs.entry(thread).or_default().push(id),
            }
        }
        for (org, ids) in orgs {
            ctx.send::<ChatLog>(org).remove_copies(ids)?;
        }
        Ok(users)
    }

    /// Removes messages from an org's log. Their author's log sends this.
    async fn remove_copies(&mut self, ctx: &Ctx<Self>, ids: Vec<u64>) -> Result<(), PlatformError> {
        let keys: Vec<_> = ids.iter().map(|id| (ctx.text_key().to_owned(), *id)).collect();
        self.messages.remove_all(keys).await?;
        self.threads.remove_all(ids).await
    }

    /// Removes one of this author's messages for all readers. The support desk sends this.
    async fn remove_message(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<(), PlatformError> {
        self.remove(ctx, id).await
    }

    /// Erases the log of an org that has ended. No later org has its key.
    async fn discard(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if *self.last_id == 0 { Ok(()) } else { ctx.erase().await }
    }
}

impl ChatLog {
    async fn end_if_unused(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        end_if_empty(ctx, |log| log.threads.is_empty());
        Ok(())
    }

    /// An org's copy goes with the author's message, because an erasure could not find it afterwards.
    async fn remove(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<(), PlatformError> {
        let Some(thread) = self.threads.remove(&id).await? else { return Ok(()) };
        let removed = self.messages.remove(&(thread.clone(), id)).await?;
        if thread != ctx.text_key() && removed.is_some_and(|it| matches!(it.to, Recipient::Org(_))) {
            ctx.send::<ChatLog>(thread).remove_copies(vec![id])?;
        }
        Ok(())
    }
}

pub(super) fn user_log(user: &str) -> String {
    format!("user:{user}")
}

pub(super) fn org_log(org: &str, founding: u64) -> String {
    format!("org:{founding}:{org}")
}
