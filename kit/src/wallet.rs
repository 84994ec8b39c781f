//! Each user's goods. Mail, treasuries, GM grants and the game's own trades change them in transactions.
//! A client can only read its own.

use millet::{PagedTable, prelude::*};

use crate::{Code, Goods, KitError, error::check_size, keys::sharded};

/// A receipt is the key of a row. Pass the shop's transaction id, not its whole document.
const RECEIPT_BYTES: usize = 255;

/// The grain `kit.Wallet/USER`.
pub struct Wallet {
    goods: Persistent<Goods>,
    receipts: PagedTable<String, Goods>,
}

impl Grain for Wallet {
    type Service = WalletService;
    fn options() -> GrainOptions {
        sharded()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { goods: c.state("goods"), receipts: c.paged_table("receipts") }
    }
    millet::states!(goods, receipts);
}

#[millet::grain(name = "kit.Wallet", key = text)]
impl Wallet {
    /// The view of what the user has.
    #[view]
    async fn goods(&self, _: &Ctx<Self>) -> Goods {
        self.goods.clone()
    }

    /// What the user has, also within a transaction.
    #[client]
    #[transaction]
    async fn balance(&self, _: &Ctx<Self>) -> Result<Goods, KitError> {
        Ok(self.goods.clone())
    }

    /// Adds goods. Send it, or call it in a transaction.
    #[transaction]
    async fn credit(&mut self, _: &Ctx<Self>, goods: Goods) -> Result<(), KitError> {
        *self.goods = self.goods.plus(&goods)?;
        Ok(())
    }

    /// Takes all of these goods, or refuses with `Insufficient`.
    #[transaction]
    async fn debit(&mut self, _: &Ctx<Self>, goods: Goods) -> Result<(), KitError> {
        *self.goods = self.goods.minus(&goods)?;
        Ok(())
    }

    /// Credits a purchase. False if this wallet has ever seen the receipt; nothing is added then.
    #[idempotent]
    #[transaction]
    async fn redeem(
        &mut self,
        _: &Ctx<Self>,
        receipt: String,
        goods: Goods,
    ) -> Result<bool, CallError<KitError>> {
        check_size("the bytes of a receipt", receipt.len(), 1..=RECEIPT_BYTES)?;
        Code::Invalid
            .unless(!goods.is_empty(), "a purchase needs goods; this call has not used the receipt")?;
        if self.receipts.contains_key(&receipt).await? {
            return Ok(false);
        }
        *self.goods = self.goods.plus(&goods)?;
        self.receipts.insert(receipt, goods).await?;
        Ok(true)
    }
}
