//! A player whose state has a chosen size.

use std::sync::Arc;

use anyhow::Result;
use millet::prelude::*;
use serde::{Deserialize, Serialize};

use crate::drive::Target;

/// The usual size of a profile, as JSON.
pub const BYTES: u64 = 10_000;
/// An item has about so many bytes of JSON.
const ITEM_BYTES: u64 = 62;

/// A player's stored state.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct Profile {
    name: String,
    pub gold: u64,
    items: Vec<Item>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Item {
    id: u64,
    kind: u16,
    durability: u8,
    bound: bool,
}

impl Profile {
    /// A profile of about so many bytes of JSON, with items that depend on `seed`.
    pub fn new(seed: u64, bytes: u64) -> Self {
        let count = bytes / ITEM_BYTES;
        let ids = (0..count).map(|n| (seed * count + n).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 16);
        let item =
            |id| Item { id, kind: (id % 900) as u16, durability: (id % 101) as u8, bound: id % 7 == 0 };
        Self { name: format!("p{seed}"), gold: 0, items: ids.map(item).collect() }
    }
}

/// Saves its whole profile with every change.
pub struct Player {
    profile: Persistent<Profile>,
}

impl Grain for Player {
    type Service = PlayerService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { profile: c.state("profile") }
    }

    millet::states!(profile);
}

#[millet::grain(name = "bench.Player", key = int)]
impl Player {
    /// Adds gold. A new player gets a profile first.
    async fn earn(&mut self, _ctx: &Ctx<Self>, seed: u64, bytes: u64, gold: u64) -> u64 {
        if self.profile.items.is_empty() {
            *self.profile = Profile::new(seed, bytes);
        }
        if gold > 0 {
            self.profile.gold += gold;
        }
        self.profile.gold
    }
}

/// Players by key.
#[derive(Clone)]
pub struct Players {
    pub node: Arc<Node>,
    /// The size of a profile.
    pub bytes: u64,
}

impl Target for Players {
    async fn ask(&self, key: u64, by: u64) -> Result<u64> {
        Ok(self.node.get::<PlayerService>(key).earn(key, self.bytes, by).await?)
    }
}
