//! Orgs: guilds with unique names, roles, applications and a treasury.
//!
//! A user acts through a [`Member`] grain, which only that user's client can call. Each act is one transaction over the [`Org`],
//! the members concerned and a wallet, so they always agree.

mod guild;
mod membership;
mod roster;

pub(crate) use guild::MaxMembers;
pub use guild::{Details, Org, OrgRef, OrgService, Summary};
pub use membership::{Member, MemberRef, MemberService, Membership};
pub use roster::{Role, Seat};
