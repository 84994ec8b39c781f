//! The commands and replies of the `state` group: a version byte, then postcard.
//! Golden bytes fix the format, because a later release must read the log of an earlier one.

use bytes::Bytes;
use millet_core::{
    Epoch, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{Change, Commit, MessageId, Outgoing, Part, StoreError, Stored, Token, Version, Write},
};
use millet_proto::state::{Done, Op};
use serde::{Deserialize, Serialize, de};

use super::packed::PackedOp;
use crate::group::Blob;

/// Version of both encodings.
const VERSION: u8 = 1;

/// The result of one operation.
pub type StateResult = Result<Done, StoreError>;

/// One entry of the `state` group's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StateCommand {
    /// Operations in order, each its own transaction. `Load` may be among them, though reading needs no entry.
    Batch(Vec<Op>),
    /// The oldest session that lives: lower ones are refused from here on. Never goes back.
    OldestLiving(SessionId),
    /// As `Batch`, with compression and a quota. Needs feature level 7.
    Packed {
        /// The operations.
        ops: Vec<PackedOp>,
        /// An operation that grows the store beyond this is refused. The leader sets it, so all replicas decide alike.
        quota_bytes: u64,
        /// An inbox's budget of timed messages. Needs feature level 8. Without it, all messages share one budget.
        timed_limit: Option<u64>,
    },
    /// See [`MoveSource::seal`](millet_core::store::MoveSource::seal). Needs feature level 7.
    Seal {
        /// The database.
        target: String,
        /// Leaves a store as it is if it has a value or a message.
        only_if_empty: bool,
    },
}

/// The answer to a command: one result per operation, none to `OldestLiving`. To `Seal`: `Moved` if the store is sealed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StateReply(pub Vec<StateResult>);

/// The bytes are not a command or reply of this release.
#[derive(Debug, thiserror::Error)]
#[error("unreadable {what}: {why}; a later release wrote it, or it is damaged")]
pub struct Unreadable {
    what: &'static str,
    why: String,
}

impl StateCommand {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Bytes {
        let form = match self {
            Self::Batch(ops) => CommandForm::Batch(ops.iter().map(OpForm::from).collect()),
            Self::OldestLiving(session) => CommandForm::OldestLiving(*session),
            Self::Packed { ops, quota_bytes, timed_limit } => {
                let ops = ops.iter().map(|packed| (OpForm::from(&packed.op), packed.are_compressed.clone()));
                let (ops, quota_bytes) = (ops.collect(), *quota_bytes);
                match *timed_limit {
                    None => CommandForm::Packed { ops, quota_bytes },
                    Some(timed_limit) => CommandForm::Budgeted { ops, quota_bytes, timed_limit },
                }
            }
            Self::Seal { target, only_if_empty } => {
                CommandForm::Seal { target: target.clone(), only_if_empty: *only_if_empty }
            }
        };
        encode(&form)
    }

    /// Decodes a command from the log.
    pub fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        let what = "state command";
        let op = |form: OpForm| Op::try_from(form).map_err(|e| Unreadable { what, why: e.to_string() });
        let packed = |ops: Vec<(OpForm, Vec<bool>)>| {
            let one = |(form, are_compressed)| op(form).map(|op| PackedOp { op, are_compressed });
            ops.into_iter().map(one).collect::<Result<Vec<_>, _>>()
        };
        Ok(match decode(bytes, what)? {
            CommandForm::Batch(ops) => Self::Batch(ops.into_iter().map(op).collect::<Result<_, _>>()?),
            CommandForm::Packed { ops, quota_bytes } => {
                Self::Packed { ops: packed(ops)?, quota_bytes, timed_limit: None }
            }
            CommandForm::Budgeted { ops, quota_bytes, timed_limit } => {
                Self::Packed { ops: packed(ops)?, quota_bytes, timed_limit: Some(timed_limit) }
            }
            CommandForm::Seal { target, only_if_empty } => Self::Seal { target, only_if_empty },
            CommandForm::OldestLiving(session) => Self::OldestLiving(session),
        })
    }
}

impl StateReply {
    /// Encodes the reply for the proposer.
    pub fn encode(&self) -> Bytes {
        encode(&self.0.iter().map(ResultForm::from).collect::<Vec<_>>())
    }

    /// Decodes a reply. A blank reply has no results.
    pub fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let forms: Vec<ResultForm> = decode(bytes, "state reply")?;
        Ok(Self(forms.into_iter().map(StateResult::from).collect()))
    }
}

