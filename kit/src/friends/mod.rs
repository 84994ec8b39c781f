//! Friends: requests, blocks, who is online, and boards among friends.
//!
//! A user acts through a [`Friends`] grain. Each act is one transaction over both users' grains, so they always agree.

mod contacts;
mod list;
mod presence;
mod search;

pub use contacts::{Contact, Counts, Relation};
pub use list::{Friends, FriendsRef, FriendsService};
use millet::all::*;
pub(crate) use presence::listed_online;
pub use search::FoundUser;

use crate::{KitError, erasure::erase_grain};

pub(crate) fn install(node: NodeBuilder) -> NodeBuilder {
    let node = node.grain::<presence::Online>();
    node.grain::<Friends>().error_codes::<FriendsService, KitError>()
}

/// Ends the user's friendships and requests on both sides, and erases the user's grain. It is safe to repeat.
pub(crate) async fn erase(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(), KitError> {
    while !ctx.get::<FriendsService>(user).close().await? {}
    presence::store(ctx, &user.to_string(), false).await?;
    Ok(erase_grain::<FriendsService>(ctx, user).await?)
}
