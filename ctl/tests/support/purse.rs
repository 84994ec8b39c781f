//! A grain to call, on a node of this process.

use millet::{Node, prelude::*};
use serde::{Deserialize, Serialize};

/// A purse that cannot be overdrawn.
pub struct Purse {
    gold: Persistent<u64>,
}

/// Not enough.
#[derive(Debug, Serialize, Deserialize)]
pub struct Short {
    /// What is there.
    pub has: u64,
}

impl Grain for Purse {
    type Service = PurseService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state("gold") }
    }
    millet::states!(gold);
}

#[millet::grain(name = "test.Purse", key = int)]
impl Purse {
    /// Puts gold in.
    #[outside]
    async fn put(&mut self, _ctx: &Ctx<Self>, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }
    /// Takes gold out.
    #[outside]
    async fn take(&mut self, _ctx: &Ctx<Self>, gold: u64) -> Result<u64, Short> {
        let has = *self.gold;
        *self.gold = has.checked_sub(gold).ok_or(Short { has })?;
        Ok(*self.gold)
    }
    /// Never ends.
    #[outside]
    async fn hang(&self, _ctx: &Ctx<Self>) {
        std::future::pending().await
    }
}

/// A node that hosts it, and its API listener.
pub async fn node(dir: &std::path::Path) -> (Node, String) {
    let mut config = crate::steady::steady();
    config.node.data_dir = dir.display().to_string();
    config.node.peer_listen = "127.0.0.1:0".into();
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.admin_listen = String::new();
    let node = Node::builder().config(config).grain::<Purse>().start().await.expect("starts");
    let api = node.addresses().api.expect("listens").to_string();
    (node, api)
}
