//! Stored chat, between two users and within an org, with unread counts and muting.
//!
//! A user acts through a [`Chat`] grain. Every message is in its author's log, so an export and an erasure find them
//! all. An org's log has copies. A direct conversation is read from the logs of its two users.

mod conversations;
mod log;
mod message;
mod participant;
mod reading;
mod reports;

pub use conversations::{Conversation, OrgStatus};
pub use message::{ChatMessage, Recipient};
use millet::all::*;
pub use participant::{Chat, ChatExport, ChatRef, ChatService};
pub use reports::PlayerReport;
pub(crate) use reports::{HasDesk, open_reports};

use self::log::{ChatLog, ChatLogService, org_log, user_log};
use crate::{KitError, erasure::erase_grain, org::OnEnd};

pub(crate) fn install(node: NodeBuilder) -> NodeBuilder {
    let on_end =
        OnEnd(|ctx, founding| ctx.send::<ChatLogService>(org_log(ctx.text_key(), founding)).discard());
    let node = node.resource(on_end).grain::<ChatLog>().grain::<reports::Reports>();
    node.grain::<Chat>().error_codes::<ChatService, KitError>()
}

/// Erases what the user has written. It follows `friends::erase`, which stops new messages. It is safe to repeat.
pub(crate) async fn erase(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(), KitError> {
    ctx.get::<ChatService>(user).close().await?;
    open_reports(ctx).forget_reporter(user.to_string()).await.map_err(PlatformError::from)?;
    erase_grain::<ChatLogService>(ctx, &Key::text(&user_log(&user.to_string()))?).await?;
    Ok(erase_grain::<ChatService>(ctx, user).await?)
}

/// Within a transaction: removes the message of a report about `user` for all readers. The report keeps its copy.
pub(crate) async fn remove_reported(
    ctx: &Ctx<impl Grain>,
    report: u64,
    user: &Key,
) -> CallResult<(), KitError> {
    let ChatMessage { id, from, to, .. } = open_reports(ctx).mark_removed(report, user.to_string()).await?;
    ctx.send::<ChatLogService>(user_log(&from)).remove_message(id)?;
    match to {
        // It is empty after the receiver's erasure.
        Recipient::User(receiver) if !receiver.is_empty() => {
            Ok(ctx.send::<ChatService>(receiver).forget_message(from, id)?)
        }
        Recipient::User(_) | Recipient::Org(_) => Ok(()),
    }
}
