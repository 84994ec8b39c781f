//! Opens of shards, and opens and loads of states.

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{Stored, Token, Version},
};

use super::{
    columns::{Columns, admitted},
    queue::{Answers, Operation},
};
use crate::{connection::column, pool::Pool};

/// Raises the floor of a shard, or without one that of the type.
pub(crate) struct RaiseFloor {
    ty: GrainType,
    shard: Option<ShardId>,
    token: Token,
}

/// Reads a state. An open also raises its floor.
pub(crate) struct Read<const IS_OPEN: bool> {
    pub(crate) grain: GrainId,
    pub(crate) slot: String,
    pub(crate) shard: Option<ShardId>,
    pub(crate) token: Token,
}

impl RaiseFloor {
    pub(crate) fn new(ty: &GrainType, shard: Option<ShardId>, grant: Grant, session: SessionId) -> Self {
        Self { ty: ty.clone(), shard, token: Token { epoch: Epoch { grant, activation: 0 }, session } }
    }

    /// A floor that was raised before. It holds whether or not its session still lives.
    pub(crate) fn again(ty: &GrainType, shard: Option<ShardId>, grant: Grant) -> Self {
        Self::new(ty, shard, grant, Token::ABOVE_ALL.session)
    }
}

impl Operation for RaiseFloor {
    type Output = ();

    fn lock_order(&self) -> impl Ord {
        (&self.ty, self.shard)
    }

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<()> {
        let (mut columns, era) = (Columns::default(), pool.facts.era);
        for raise in group {
            columns.push_token(era, &raise.ty, raise.shard, raise.token);
        }
        let row = pool.call("call @.raise_floors(..)", &columns.tokens()).await?;
        let floors: Vec<_> = column(&row, "floors")?;
        Ok(group.iter().zip(floors).map(|(raise, floor)| admitted(era, raise.token, floor)).collect())
    }
}

impl<const IS_OPEN: bool> Operation for Read<IS_OPEN> {
    type Output = Stored;
    const WRITES: bool = IS_OPEN;

    fn lock_order(&self) -> impl Ord {
        (&self.grain, &self.slot)
    }

    async fn send(pool: &Pool, group: &[&Self]) -> Answers<Stored> {
        let (mut columns, era) = (Columns::default(), pool.facts.era);
        for read in group {
            columns.push_token(era, &read.grain.ty, read.shard, read.token);
            columns.push_state(&read.grain, &read.slot);
        }
        let arguments = [&columns.tokens()[..], &columns.states(), &[&IS_OPEN]].concat();
        let row = pool.call("call @.read_states(..)", &arguments).await?;
        let floors: Vec<_> = column(&row, "floors")?;
        let versions: Vec<i64> = column(&row, "versions")?;
        let values: Vec<Option<Vec<u8>>> = column(&row, "vals")?;
        let found = group.iter().zip(floors).zip(versions.into_iter().zip(values));
        let answers = found.map(|((read, floor), (version, value))| {
            admitted(era, read.token, floor)?;
            Ok(Stored { version: Version(version.cast_unsigned()), value: value.map(Bytes::from) })
        });
        Ok(answers.collect())
    }
}
