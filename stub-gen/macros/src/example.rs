//! A ranking that keeps each player's best score.

use std::collections::BTreeMap;

use millet::all::*;

#[derive(Grain)]
pub struct Rank {
    #[state("best")]
    best: Persistent<BTreeMap<u64, i64>>,
}

#[millet::grain(name = "realm.Rank", key = text)]
impl Rank {
    async fn report(&mut self, who: u64, score: i64) -> i64 {
        let best = self.best.entry(who).or_insert(score);
        *best = score.max(*best);
        *best
    }
}

pub async fn report_a_score(node: &Node) -> Result<i64, Box<dyn std::error::Error>> {
    Ok(node.get::<Rank>("gold").report(7, 12).await?)
}
