//! A user's data as that user may see it: without the GMs' names and reasons, and without the values of sessions.

use millet::all::*;
use serde_json::{Value, json};

use super::user_data::UserData;
use crate::{
    KitError, chat::ChatService, friends::FriendsService, org::MemberService, purchases, rank,
    wallet::WalletService,
};

/// An answer to a client has up to 1 MiB, and the account adds its devices, links and sessions.
const EXPORT_BYTES: usize = 900 << 10;
/// More entries of a ledger do not fit.
const LEDGER_ENTRIES: usize = 10_000;
/// The lists that are cut if the export is too large, as JSON pointers.
const LONG_LISTS: [&str; 6] = ["/ledger", "/mail", "/purchases", "/scores", "/friends", "/chat/messages"];

impl UserData {
    /// It calls the user's own grains, so call it from another grain, and outside transactions.
    pub(crate) async fn export(&self, ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<Value, KitError> {
        self.require_all_services(ctx, user).await?;
        let report = self.report(ctx, user).await?;
        let debt = ctx.get::<WalletService>(user.clone()).debt().await?;
        let (ledger, is_whole) = ledger(ctx, user).await?;
        let mut all = json!({
            "user": user.to_string(),
            "ban": report.status.ban,
            "profile": report.profile,
            "goods": report.goods,
            "debt": debt,
            "ledger": ledger,
            "mail": report.mail,
            "membership": report.membership,
            "boards": report.boards,
            "friends": null,
            "chat": null,
            "game": report.game,
        });
        if self.has_friends {
            let friends = ctx.get::<FriendsService>(user).contents().await.map_err(PlatformError::from)?;
            all["friends"] = json!(friends);
        }
        if self.has_chat {
            let chat = ctx.get::<ChatService>(user).contents().await.map_err(PlatformError::from)?;
            all["chat"] = json!(chat);
        }
        if self.has_purchases {
            let purchases = purchases::export(ctx, user).await?;
            all["purchases"] = json!(purchases);
        }
        if self.has_boards {
            let scores = rank::scores_of(ctx, &user.to_string()).await?;
            all["scores"] = json!(scores);
        }
        if self.has_orgs {
            let history =
                ctx.get::<MemberService>(user.clone()).org_history().await.map_err(PlatformError::from)?;
            all["org_history"] = json!(history);
        }
        Ok(fit(all, if is_whole { Vec::new() } else { vec!["/ledger"] }))
    }
}

/// The entries, newest first, and whether those are all. A memo's party and note are written for the staff.
/// A counterpart would name an anonymous or erased partner, and show how long that user's ledger is.
async fn ledger(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(Vec<Value>, bool), KitError> {
    let (wallet, mut entries, mut before) = (ctx.get::<WalletService>(user.clone()), Vec::new(), None);
    while entries.len() < LEDGER_ENTRIES {
        let page = wallet.ledger(before).await?;
        let Some(last) = page.last() else { return Ok((entries, true)) };
        before = Some(last.id);
        for mut entry in page {
            (entry.memo.party, entry.memo.note, entry.counterpart) = (None, None, None);
            entries.push(json!(entry));
        }
    }
    Ok((entries, false))
}

/// Cuts the end off the largest list until all fits, and names the lists that were cut.
fn fit(mut all: Value, mut truncated: Vec<&'static str>) -> Value {
    let bytes = |value: &Value| value.to_string().len();
    while bytes(&all) > EXPORT_BYTES {
        let largest =
            LONG_LISTS.into_iter().max_by_key(|path| all.pointer(path).map(bytes)).unwrap_or_default();
        let list = all.pointer_mut(largest).and_then(Value::as_array_mut);
        let Some(list) = list.filter(|list| !list.is_empty()) else { break };
        list.truncate(list.len() * 3 / 4);
        if !truncated.contains(&largest) {
            truncated.push(largest);
        }
    }
    all["truncated"] = json!(truncated);
    all
}
