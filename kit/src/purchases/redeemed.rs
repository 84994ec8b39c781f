//! Keeps the receipts that a wallet's `redeem` has credited from counting again for another account.
//!
//! One scan imports those that the wallets hold, and no purchase is credited before it ends. From then on `redeem`
//! registers each receipt itself.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::future::try_join_all;
use millet::{all::*, reminders::Schedule};
use serde::{Deserialize, Serialize};

use super::{
    purchase::hashed,
    receipts::{Receipt, receipt_of},
};
use crate::{
    Goods, KitError,
    wallet::{Wallet, WalletService},
};

pub(super) const IMPORT: u64 = 0;
const REMINDER: &str = "import";
const PAUSE: Duration = Duration::from_secs(1);
/// Wallets that are read side by side. The first call reads so many itself, so a new game never waits.
const PARALLEL_WALLETS: usize = 16;
/// Wallets in one call of the reminder: a page of the store.
const STEP_WALLETS: usize = 1_024;

/// The resource in which a node remembers that the import has ended.
#[derive(Default)]
pub(super) struct IsImported(AtomicBool);

/// The grain `kit.ReceiptImport/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::sharded(1)))]
pub struct ReceiptImport {
    #[state("progress")]
    progress: Persistent<Progress>,
}

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    is_started: bool,
    /// The last wallet that is imported.
    after: Option<String>,
    is_done: bool,
}

#[millet::grain(name = "kit.ReceiptImport", key = int)]
impl ReceiptImport {
    /// Starts the import if it never ran, or `again`. True once it has ended.
    #[idempotent]
    async fn start(&mut self, ctx: &Ctx<Self>, again: bool) -> CallResult<bool, KitError> {
        if again || !self.progress.is_started {
            *self.progress = Progress { is_started: true, ..Progress::default() };
            let first = self.import(ctx, PARALLEL_WALLETS).await;
            if !self.progress.is_done {
                let (args, schedule) = (receipt_import::StepArgs {}, Schedule::after(PAUSE).every(PAUSE));
                ctx.reminder(REMINDER).set_in_commit::<receipt_import::Step>(ctx, args, schedule)?;
            }
            first?;
        }
        Ok(self.progress.is_done)
    }

    async fn step(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if self.progress.is_done {
            return Ok(ctx.reminder(REMINDER).cancel_in_commit(ctx)?);
        }
        self.import(ctx, STEP_WALLETS).await
    }
}

impl ReceiptImport {
    async fn import(&mut self, ctx: &Ctx<Self>, max_wallets: usize) -> CallResult<(), KitError> {
        // Such a node's `redeem` registers nothing, and its wallets cannot credit a purchase.
        if ctx.detached().has_old_nodes() {
            return Ok(());
        }
        let mut wallets = self.next_wallets(ctx).await?;
        wallets.truncate(max_wallets);
        for users in wallets.chunks(PARALLEL_WALLETS) {
            let imports = Vec::from_iter(users.iter().map(|user| import_wallet(ctx, user)));
            try_join_all(imports).await?;
            self.progress.after = users.last().map(ToString::to_string);
        }
        if self.next_wallets(ctx).await?.is_empty() {
            *self.progress = Progress { is_started: true, after: None, is_done: true };
        }
        Ok(())
    }

    async fn next_wallets(&self, ctx: &Ctx<Self>) -> Result<Vec<Key>, PlatformError> {
        let mut pages = ctx.stored::<WalletService>().states::<Goods>("goods");
        if let Some(user) = &self.progress.after {
            pages = pages.after(Key::text(user)?);
        }
        Ok(pages.next_page().await?.into_iter().flatten().map(|(user, _)| user).collect())
    }
}

/// `Unavailable` until the import has ended.
pub(super) async fn require_import(ctx: &Ctx<impl Grain>) -> CallResult<(), KitError> {
    let is_imported = ctx.resource::<IsImported>()?;
    if !is_imported.0.load(Ordering::Relaxed) && !ctx.get::<ReceiptImport>(IMPORT).start(false).await? {
        let what = "the shop opens when the wallets' earlier receipts are imported; try again later".into();
        return Err(ErrorKind::Unavailable { what }.into());
    }
    is_imported.0.store(true, Ordering::Relaxed);
    Ok(())
}

/// Registers the receipts of one wallet, without activating it.
pub(super) async fn import_wallet(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(), KitError> {
    let mut pages = ctx.stored::<WalletService>().rows::<String, Goods>(user.clone(), "receipts");
    while let Some(rows) = pages.next_page().await.map_err(PlatformError::from)? {
        for (id, goods) in rows {
            if !goods.is_empty() {
                receipt_of(ctx, &id).register(id.clone(), user.to_string(), goods).await?;
            }
        }
    }
    Ok(())
}

/// For `redeem`. A send, so that the caller's transaction needs no further grains.
pub(super) fn register(ctx: &Ctx<Wallet>, id: &str, goods: &Goods) -> Result<(), PlatformError> {
    ctx.send::<Receipt>(hashed(id)).register(id.to_owned(), ctx.text_key().to_owned(), goods.clone())
}
