//! What a user may read. Each function runs in a turn of `kit.Chat`, whose key is that user's id.

use std::{cmp::Reverse, collections::BTreeSet};

use millet::all::*;

use super::{
    conversations::{MAX_UNREAD, ReadMarker},
    log::{ChatLogService, org_log, user_log},
    message::ChatMessage,
};
use crate::{
    Code, KitError,
    friends::{FriendsService, Relation},
    keys::user_key,
    org::{Audience, MaxMembers, MemberService},
};

/// Messages in one answer.
const PAGE_MESSAGES: usize = 50;
/// Messages that a report keeps.
const EVIDENCE_MESSAGES: usize = 5;

pub(super) fn other_user(ctx: &Ctx<impl Grain>, user: &str) -> Result<Key, KitError> {
    Code::Invalid.unless(user != ctx.text_key(), "this is your own id; choose another user")?;
    user_key(user)
}

pub(super) async fn has_blocked(ctx: &Ctx<impl Grain>, user: String) -> CallResult<bool, KitError> {
    Ok(ctx.get::<FriendsService>(ctx.key()).relation(user).await? == Some(Relation::Blocked))
}

/// The key of the log of the user's org, and its members. Refuses unless the user is one of them now.
pub(super) async fn own_org(ctx: &Ctx<impl Grain>) -> CallResult<(String, Audience), KitError> {
    Code::NotFound
        .unless(ctx.resource::<MaxMembers>().is_ok(), "this game has no orgs; install Kit::orgs")?;
    let audience = ctx.get::<MemberService>(ctx.key()).audience().await?;
    let is_member = audience.members.iter().any(|member| member == ctx.text_key());
    Code::Forbidden.unless(is_member, "only members use the org's chat; wait until you are accepted")?;
    Ok((org_log(&audience.org, audience.founding), audience))
}

pub(super) async fn direct_page(
    ctx: &Ctx<impl Grain>,
    user: &str,
    end: u64,
) -> CallResult<Vec<ChatMessage>, KitError> {
    other_user(ctx, user)?;
    let (own, other) = (user_log(ctx.text_key()), user_log(user));
    let mut page = ctx.get::<ChatLogService>(&own).page(other.clone(), 0, end, PAGE_MESSAGES).await?;
    page.extend(ctx.get::<ChatLogService>(&other).page(own, 0, end, PAGE_MESSAGES).await?);
    page.sort_by_key(|message| Reverse(message.id));
    page.truncate(PAGE_MESSAGES);
    Ok(page)
}

/// Skips pages that only blocked users have written, so an empty answer always means the end.
pub(super) async fn org_page(ctx: &Ctx<impl Grain>, mut end: u64) -> CallResult<Vec<ChatMessage>, KitError> {
    let (log, blocked) = (own_org(ctx).await?.0, blocked_users(ctx).await?);
    loop {
        let mut page = ctx.get::<ChatLogService>(&log).page(log.clone(), 0, end, PAGE_MESSAGES).await?;
        let Some(oldest) = page.last() else { return Ok(page) };
        end = oldest.id;
        page.retain(|message| !blocked.contains(&message.from));
        if !page.is_empty() {
            // The user may have been kicked since the first check, and before the page's newest message.
            let (current, _) = own_org(ctx).await?;
            Code::Conflict.unless(current == log, "your org has changed; try again")?;
            return Ok(page);
        }
    }
}

/// What `author` has written to this user, newest first. With an `id`: that message, direct or in the user's org, and those
/// before it.
pub(super) async fn evidence(
    ctx: &Ctx<impl Grain>,
    author: &str,
    id: Option<u64>,
) -> CallResult<Vec<ChatMessage>, KitError> {
    let (log, end) =
        (ctx.get::<ChatLogService>(user_log(author)), id.map_or(u64::MAX, |id| id.saturating_add(1)));
    let has_it = |page: &[ChatMessage]| id.is_none() || page.first().map(|message| message.id) == id;
    let mut page = log.page(user_log(ctx.text_key()), 0, end, EVIDENCE_MESSAGES).await?;
    if !has_it(&page) {
        page = match own_org(ctx).await {
            Ok((org, _)) => log.page(org, 0, end, EVIDENCE_MESSAGES).await?,
            Err(CallError::App(_)) => Vec::new(),
            Err(error) => return Err(error),
        };
    }
    Code::NotFound
        .unless(has_it(&page), "you can read no such message of this user; report the user without an id")?;
    Ok(page)
}

/// The key of the user's org, and its unread count.
pub(super) async fn org_unread(
    ctx: &Ctx<impl Grain>,
    read: &ReadMarker,
) -> CallResult<(String, usize), KitError> {
    let ((log, audience), blocked) = (own_org(ctx).await?, blocked_users(ctx).await?);
    let first = read.id_in(&log) + 1;
    let mut page = ctx.get::<ChatLogService>(&log).page(log.clone(), first, u64::MAX, MAX_UNREAD).await?;
    page.retain(|message| message.from != ctx.text_key() && !blocked.contains(&message.from));
    Ok((audience.org, page.len()))
}

async fn blocked_users(ctx: &Ctx<impl Grain>) -> Result<BTreeSet<String>, PlatformError> {
    let blocked = ctx.get::<FriendsService>(ctx.key()).list(Relation::Blocked).await?;
    Ok(blocked.into_iter().map(|contact| contact.user).collect())
}
