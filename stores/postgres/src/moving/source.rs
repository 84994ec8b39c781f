//! Questions to the built-in store that change nothing.

use millet_core::{
    Epoch, GrainId, SessionId, ShardId,
    store::{MoveSource, StoreError, Token},
};

/// `Moved` if the store is sealed. Its reads without a token do not say so, and go on with what it had then.
pub(crate) async fn check_unsealed(source: &dyn MoveSource) -> Result<(), StoreError> {
    let token = Token { epoch: Epoch { activation: 0, ..Token::ABOVE_ALL.epoch }, ..Token::ABOVE_ALL };
    source.load(&GrainId::of_node(SessionId(0)), "seal", ShardId(0), token).await.map(drop)
}

pub(crate) async fn is_empty(source: &dyn MoveSource) -> Result<bool, StoreError> {
    Ok(source.type_ids().await?.is_empty() && source.due(u64::MAX, None, 1).await?.items.is_empty())
}
