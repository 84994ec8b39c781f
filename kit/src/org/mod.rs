//! Orgs: guilds with unique names, roles, applications, bans and a treasury.
//!
//! A user acts through a [`Member`] grain, which only that user's client can call. Each act is one transaction over the [`Org`],
//! the members concerned and a wallet, so they always agree.

mod guild;
mod history;
mod membership;
mod roster;

pub use guild::{Audience, Details, Org, OrgRef, OrgService, Summary};
pub(crate) use guild::{MaxMembers, OnEnd};
pub use history::{Departure, OrgHistory};
pub use membership::{Member, MemberRef, MemberService, Membership};
use millet::all::*;
pub use roster::{Role, Seat};

/// Tells a user that this org's ban is over. It is a send, because an org can have more bans than a transaction has grains.
fn report_lifted_ban(ctx: &Ctx<Org>, user: &str) -> Result<(), PlatformError> {
    ctx.send::<MemberService>(user).record_unban(ctx.text_key().to_owned())
}