fn encode<T: Serialize>(form: &T) -> Bytes {
    let bytes = postcard::to_extend(form, vec![VERSION])
        .expect("these forms have nothing that postcard cannot encode");
    Bytes::from(bytes)
}

fn decode<T: de::DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, Unreadable> {
    match bytes.split_first() {
        Some((&VERSION, rest)) => {
            let read = postcard::take_from_bytes(rest);
            match read.map_err(|e| Unreadable { what, why: e.to_string() })? {
                (value, []) => Ok(value),
                // A replica that ignored these bytes would diverge from the others (R24).
                (_, left) => Err(Unreadable { what, why: format!("{} bytes behind the end", left.len()) }),
            }
        }
        Some((version, _)) => {
            Err(Unreadable { what, why: format!("version {version}, this release reads {VERSION}") })
        }
        None => Err(Unreadable { what, why: "no bytes".into() }),
    }
}

#[derive(Serialize, Deserialize)]
enum CommandForm {
    Batch(Vec<OpForm>),
    OldestLiving(SessionId),
    Packed { ops: Vec<(OpForm, Vec<bool>)>, quota_bytes: u64 },
    Seal { target: String, only_if_empty: bool },
    Budgeted { ops: Vec<(OpForm, Vec<bool>)>, quota_bytes: u64, timed_limit: u64 },
}

#[derive(Serialize, Deserialize)]
enum OpForm {
    Open {
        grain: GrainId,
        slot: String,
        epoch: Epoch,
        session: SessionId,
    },
    OpenShard {
        ty: GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    },
    Load {
        grain: GrainId,
        slot: String,
        shard: ShardId,
        epoch: Epoch,
        session: SessionId,
    },
    Write {
        grain: GrainId,
        slot: String,
        shard: Option<ShardId>,
        epoch: Epoch,
        session: SessionId,
        version: Version,
        value: Option<Blob>,
    },
    Commit(Vec<PartForm>),
}

