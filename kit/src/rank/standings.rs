//! The scores of a board's seasons: a row for each user, and the tree that orders them. Both change in one commit.
//! Every key begins with its season, so a reset moves no row.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use futures::future::try_join_all;
use millet::{PagedTable, RowKey, RowValue, prelude::*};
use serde::{Deserialize, Serialize};

use super::tree::{Entry, Nodes, Position, Root};

/// Holds all branches of 10 million entries, which take about 10 MB. A small board uses only what it has.
const BRANCH_CACHE_BYTES: usize = 32 << 20;
/// An import reads the old scores of so many users together.
const IMPORT_CHUNK: usize = 100;
/// It stops after the chunk that passes so many changed leaves, to stay within one commit.
const IMPORT_LEAVES: usize = 150;
/// Scores that one step of a purge removes. It removes an eighth as many leaves, and branches.
const PURGE_ROWS: usize = 512;

/// A user's place on a board.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// From 1. Of two equal scores, the one that was reached first is ahead.
    pub rank: u64,
    /// The user's id.
    pub user: String,
    /// The score that counts.
    pub score: i64,
}

/// A season that has had a score. It keeps the order with which it began.
#[derive(Serialize, Deserialize)]
pub(super) struct Season {
    pub root: Root,
    pub is_lowest_first: bool,
    pub ended_ms: Option<u64>,
    /// The index of the next entry to reward; `None` when all rewards are sent.
    pub next_reward: Option<u64>,
    update_count: u64,
    /// It falls behind when 0.1.1 makes an update, which the index does not hear of.
    #[serde(default)]
    tracked_count: u64,
}

/// A score, and the number of the update that set it.
type Score = (i64, u64);

pub(super) struct Standings {
    scores: PagedTable<(u64, String), Score>,
    nodes: Nodes,
}

impl Season {
    pub fn new(root: Root, is_lowest_first: bool) -> Self {
        Self {
            root,
            is_lowest_first,
            ended_ms: None,
            next_reward: Some(0),
            update_count: 0,
            tracked_count: 0,
        }
    }

    pub fn has_untracked_updates(&self) -> bool {
        self.tracked_count != self.update_count
    }

    pub fn track_updates(&mut self) {
        self.tracked_count = self.update_count;
    }

    /// Turns a score into its ascending form, and back. Unlike `-`, `!` cannot overflow.
    fn flip(&self, score: i64) -> i64 {
        if self.is_lowest_first { score } else { !score }
    }

    fn position(&self, (score, update): Score) -> Position {
        (self.flip(score), update)
    }

    fn key(&self, user: &str) -> (u64, String) {
        (self.root.season, user.to_owned())
    }

    fn stamp(&mut self, score: i64) -> Score {
        self.update_count += 1;
        self.tracked_count += 1;
        (score, self.update_count)
    }
}

impl Standings {
    pub fn declare(c: &mut Create<'_, impl Grain>, cache_bytes: usize) -> Self {
        let branches = c.paged_table("branches").cache_bytes(BRANCH_CACHE_BYTES);
        let leaves = c.paged_table("leaves").cache_bytes(cache_bytes / 2);
        Self {
            scores: c.paged_table("scores").cache_bytes(cache_bytes / 2),
            nodes: Nodes { branches, leaves },
        }
    }

