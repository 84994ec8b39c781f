//! Finds users by one text, which can be an id, a receipt, a provider's subject, an e-mail address, or the beginning of a name.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use millet::all::*;
use serde::{Deserialize, Serialize};

use crate::{
    Code, KitError, Named,
    accounts::{self, AccountService, Profile},
    error::check_size,
    gm::UserData,
    keys::user_key,
    names::{NamesService, USERS},
    purchases::{CASHIER, CashierService, aliased_receipt},
    wallet::WalletService,
};

/// The audit log keeps each search.
const TEXT_BYTES: usize = 1_000;
/// The index of names answers with so many if there may be more.
const PAGE_NAMES: usize = 50;

/// The results of a search.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SearchPage {
    /// Each user once: those found by id, receipt or link first.
    pub found: Vec<Found>,
    /// Where the next page begins, if there may be one.
    pub next: Option<Named>,
}

/// A user that a search has found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Found {
    /// The user's id.
    pub user: String,
    /// What has matched: `id`, `receipt`, `link` or `name`.
    pub by: String,
    /// Empty without accounts.
    pub profile: Profile,
}

pub(super) async fn find(
    ctx: &Ctx<impl Grain>,
    text: &str,
    after: Option<Named>,
) -> CallResult<SearchPage, KitError> {
    check_size("the bytes of a search", text.len(), 1..=TEXT_BYTES)?;
    let data = ctx.resource::<UserData>()?;
    let (mut matches, mut next) = (Vec::new(), None);
    if after.is_none() && is_known(ctx, text).await? {
        matches.push((text.to_owned(), "id"));
    }
    if after.is_none() && data.has_purchases {
        let purchases = ctx.get::<CashierService>(CASHIER).find(text.to_owned()).await?;
        matches.extend(purchases.into_iter().filter_map(|purchase| Some((purchase.user?, "receipt"))));
        for id in [Some(text.to_owned()), aliased_receipt(ctx, text).await?].into_iter().flatten() {
            let refused = crate::purchases::refused(ctx, Some(id), None).await?.refused;
            matches.extend(refused.into_iter().filter_map(|row| Some((row.user?, "receipt"))));
        }
    }
    if after.is_none() && data.has_accounts {
        for provider in accounts::providers::names(ctx) {
            matches.extend(accounts::user_by_link(ctx, &provider, text).await?.map(|user| (user, "link")));
        }
        // The index takes no prefix as long as some addresses and imported names.
        matches.extend(accounts::user_by_name(ctx, text).await?.map(|user| (user, "name")));
    }
    if data.has_accounts {
        let names = match ctx.get::<NamesService>(USERS).search(text.to_owned(), after).await {
            // Ids and receipts can be longer than any name.
            Err(CallError::App(KitError { code: Code::Invalid, .. })) => Vec::new(),
            answer => answer?,
        };
        next = names.get(PAGE_NAMES - 1).cloned();
        matches.extend(names.into_iter().map(|named| (named.id, "name")));
    }
    let (mut seen, mut reads) = (BTreeSet::new(), Vec::new());
    for (user, by) in matches {
        if seen.insert(user.clone()) {
            reads.push(with_profile(ctx, Found { user, by: by.to_owned(), profile: Profile::default() }));
        }
    }
    Ok(SearchPage { found: try_join_all(reads).await?, next })
}

/// A mistyped id, or a name in its place, must not get a wallet.
pub(super) async fn require_user(ctx: &Ctx<impl Grain>, user: &str) -> CallResult<(), KitError> {
    Ok(Code::NotFound.unless(is_known(ctx, user).await?, "no player has this id; search for the name")?)
}

/// Whether this id has an account, a session, a ban, or a wallet that was used.
async fn is_known(ctx: &Ctx<impl Grain>, user: &str) -> CallResult<bool, KitError> {
    let Ok(key) = user_key(user) else { return Ok(false) };
    let has_accounts = ctx.resource::<UserData>()?.has_accounts;
    if has_accounts && accounts::exists(ctx, user).await? {
        return Ok(true);
    }
    let (status, wallet) = (ctx.user(&key).status().await?, ctx.get::<WalletService>(key.clone()));
    Ok((!has_accounts && status.session > 0)
        || status.ban.is_some()
        || !wallet.balance().await?.is_empty()
        || !wallet.ledger(None).await?.is_empty())
}

async fn with_profile(ctx: &Ctx<impl Grain>, mut found: Found) -> Result<Found, PlatformError> {
    if ctx.resource::<UserData>()?.has_accounts {
        found.profile = ctx.get::<AccountService>(&found.user).profile().await?;
    }
    Ok(found)
}
