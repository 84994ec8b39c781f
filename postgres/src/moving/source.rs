//! Questions to the built-in store that change nothing.

use millet_core::{
    Epoch, GrainId, Grant, SessionId, ShardId,
    store::{MoveSource, StoreError, Token, Version, Write},
};

/// `Moved` if the store is sealed. Its reads without a token do not say so, and go on with what it had then.
pub(crate) async fn check_unsealed(source: &dyn MoveSource) -> Result<(), StoreError> {
    let token = Token { epoch: Epoch { activation: 0, ..Token::ABOVE_ALL.epoch }, ..Token::ABOVE_ALL };
    source.load(&GrainId::of_node(SessionId(0)), "seal", ShardId(0), token).await.map(drop)
}

pub(crate) async fn is_empty(source: &dyn MoveSource) -> Result<bool, StoreError> {
    Ok(source.type_ids().await?.is_empty() && source.due(u64::MAX, None, 1).await?.items.is_empty())
}

/// The oldest session that the store admits, or `known` if that is higher. The database must refuse the same sessions,
/// because the store has swept the heads that fenced them (R2).
pub(crate) async fn oldest_session(
    source: &dyn MoveSource,
    known: SessionId,
) -> Result<SessionId, StoreError> {
    // All sessions below `oldest` have ended. The step doubles until it meets a living one, and then halves.
    let (mut oldest, mut step, mut is_rising) = (known.0.max(1), 1_u64, true);
    while step > 0 {
        if has_ended(source, SessionId(oldest.saturating_add(step - 1))).await? {
            oldest += step;
        } else {
            is_rising = false;
        }
        step = if is_rising { step << 1 } else { step >> 1 };
    }
    Ok(SessionId(oldest))
}

/// Asks with a write that the store must refuse. The built-in store judges a write's session before its own seal.
async fn has_ended(source: &dyn MoveSource, session: SessionId) -> Result<bool, StoreError> {
    let token = Token { epoch: Epoch { grant: Grant { generation: 1, index: 1 }, activation: 1 }, session };
    let grain = &GrainId::of_node(SessionId(0));
    match source.clear(Write { grain, slot: "seal", shard: None, token, version: Version(1) }).await {
        Err(StoreError::SessionEnded(_)) => Ok(true),
        Ok(_) | Err(StoreError::Moved(_) | StoreError::Fenced { .. } | StoreError::Version { .. }) => {
            Ok(false)
        }
        Err(error) => Err(super::copy::not_done(error)),
    }
}
