//! Encodes a group's tokens and states as parallel arrays, and checks the floors that the server returns.

use millet_core::{
    GrainId, GrainType, ShardId,
    store::{StoreError, Token, Write},
};

use crate::{
    codec::{self, Era},
    connection::Argument,
};

/// The number of advisory locks that all shards share (lock striping). The server has room for about 64 locks a
/// transaction. The number is part of the schema's version.
const SHARD_LOCKS: u64 = 32;

#[derive(Default)]
pub(super) struct Columns<'a> {
    /// The locks of the shards, in rising order.
    pub(super) locks: Vec<i32>,
    types: Vec<&'a str>,
    shards: Vec<i64>,
    tokens: Vec<Vec<u8>>,
    sessions: Vec<i64>,
    slots: Vec<&'a str>,
    keys: Vec<Vec<u8>>,
    hashes: Vec<i64>,
}

impl<'a> Columns<'a> {
    pub(super) fn push_token(&mut self, era: Era, ty: &'a GrainType, shard: Option<ShardId>, token: Token) {
        if let Some(shard) = shard {
            let lock = 1 + (ty.id().wrapping_add(shard.0.into()) % SHARD_LOCKS) as i32;
            if let Err(at) = self.locks.binary_search(&lock) {
                self.locks.insert(at, lock);
            }
        }
        self.types.push(ty.as_str());
        self.shards.push(shard.map_or(-1, |shard| shard.0.into()));
        self.tokens.push(era.encode(token.epoch));
        self.sessions.push(codec::session(token.session));
    }

    pub(super) fn push_state(&mut self, grain: &GrainId, slot: &'a str) {
        self.slots.push(slot);
        self.keys.push(codec::key(&grain.key));
        self.hashes.push(codec::hash(grain));
    }

    pub(super) fn push_write(&mut self, era: Era, write: Write<'a>) {
        self.push_token(era, &write.grain.ty, write.shard, write.token);
        self.push_state(write.grain, write.slot);
    }

    pub(super) fn tokens(&self) -> [&dyn Argument; 5] {
        [&self.locks, &self.types, &self.shards, &self.tokens, &self.sessions]
    }

    pub(super) fn states(&self) -> [&dyn Argument; 3] {
        [&self.slots, &self.keys, &self.hashes]
    }
}

/// Whether the server has admitted a token. It returns no floor for a session that has ended.
pub(super) fn admitted(era: Era, token: Token, floor: Option<&[u8]>) -> Result<(), StoreError> {
    let (given, floor) = (token.epoch, era.decode(floor.ok_or(StoreError::SessionEnded(token.session))?));
    if given < floor { Err(StoreError::Fenced { given, floor }) } else { Ok(()) }
}

/// One field of each item.
pub(super) fn each<'a, T, C>(items: &[&'a T], field: impl FnMut(&'a T) -> C) -> Vec<C> {
    items.iter().copied().map(field).collect()
}

/// Where each item's share of a longer array ends.
pub(super) fn ends<T>(items: &[&T], count: impl Fn(&T) -> usize) -> Vec<i32> {
    let mut end = 0;
    each(items, |item| {
        end += count(item) as i32;
        end
    })
}