    pub fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit_table(&mut self.scores);
        p.visit_table(&mut self.nodes.branches);
        p.visit_table(&mut self.nodes.leaves);
    }

    pub fn is_empty(&self) -> bool {
        self.scores.is_empty()
    }

    /// The seasons and users of the scores that follow `last`.
    pub async fn entries_after(
        &self,
        last: (u64, String),
        limit: usize,
    ) -> Result<Vec<(u64, String)>, PlatformError> {
        let rows = self.scores.range((Bound::Excluded(last), Bound::Unbounded), limit).await?;
        Ok(rows.into_iter().map(|(key, _)| key).collect())
    }

    pub async fn place(&self, season: &Season, user: String) -> Result<Option<Place>, PlatformError> {
        let Some(stored) = self.scores.get(&season.key(&user)).await? else { return Ok(None) };
        let index = self.nodes.index_of(&season.root, season.position(stored)).await?;
        Ok(Some(Place { rank: index + 1, user, score: stored.0 }))
    }

    pub async fn places(
        &self,
        season: &Season,
        skip: u64,
        limit: usize,
    ) -> Result<Vec<Place>, PlatformError> {
        let entries = self.nodes.entries(&season.root, skip, limit).await?;
        let place = |(Entry((score, _), user), n)| Place { rank: skip + n, user, score: season.flip(score) };
        Ok(entries.into_iter().zip(1_u64..).map(place).collect())
    }

    /// Gives the user the score that `combine` makes of the old one. An unchanged score keeps its place.
    pub async fn update(
        &mut self,
        season: &mut Season,
        user: String,
        combine: impl FnOnce(Option<i64>) -> i64,
    ) -> Result<Place, PlatformError> {
        let old = self.scores.get(&season.key(&user)).await?;
        let score = combine(old.map(|(score, _)| score));
        if let Some(old) = old {
            let position = season.position(old);
            if old.0 == score {
                return Ok(Place {
                    rank: self.nodes.index_of(&season.root, position).await? + 1,
                    user,
                    score,
                });
            }
            self.nodes.remove(&mut season.root, position).await?;
        }
        let new = season.stamp(score);
        self.scores.insert(season.key(&user), new).await?;
        let entry = Entry(season.position(new), user.clone());
        Ok(Place { rank: self.nodes.insert(&mut season.root, entry).await?.index + 1, user, score })
    }

    /// Sets as many of these scores as fit into a commit, and returns their number.
    pub async fn import(
        &mut self,
        season: &mut Season,
        scores: &[(String, i64)],
    ) -> Result<usize, PlatformError> {
        let are_new = self.are_new(season, scores).await?;
        if are_new {
            self.nodes.prepare_leaves(&season.root, scores.len()).await?;
        }
        let (mut taken, mut leaves, mut rows) = (0, BTreeSet::new(), BTreeMap::new());
        for chunk in scores.chunks(IMPORT_CHUNK) {
            if !are_new {
                // A failed read keeps the turn's changes, so the scores must agree with the tree before it.
                self.scores.insert_all(rows).await?;
                rows = self.read_scores(season, chunk).await?;
            }
            for (user, score) in chunk {
                match rows.get(&season.key(user)).map(|old| (old.0, season.position(*old))) {
                    Some((old, _)) if old == *score => continue,
                    Some((_, position)) => {
                        _ = leaves.insert(self.nodes.remove(&mut season.root, position).await?.leaf)
                    }
                    None => {}
                }
                let new = season.stamp(*score);
                rows.insert(season.key(user), new);
                let entry = Entry(season.position(new), user.clone());
                leaves.insert(self.nodes.insert(&mut season.root, entry).await?.leaf);
            }
            taken += chunk.len();
            if leaves.len() > IMPORT_LEAVES {
                break;
            }
        }
        self.scores.insert_all(rows).await?;
        Ok(taken)
    }

    /// False if the user has no score in this season.
    pub async fn remove(&mut self, season: &mut Season, user: &str) -> Result<bool, PlatformError> {
        let Some(old) = self.scores.remove(&season.key(user)).await? else { return Ok(false) };
        let position = season.position(old);
        let index = self.nodes.remove(&mut season.root, position).await?.index;
        // Those behind move up, and the rewards must not skip one of them.
        season.next_reward = season.next_reward.map(|next| next - u64::from(index < next));
        Ok(true)
    }

    /// Removes some rows of the seasons before this one, and returns the keys of the scores. `None` if there were no rows.
    pub async fn purge_before(&mut self, season: u64) -> Result<Option<Vec<(u64, String)>>, PlatformError> {
        let scores = purge(&mut self.scores, (season, String::new()), PURGE_ROWS).await?;
        let leaves = purge(&mut self.nodes.leaves, (season, 0), PURGE_ROWS / 8).await?;
        let branches = purge(&mut self.nodes.branches, (season, 0), PURGE_ROWS / 8).await?;
        Ok((scores.len() + leaves.len() + branches.len() > 0).then_some(scores))
    }

    /// True if no stored user lies between these, as when a new board is filled in the order of ids.
    async fn are_new(&self, season: &Season, scores: &[(String, i64)]) -> Result<bool, PlatformError> {
        let (Some((first, _)), Some((last, _))) = (scores.iter().min(), scores.iter().max()) else {
            return Ok(true);
        };
        Ok(self.scores.range(season.key(first)..=season.key(last), 1).await?.is_empty())
    }

    async fn read_scores(
        &self,
        season: &Season,
        scores: &[(String, i64)],
    ) -> Result<BTreeMap<(u64, String), Score>, PlatformError> {
        let keys: BTreeSet<_> = scores.iter().map(|(user, _)| season.key(user)).collect();
        let found = try_join_all(keys.iter().map(|key| self.scores.get(key))).await?;
        Ok(keys.into_iter().zip(found).filter_map(|(key, score)| Some((key, score?))).collect())
    }
}

async fn purge<K: RowKey + Clone, V: RowValue + Clone>(
    table: &mut PagedTable<K, V>,
    end: K,
    limit: usize,
) -> Result<Vec<K>, PlatformError> {
    let keys: Vec<K> = table.range(..end, limit).await?.into_iter().map(|(key, _)| key).collect();
    table.remove_all(keys.clone()).await?;
    Ok(keys)
}
