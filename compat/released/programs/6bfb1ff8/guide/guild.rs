//! A grain with a small table and a large one, and ids from a sequence.

use millet::{PagedTable, Table, counters::CounterCtx, prelude::*};
use serde::{Deserialize, Serialize};

/// An item's number.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ItemId(pub u64);
millet::row_key!(ItemId);

#[derive(Serialize, Deserialize)]
struct Item {
    name: String,
    worth: u32,
}

/// A guild's bank, and its members' ranks.
pub struct Guild {
    gold: Persistent<u64>,
    items: Table<ItemId, Item>,
    scores: PagedTable<String, u64>,
    ranks: PagedTable<(u64, String), ()>,
}

impl Grain for Guild {
    type Service = GuildService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            gold: c.state("gold"),
            items: c.table("items"),
            scores: c.paged_table("scores"),
            ranks: c.paged_table("ranks"),
        }
    }
    millet::states!(gold, items, scores, ranks);
}

#[millet::grain(name = "guide.Guild", key = int)]
impl Guild {
    /// Makes an item with a number that no other has.
    async fn forge(&mut self, ctx: &Ctx<Self>, name: String, worth: u32) -> Result<ItemId, PlatformError> {
        let id = ItemId(ctx.id_sequence("items").next().await?);
        self.items.insert(id, Item { name, worth });
        Ok(id)
    }

    /// Sells an item and returns the guild's gold. The row and the gold are stored together.
    async fn sell(&mut self, _ctx: &Ctx<Self>, id: ItemId) -> Option<u64> {
        *self.gold += u64::from(self.items.remove(&id)?.worth);
        Some(*self.gold)
    }

    /// Sets a member's score.
    async fn report(&mut self, _ctx: &Ctx<Self>, member: String, score: u64) -> Result<(), PlatformError> {
        if let Some(old) = self.scores.insert(member.clone(), score).await? {
            self.ranks.remove(&(old, member.clone())).await?;
        }
        self.ranks.insert((score, member), ()).await?;
        Ok(())
    }

    /// The ten highest scores.
    async fn best(&self, _ctx: &Ctx<Self>) -> Result<Vec<(u64, String)>, PlatformError> {
        Ok(self.ranks.range_rev(.., 10).await?.into_iter().map(|(rank, ())| rank).collect())
    }
}
