//! Commits: [`transactions`] for G10, [`inbox`] for G9. Both run `millet_commit::rules` and the tables of the memory store.
//!
//! A grain's state is the list of the changes that it has had. Grains are sharded: an activation loads, and opens only if
//! its node has a reason to.

pub mod inbox;
pub mod transactions;

use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    memory_store::Tables,
    store::{Change, Part, Token, Version, Write},
};

const SLOT: &str = "s";
const SHARD: ShardId = ShardId(0);
const SESSION: SessionId = SessionId(1);

fn grain(key: usize) -> GrainId {
    GrainId::new(GrainType::of_service("m.G").expect("a good name"), key as u64)
}

fn stored(store: &Tables, key: usize) -> Vec<u8> {
    let stored = store.load(&grain(key), SLOT, SHARD, Token::ABOVE_ALL).expect("no floor is above all");
    stored.value.unwrap_or_default().into()
}

/// What an activation has in memory.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Memory {
    key: usize,
    token: Token,
    version: Version,
    log: Vec<u8>,
}

impl Memory {
    fn load(store: &mut Tables, key: usize, activation: u32, opens: bool) -> Self {
        let token = Token { epoch: Epoch::of(Grant::default(), activation), session: SESSION };
        let stored = if opens {
            store.open(&grain(key), SLOT, token)
        } else {
            store.load(&grain(key), SLOT, SHARD, token)
        };
        let stored = stored.expect("the newest activation is not fenced");
        Self { key, token, version: stored.version, log: stored.value.unwrap_or_default().into() }
    }

    fn part(&self, is_changed: bool) -> Part {
        let write = Write {
            grain: &grain(self.key),
            slot: SLOT,
            shard: Some(SHARD),
            token: self.token,
            version: self.version,
        };
        Part::new(write, if is_changed { Change::Save(self.log.clone().into()) } else { Change::Check })
    }
}
