//! A ranking that keeps each player's best score.

use std::collections::BTreeMap;

use millet::prelude::*;

pub struct Rank {
    best: Persistent<BTreeMap<u64, i64>>,
}

impl Grain for Rank {
    type Service = RankService; // generated
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { best: c.state("best") }
    }
    millet::states!(best);
}

#[millet::grain(name = "realm.Rank", key = text)]
impl Rank {
    async fn report(&mut self, _ctx: &Ctx<Self>, who: u64, score: i64) -> i64 {
        let best = self.best.entry(who).or_insert(score);
        *best = score.max(*best);
        *best
    }
}

pub async fn report_a_score(node: &Node) -> Result<i64, Box<dyn std::error::Error>> {
    Ok(node.get::<RankService>(Key::text("gold")?).report(7, 12).await?)
}