#[derive(Serialize, Deserialize)]
struct PartForm {
    grain: GrainId,
    slot: String,
    shard: Option<ShardId>,
    epoch: Epoch,
    session: SessionId,
    version: Version,
    change: ChangeForm,
    rows: Vec<(Blob, Option<Blob>)>,
    /// Receiver, time and body.
    sent: Vec<(GrainId, u64, Blob)>,
    /// Time and number.
    taken: Vec<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
enum ChangeForm {
    Check,
    Save(Blob),
    Clear,
}

impl From<&Part> for PartForm {
    fn from(part: &Part) -> Self {
        let Write { grain, slot, shard, token: Token { epoch, session }, version } = part.write();
        let change = match part.change() {
            Change::Check => ChangeForm::Check,
            Change::Save(value) => ChangeForm::Save(Blob(value.clone())),
            Change::Clear => ChangeForm::Clear,
        };
        let rows = part.rows().iter().cloned().map(|(key, value)| (Blob(key), value.map(Blob))).collect();
        let sent = part.sent().iter().cloned().map(|sent| (sent.to, sent.due_ms, Blob(sent.body))).collect();
        let taken = part.taken().iter().map(|id| (id.due_ms, id.number)).collect();
        let (grain, slot) = (grain.clone(), slot.to_owned());
        Self { grain, slot, shard, epoch, session, version, change, rows, sent, taken }
    }
}

impl From<PartForm> for Part {
    fn from(form: PartForm) -> Self {
        let PartForm { grain, slot, shard, epoch, session, version, change, rows, sent, taken } = form;
        let change = match change {
            ChangeForm::Check => Change::Check,
            ChangeForm::Save(Blob(value)) => Change::Save(value),
            ChangeForm::Clear => Change::Clear,
        };
        Self::new(
            Write { grain: &grain, slot: &slot, shard, token: Token { epoch, session }, version },
            change,
        )
        .with_rows(rows.into_iter().map(|(key, value)| (key.0, value.map(|b| b.0))).collect())
        .with_sent(sent.into_iter().map(|(to, due_ms, Blob(body))| Outgoing { to, due_ms, body }).collect())
        .with_taken(taken.into_iter().map(|(due_ms, number)| MessageId { due_ms, number }).collect())
    }
}

impl From<&Op> for OpForm {
    fn from(op: &Op) -> Self {
        match op {
            Op::Open { grain, slot, token } => Self::Open {
                grain: grain.clone(),
                slot: slot.clone(),
                epoch: token.epoch,
                session: token.session,
            },
            Op::OpenShard { ty, shard, grant, session } => {
                Self::OpenShard { ty: ty.clone(), shard: *shard, grant: *grant, session: *session }
            }
            Op::Load { grain, slot, shard, token } => Self::Load {
                grain: grain.clone(),
                slot: slot.clone(),
                shard: *shard,
                epoch: token.epoch,
                session: token.session,
            },
            Op::Write { grain, slot, shard, token, version, value } => Self::Write {
                grain: grain.clone(),
                slot: slot.clone(),
                shard: *shard,
                epoch: token.epoch,
                session: token.session,
                version: *version,
                value: value.clone().map(Blob),
            },
            Op::Commit(commit) => Self::Commit(commit.parts().iter().map(PartForm::from).collect()),
        }
    }
}

impl TryFrom<OpForm> for Op {
    type Error = StoreError;
    fn try_from(form: OpForm) -> Result<Self, StoreError> {
        Ok(match form {
            OpForm::Open { grain, slot, epoch, session } => {
                Self::Open { grain, slot, token: Token { epoch, session } }
            }
            OpForm::OpenShard { ty, shard, grant, session } => Self::OpenShard { ty, shard, grant, session },
            OpForm::Load { grain, slot, shard, epoch, session } => {
                Self::Load { grain, slot, shard, token: Token { epoch, session } }
            }
            OpForm::Write { grain, slot, shard, epoch, session, version, value } => Self::Write {
                grain,
                slot,
                shard,
                token: Token { epoch, session },
                version,
                value: value.map(|b| b.0),
            },
            OpForm::Commit(parts) => Self::Commit(Commit::new(parts.into_iter().map(Part::from).collect())?),
        })
    }
}

#[derive(Serialize, Deserialize)]
enum ResultForm {
    Stored {
        version: Version,
        value: Option<Blob>,
    },
    Written(Version),
    Opened,
    Fenced {
        given: Epoch,
        floor: Epoch,
    },
    SessionEnded(SessionId),
    Version {
        given: Version,
        stored: Version,
    },
    TooLarge {
        bytes: u64,
        limit: u64,
    },
    /// The text of an error that the machine itself never returns.
    Other(String),
    Committed,
    Full(String),
    Moved(String),
}

impl From<&StateResult> for ResultForm {
    fn from(result: &StateResult) -> Self {
        match result {
            Ok(Done::Stored(s)) => Self::Stored { version: s.version, value: s.value.clone().map(Blob) },
            Ok(Done::Written(version)) => Self::Written(*version),
            Ok(Done::Opened) => Self::Opened,
            Ok(Done::Committed) => Self::Committed,
            Err(StoreError::Fenced { given, floor }) => Self::Fenced { given: *given, floor: *floor },
            Err(StoreError::SessionEnded(session)) => Self::SessionEnded(*session),
            Err(StoreError::Version { given, stored }) => Self::Version { given: *given, stored: *stored },
            Err(StoreError::TooLarge { bytes, limit }) => {
                Self::TooLarge { bytes: *bytes as u64, limit: *limit as u64 }
            }
            Err(StoreError::Full(why)) => Self::Full(why.clone()),
            Err(StoreError::Moved(target)) => Self::Moved(target.clone()),
            // Only the reason: the decoded error adds "outcome unknown" again.
            Err(StoreError::Unknown(why)) => Self::Other(why.clone()),
            Err(other) => Self::Other(other.to_string()),
        }
    }
}

impl From<ResultForm> for StateResult {
    fn from(form: ResultForm) -> Self {
        let size = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
        match form {
            ResultForm::Stored { version, value } => {
                Ok(Done::Stored(Stored { version, value: value.map(|b| b.0) }))
            }
            ResultForm::Written(version) => Ok(Done::Written(version)),
            ResultForm::Opened => Ok(Done::Opened),
            ResultForm::Committed => Ok(Done::Committed),
            ResultForm::Fenced { given, floor } => Err(StoreError::Fenced { given, floor }),
            ResultForm::SessionEnded(session) => Err(StoreError::SessionEnded(session)),
            ResultForm::Version { given, stored } => Err(StoreError::Version { given, stored }),
            ResultForm::TooLarge { bytes, limit } => {
                Err(StoreError::TooLarge { bytes: size(bytes), limit: size(limit) })
            }
            ResultForm::Full(why) => Err(StoreError::Full(why)),
            ResultForm::Moved(target) => Err(StoreError::Moved(target)),
            ResultForm::Other(why) => Err(StoreError::Unknown(why)),
        }
    }
}

#[cfg(test)]
mod tests;
