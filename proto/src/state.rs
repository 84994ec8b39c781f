//! Conversions of `state.proto`: the built-in state store's operations.

mod found;
mod query;
mod start;

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        self, Change, Commit, MessageId, Outgoing, Part, StoreError, Stored, Token, Version, listing::Brought,
    },
};

pub use self::{found::Found, query::Query};
use crate::{
    WireError,
    common::grain_type,
    required,
    wire::{self, state_op, state_op_result},
};

/// One operation; [`millet_core::store::StateStore`] says what each does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Op {
    /// Raises the floor and reads.
    Open {
        /// The grain whose state is opened.
        grain: GrainId,
        /// Which of its named states.
        slot: String,
        /// The fencing token of the activation that opens the state.
        token: Token,
    },
    /// Raises the floor of a shard.
    OpenShard {
        /// The grain type that the shard belongs to.
        ty: GrainType,
        /// The shard whose floor is raised.
        shard: ShardId,
        /// The owner's grant.
        grant: Grant,
        /// The session that owns the shard.
        session: SessionId,
    },
    /// Reads under a shard's floor.
    Load {
        /// The grain whose state is read.
        grain: GrainId,
        /// Which of its named states.
        slot: String,
        /// The shard that the grain belongs to.
        shard: ShardId,
        /// The fencing token of the activation that reads.
        token: Token,
    },
    /// Saves, or clears where there is no value.
    Write {
        /// The grain whose state is written.
        grain: GrainId,
        /// Which of its named states.
        slot: String,
        /// The shard, for sharded types.
        shard: Option<ShardId>,
        /// The fencing token of the activation that writes.
        token: Token,
        /// The version last seen.
        version: Version,
        /// The new value; `None` clears the state.
        value: Option<Bytes>,
        /// The value's index entries. Needs feature level 11.
        entries: Option<Brought>,
    },
    /// Changes several states, or none.
    Commit(Commit),
}

/// What an operation gave.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Done {
    /// `Open` and `Load`: the value and its version.
    Stored(Stored),
    /// `Write`: the new version.
    Written(Version),
    /// `OpenShard`: the shard's floor is raised.
    Opened,
    /// `Commit`: all changes are stored.
    Committed,
}

fn token(epoch: Option<wire::Epoch>, session: u64) -> Result<Token, WireError> {
    Ok(Token { epoch: required(epoch, "StateOp.epoch")?.try_into()?, session: SessionId(session) })
}

fn grain(grain: Option<wire::GrainId>) -> Result<GrainId, WireError> {
    required(grain, "StateOp.grain")?.try_into()
}

fn size(n: u64) -> usize {
    usize::try_from(n).unwrap_or(usize::MAX)
}

impl From<MessageId> for wire::StateMessageId {
    fn from(MessageId { due_ms, number }: MessageId) -> Self {
        Self { due_ms, number }
    }
}

impl From<wire::StateMessageId> for MessageId {
    fn from(wire::StateMessageId { due_ms, number }: wire::StateMessageId) -> Self {
        Self { due_ms, number }
    }
}

impl From<&Part> for state_op::Part {
    fn from(part: &Part) -> Self {
        let write = write_to_wire(part.write(), part.value().cloned());
        let sent = |Outgoing { to, due_ms, body }| state_op::Sent { to: Some(to.into()), due_ms, body };
        Self {
            write: Some(write),
            only_checks: *part.change() == Change::Check,
            rows: part.rows().iter().cloned().map(|(key, value)| wire::StateRow { key, value }).collect(),
            sent: part.sent().iter().cloned().map(sent).collect(),
            taken: part.taken().iter().copied().map(Into::into).collect(),
        }
    }
}

impl TryFrom<state_op::Part> for Part {
    type Error = WireError;
    fn try_from(part: state_op::Part) -> Result<Self, WireError> {
        let w = required(part.write, "Part.write")?;
        let change =
            if part.only_checks { Change::Check } else { w.value.map_or(Change::Clear, Change::Save) };
        let sent = |state_op::Sent { to, due_ms, body }| grain(to).map(|to| Outgoing { to, due_ms, body });
        let (grain, token) = (&grain(w.grain)?, token(w.epoch, w.session)?);
        let (shard, version) = (w.shard.map(ShardId), Version(w.version));
        Ok(Self::new(store::Write { grain, slot: &w.slot, shard, token, version }, change)
            .with_rows(part.rows.into_iter().map(|row| (row.key, row.value)).collect())
            .with_sent(part.sent.into_iter().map(sent).collect::<Result<_, _>>()?)
            .with_taken(part.taken.into_iter().map(Into::into).collect()))
    }
}

