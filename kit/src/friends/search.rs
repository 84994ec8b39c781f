//! Finds users by a whole name. A prefix would let a client list all users.

use millet::all::*;
use serde::{Deserialize, Serialize};

use crate::{
    Code, KitError, accounts,
    error::check_size,
    names::{NamesService, USERS, normal_form},
};

/// More than any name has as it is typed.
const NAME_BYTES: usize = 512;

/// A user who has the name that was searched for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FoundUser {
    /// The user's id.
    pub user: String,
    /// The name that other users see.
    pub display_name: Option<String>,
}

/// The user with this login name, and then those with this display name. It leaves out the one who asks.
pub(super) async fn find(ctx: &Ctx<impl Grain>, name: &str) -> CallResult<Vec<FoundUser>, KitError> {
    Code::NotFound.unless(accounts::is_installed(ctx), "users have no names; install Kit::accounts")?;
    let (name, own) = (name.trim(), ctx.text_key());
    check_size("the bytes of a name", name.len(), 1..=NAME_BYTES)?;
    if ctx.client().user() == Some(own) {
        accounts::limits_of_user(ctx, own)?.admit_search().await?;
    }
    // Other users must not learn whose e-mail address this is.
    let owner = if name.contains('@') { None } else { accounts::user_by_name(ctx, name).await? };
    let indexed = match ctx.get::<NamesService>(USERS).search(name.to_owned(), None).await {
        // An imported login name can be longer than any display name.
        Err(CallError::App(KitError { code: Code::Invalid, .. })) => Vec::new(),
        answer => answer?,
    };
    let is_same = |other: &String| normal_form(other) == normal_form(name);
    let mut users = Vec::from_iter(owner.clone());
    for named in indexed {
        if is_same(&named.name) && !users.contains(&named.id) {
            users.push(named.id);
        }
    }
    users.retain(|user| user != own);
    let mut names = accounts::display_names(ctx, users.clone()).await?;
    let found = users.into_iter().map(|user| FoundUser { display_name: names.remove(&user), user });
    // The index has addresses too, and does not say which kind a row is.
    let fits =
        |it: &FoundUser| owner.as_ref() == Some(&it.user) || it.display_name.as_ref().is_some_and(is_same);
    Ok(found.filter(fits).collect())
}
