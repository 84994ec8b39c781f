//! The state store as the models drive it: the rules that members apply, over rows in a map.

use std::{collections::BTreeMap, io, sync::Arc};

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Grant, SessionId, ShardId,
    store::{StoreError, Stored, Token, Version, Write},
};
use millet_proto::state::{Done, Op};
use millet_store::state::{RowSource, StateResult, decide};

/// The rows. A model's states share them until one of them changes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Tables(Arc<BTreeMap<Bytes, Bytes>>);

impl RowSource for Tables {
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        Ok(self.0.get(key).cloned())
    }
}

impl Tables {
    pub fn open(&mut self, grain: &GrainId, slot: &str, token: Token) -> Result<Stored, StoreError> {
        self.apply(&Op::Open { grain: grain.clone(), slot: slot.into(), token }).map(stored)
    }

    pub fn open_shard(
        &mut self,
        ty: &GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> StateResult {
        self.apply(&Op::OpenShard { ty: ty.clone(), shard, grant, session })
    }

    pub fn load(
        &mut self,
        grain: &GrainId,
        slot: &str,
        shard: ShardId,
        token: Token,
    ) -> Result<Stored, StoreError> {
        self.apply(&Op::Load { grain: grain.clone(), slot: slot.into(), shard, token }).map(stored)
    }

    pub fn write(&mut self, write: Write<'_>, value: Option<Bytes>) -> Result<Version, StoreError> {
        let Write { grain, slot, shard, token, version } = write;
        match self.apply(&Op::Write {
            grain: grain.clone(),
            slot: slot.into(),
            shard,
            token,
            version,
            value,
            entries: None,
        })? {
            Done::Written(version) => Ok(version),
            other => unreachable!("a write is answered with its version, not {other:?}"),
        }
    }

    fn apply(&mut self, op: &Op) -> StateResult {
        let (result, changes) = decide(self, op).expect("a map does not fail");
        for (key, value) in changes {
            match value {
                Some(value) => Arc::make_mut(&mut self.0).insert(key, value),
                None => Arc::make_mut(&mut self.0).remove(&key),
            };
        }
        result
    }
}

fn stored(done: Done) -> Stored {
    let Done::Stored(stored) = done else {
        unreachable!("a read is answered with what is stored, not {done:?}")
    };
    stored
}