fn write_to_wire(write: store::Write<'_>, value: Option<Bytes>) -> state_op::Write {
    state_op::Write {
        grain: Some(write.grain.clone().into()),
        slot: write.slot.to_owned(),
        shard: write.shard.map(|s| s.0),
        epoch: Some(write.token.epoch.into()),
        session: write.token.session.0,
        version: write.version.0,
        value,
        entries: None,
        has_same_entries: false,
    }
}

impl From<Op> for wire::StateOp {
    fn from(op: Op) -> Self {
        use state_op::{Kind, Load, Open, OpenShard};
        let kind = match op {
            Op::Open { grain, slot, token } => Kind::Open(Open {
                grain: Some(grain.into()),
                slot,
                epoch: Some(token.epoch.into()),
                session: token.session.0,
            }),
            Op::OpenShard { ty, shard, grant, session } => Kind::OpenShard(OpenShard {
                r#type: ty.into(),
                shard: shard.0,
                grant: Some(grant.into()),
                session: session.0,
            }),
            Op::Load { grain, slot, shard, token } => Kind::Load(Load {
                grain: Some(grain.into()),
                slot,
                shard: shard.0,
                epoch: Some(token.epoch.into()),
                session: token.session.0,
            }),
            Op::Write { grain, slot, shard, token, version, value, entries } => {
                Kind::Write(state_op::Write {
                    has_same_entries: entries.as_ref().is_some_and(|entries| entries.is_same),
                    entries: entries.map(|entries| entries.bytes),
                    ..write_to_wire(store::Write { grain: &grain, slot: &slot, shard, token, version }, value)
                })
            }
            Op::Commit(commit) => {
                Kind::Commit(state_op::Commit { parts: commit.parts().iter().map(Into::into).collect() })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::StateOp> for Op {
    type Error = WireError;
    fn try_from(op: wire::StateOp) -> Result<Self, WireError> {
        Ok(match required(op.kind, "StateOp.kind")? {
            state_op::Kind::Open(o) => {
                Self::Open { grain: grain(o.grain)?, slot: o.slot, token: token(o.epoch, o.session)? }
            }
            state_op::Kind::OpenShard(o) => Self::OpenShard {
                ty: grain_type(&o.r#type, "OpenShard.type")?,
                shard: ShardId(o.shard),
                grant: required(o.grant, "OpenShard.grant")?.into(),
                session: SessionId(o.session),
            },
            state_op::Kind::Load(o) => Self::Load {
                grain: grain(o.grain)?,
                slot: o.slot,
                shard: ShardId(o.shard),
                token: token(o.epoch, o.session)?,
            },
            state_op::Kind::Write(o) => Self::Write {
                grain: grain(o.grain)?,
                slot: o.slot,
                shard: o.shard.map(ShardId),
                token: token(o.epoch, o.session)?,
                version: Version(o.version),
                value: o.value,
                entries: o.entries.map(|bytes| Brought { is_same: o.has_same_entries, bytes }),
            },
            state_op::Kind::Commit(o) => {
                let parts = o.parts.into_iter().map(Part::try_from).collect::<Result<_, _>>()?;
                Self::Commit(Commit::new(parts).map_err(|e| WireError::bad("StateOp.commit", e))?)
            }
        })
    }
}

/// A result in wire form. `Unavailable` and `Unknown` are not results of an operation but of the connection
/// to the store: the service answers them as statuses, so they have no form here.
pub fn result_to_wire(result: Result<Done, StoreError>) -> Option<wire::StateOpResult> {
    use state_op_result::{
        Done as WireDone, Fenced, Kind, SessionEnded, Stored as WireStored, TooLarge, VersionMismatch,
        Written,
    };
    let kind = match result {
        Ok(Done::Stored(s)) => Kind::Stored(WireStored { version: s.version.0, value: s.value }),
        Ok(Done::Written(version)) => Kind::Written(Written { version: version.0 }),
        Ok(Done::Opened) => Kind::Done(WireDone {}),
        Ok(Done::Committed) => Kind::Committed(WireDone {}),
        Err(StoreError::Fenced { given, floor }) => {
            Kind::Fenced(Fenced { given: Some(given.into()), floor: Some(floor.into()) })
        }
        Err(StoreError::SessionEnded(session)) => Kind::SessionEnded(SessionEnded { session: session.0 }),
        Err(StoreError::Version { given, stored }) => {
            Kind::Version(VersionMismatch { given: given.0, stored: stored.0 })
        }
        Err(StoreError::TooLarge { bytes, limit }) => {
            Kind::TooLarge(TooLarge { bytes: bytes as u64, limit: limit as u64 })
        }
        Err(StoreError::Full(why)) => Kind::Full(why),
        Err(StoreError::Moved(target)) => Kind::Moved(target),
        Err(_) => return None,
    };
    Some(wire::StateOpResult { kind: Some(kind) })
}

/// Converts the wire form of a result back: the reverse of `result_to_wire`.
pub fn result_from_wire(result: wire::StateOpResult) -> Result<Result<Done, StoreError>, WireError> {
    use state_op_result::Kind;
    let epoch =
        |e: Option<wire::Epoch>| -> Result<Epoch, WireError> { required(e, "Fenced.epoch")?.try_into() };
    Ok(match required(result.kind, "StateOpResult.kind")? {
        Kind::Stored(s) => Ok(Done::Stored(Stored { version: Version(s.version), value: s.value })),
        Kind::Written(w) => Ok(Done::Written(Version(w.version))),
        Kind::Done(_) => Ok(Done::Opened),
        Kind::Committed(_) => Ok(Done::Committed),
        Kind::Fenced(f) => Err(StoreError::Fenced { given: epoch(f.given)?, floor: epoch(f.floor)? }),
        Kind::SessionEnded(s) => Err(StoreError::SessionEnded(SessionId(s.session))),
        Kind::Version(v) => Err(StoreError::Version { given: Version(v.given), stored: Version(v.stored) }),
        Kind::TooLarge(t) => Err(StoreError::TooLarge { bytes: size(t.bytes), limit: size(t.limit) }),
        Kind::Full(why) => Err(StoreError::Full(why)),
        Kind::Moved(target) => Err(StoreError::Moved(target)),
    })
}

#[cfg(test)]
mod tests {
    use millet_core::Key;

    use super::*;

    #[test]
    fn every_operation_and_result_survives_the_wire() {
        let ty = GrainType::new("realm.Org").expect("a good name");
        let (grain, slot) = (GrainId::new(ty.clone(), Key::Int(4)), "main".to_owned());
        let grant = Grant { generation: 2, index: 7 };
        let token = Token { epoch: Epoch { grant, activation: 3 }, session: SessionId(9) };
        let write = |shard, value: Option<Bytes>| Op::Write {
            entries: value.clone().map(|bytes| Brought { is_same: shard != Some(ShardId(0)), bytes }),
            grain: grain.clone(),
            slot: slot.clone(),
            shard,
            token,
            version: Version(5),
            value,
        };
        let ops = [
            Op::Open { grain: grain.clone(), slot: slot.clone(), token },
            Op::OpenShard { ty, shard: ShardId(0), grant, session: SessionId(9) },
            Op::Load { grain: grain.clone(), slot: slot.clone(), shard: ShardId(0), token },
            write(None, None),
            write(Some(ShardId(0)), Some(Bytes::new())),
        ];
        for op in ops {
            assert_eq!(Op::try_from(wire::StateOp::from(op.clone())), Ok(op));
        }
        let results = [
            Ok(Done::Stored(Stored { version: Version(1), value: None })),
            Ok(Done::Stored(Stored { version: Version(1), value: Some(Bytes::new()) })),
            Ok(Done::Written(Version(2))),
            Ok(Done::Opened),
            Err(StoreError::Fenced { given: token.epoch, floor: token.epoch }),
            Err(StoreError::SessionEnded(SessionId(1))),
            Err(StoreError::Version { given: Version(1), stored: Version(2) }),
            Err(StoreError::TooLarge { bytes: 2, limit: 1 }),
            Err(StoreError::Full("why".into())),
            Err(StoreError::Moved("where".into())),
        ];
        for r in results {
            assert_eq!(result_from_wire(result_to_wire(r.clone()).expect("a result")), Ok(r));
        }
        assert_eq!(result_to_wire(Err(StoreError::Unknown("x".into()))), None);
    }
}
