//! Reads a board, and adds the users' names. A board that asked the accounts itself would hold up its updates meanwhile.
//!
//! No name is stored or cached here, so the next call shows a rename or an erasure.

use std::time::Duration;

use futures::future::join_all;
use millet::all::*;

use super::{
    Boards, RankService,
    listing::{Listing, Row, Selection},
};
use crate::{
    Code, KitError,
    accounts::{self, AccountService},
    keys::calling_user,
};

/// Their turns overlap, and only wait for other grains.
const WORKERS: u16 = 16;
/// A row whose account does not answer in this time has no name, so a lost node hides no board.
const NAME_WAIT: Duration = Duration::from_secs(2);
/// Each name activates an account. A client that paged through a large board would activate millions.
const MAX_SKIP: u64 = 10_000;

/// The grain `kit.Leaderboard`. Its key is ignored, and each method takes a board's key.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(WORKERS)))]
pub struct Leaderboard;

#[millet::grain(name = "kit.Leaderboard", key = int)]
impl Leaderboard {
    /// The first rows of the current season, up to 100.
    #[client(any)]
    #[outside]
    async fn top(&self, ctx: &Ctx<Self>, board: String, limit: usize) -> CallResult<Listing, KitError> {
        read(ctx, &board, None, Selection::Page { skip: 0, limit }).await
    }

    /// Up to 100 rows of any season, after the first `skip`, which is 10,000 at most. A season that is not kept is empty.
    #[client(any)]
    #[outside]
    async fn page(
        &self,
        ctx: &Ctx<Self>,
        board: String,
        season: u64,
        skip: u64,
        limit: usize,
    ) -> CallResult<Listing, KitError> {
        if skip > MAX_SKIP {
            let why = format!(
                "a page with names skips up to {MAX_SKIP} rows; use around_me, or the page of kit.Rank"
            );
            return Err(Code::Invalid.error(why).into());
        }
        read(ctx, &board, Some(season), Selection::Page { skip, limit }).await
    }

    /// As `around`, for the calling user.
    #[client(any)]
    async fn around_me(&self, ctx: &Ctx<Self>, board: String, reach: usize) -> CallResult<Listing, KitError> {
        self.around(ctx, board, calling_user(ctx)?.to_owned(), reach).await
    }

    /// A user's row, with `reach` rows before and after it, up to 49. Near an end of the board, the other side has more.
    /// Empty if the user has no score.
    #[outside]
    async fn around(
        &self,
        ctx: &Ctx<Self>,
        board: String,
        user: String,
        reach: usize,
    ) -> CallResult<Listing, KitError> {
        read(ctx, &board, None, Selection::Around { user, reach }).await
    }

    /// The rows of up to 1,024 users. Users without a score are left out.
    #[outside]
    async fn among(
        &self,
        ctx: &Ctx<Self>,
        board: String,
        users: Vec<String>,
    ) -> CallResult<Listing, KitError> {
        read(ctx, &board, None, Selection::Among(users)).await
    }
}

async fn read(
    ctx: &Ctx<Leaderboard>,
    board: &str,
    season: Option<u64>,
    selection: Selection,
) -> CallResult<Listing, KitError> {
    let is_declared = ctx.resource::<Boards>()?.contains_key(board.split(':').next().unwrap_or_default());
    Code::NotFound.unless(is_declared, "there is no such board; use a name given to Kit::board")?;
    let key = Key::text(board).map_err(|error| Code::Invalid.error(error.to_string()))?;
    let viewer = calling_user(ctx).ok().map(str::to_owned);
    let mut listing = ctx.get::<RankService>(key).listing(season, selection, viewer).await?;
    if accounts::is_installed(ctx) {
        let rows = listing.rows.iter_mut().chain(&mut listing.mine);
        let answered = join_all(rows.map(|row| add_name(ctx, row))).await;
        listing.has_all_names = !answered.contains(&false);
    }
    Ok(listing)
}

/// False if the account has not answered.
async fn add_name(ctx: &Ctx<Leaderboard>, row: &mut Row) -> bool {
    let account = ctx.get_with_deadline::<AccountService>(&row.user, NAME_WAIT.min(ctx.deadline_left() / 2));
    let Ok(name) = account.display_name().await else { return false };
    row.name = name;
    true
}
