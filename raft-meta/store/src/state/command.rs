//! The commands and replies of the `state` group: a version byte, then postcard.
//! Golden bytes fix the format, because a later release must read the log of an earlier one.

mod op;

use std::borrow::Cow;

use bytes::Bytes;
use millet_core::{
    Epoch, SessionId,
    store::{StoreError, Stored, Version},
};
use millet_proto::state::{Done, Op};
use serde::{Deserialize, Serialize};

use self::op::{OpForm, OpReader};
use super::packed::{PackedOp, Patches};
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
        /// The operations. Patches among them need feature level 10.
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
    /// Changes an index. Needs feature level 11.
    Index {
        /// As [`encode_request`](super::indexes::encode_request) writes it.
        request: Bytes,
        /// As in `Packed`.
        quota_bytes: u64,
    },
}

/// The answer to a command: one result per operation, none to `OldestLiving`. To `Seal`: `Moved` if the store is sealed.
/// To `Index`: one result if the answer is yes or an error, and none if it is no.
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
            Self::Packed { ops, quota_bytes, timed_limit } if ops.iter().any(PackedOp::has_patches) => {
                let ops = ops.iter().map(|PackedOp { op, are_compressed, patches }| {
                    PatchedForm(op.into(), Cow::from(are_compressed), Cow::Borrowed(patches))
                });
                CommandForm::Patched {
                    ops: ops.collect(),
                    quota_bytes: *quota_bytes,
                    timed_limit: *timed_limit,
                }
            }
            Self::Packed { ops, quota_bytes, timed_limit } => {
                let ops =
                    ops.iter().map(|packed| (OpForm::from(&packed.op), Cow::from(&packed.are_compressed)));
                let (ops, quota_bytes) = (ops.collect(), *quota_bytes);
                match *timed_limit {
                    None => CommandForm::Packed { ops, quota_bytes },
                    Some(timed_limit) => CommandForm::Budgeted { ops, quota_bytes, timed_limit },
                }
            }
            Self::Seal { target, only_if_empty } => {
                CommandForm::Seal { target: target.clone(), only_if_empty: *only_if_empty }
            }
            Self::Index { request, quota_bytes } => {
                CommandForm::Index { request: Blob(request.clone()), quota_bytes: *quota_bytes }
            }
        };
        encode(&form)
    }

    /// Decodes a command from the log.
    pub fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        Self::decode_shared(&Bytes::copy_from_slice(bytes))
    }

    /// As `decode`. The command's values keep `entry` in memory.
    pub(super) fn decode_shared(entry: &Bytes) -> Result<Self, Unreadable> {
        let (what, mut reader) = ("state command", OpReader::new(entry));
        let mut op = |form| reader.op(form).map_err(|why| Unreadable { what, why });
        let mut packed = |ops: Vec<(_, Cow<'_, [bool]>)>| {
            let one = |(form, flags)| {
                op(form).map(|op| PackedOp {
                    op,
                    are_compressed: Vec::from(flags),
                    patches: Patches::default(),
                })
            };
            ops.into_iter().map(one).collect::<Result<Vec<_>, _>>()
        };
        Ok(match decode(entry, what)? {
            CommandForm::Batch(ops) => Self::Batch(ops.into_iter().map(op).collect::<Result<_, _>>()?),
            CommandForm::Packed { ops, quota_bytes } => {
                Self::Packed { ops: packed(ops)?, quota_bytes, timed_limit: None }
            }
            CommandForm::Budgeted { ops, quota_bytes, timed_limit } => {
                Self::Packed { ops: packed(ops)?, quota_bytes, timed_limit: Some(timed_limit) }
            }
            CommandForm::Patched { ops, quota_bytes, timed_limit } => {
                let ops = ops.into_iter().map(|PatchedForm(form, flags, patches)| {
                    op(form).map(|op| PackedOp {
                        op,
                        are_compressed: flags.into_owned(),
                        patches: patches.into_owned(),
                    })
                });
                Self::Packed { ops: ops.collect::<Result<_, _>>()?, quota_bytes, timed_limit }
            }
            CommandForm::Seal { target, only_if_empty } => Self::Seal { target, only_if_empty },
            CommandForm::Index { request, quota_bytes } => Self::Index { request: request.0, quota_bytes },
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
    let bytes = postcard::serialize_with_flavor(form, vec![VERSION])
        .expect("these forms have nothing that postcard cannot encode");
    Bytes::from(bytes)
}

fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8], what: &'static str) -> Result<T, Unreadable> {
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
enum CommandForm<'a> {
    Batch(#[serde(borrow)] Vec<OpForm<'a>>),
    OldestLiving(SessionId),
    Packed { ops: Vec<(OpForm<'a>, Cow<'a, [bool]>)>, quota_bytes: u64 },
    Seal { target: String, only_if_empty: bool },
    Budgeted { ops: Vec<(OpForm<'a>, Cow<'a, [bool]>)>, quota_bytes: u64, timed_limit: u64 },
    Patched { ops: Vec<PatchedForm<'a>>, quota_bytes: u64, timed_limit: Option<u64> },
    Index { request: Blob, quota_bytes: u64 },
}

#[derive(Serialize, Deserialize)]
struct PatchedForm<'a>(#[serde(borrow)] OpForm<'a>, Cow<'a, [bool]>, Cow<'a, Patches>);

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
    // Only the member that has proposed an entry reads its reply, so no released build meets these two.
    OverQuota(String),
    NeedsWholeValues,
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
            Err(StoreError::OverQuota(why)) => Self::OverQuota(why.clone()),
            Err(StoreError::NeedsWholeValues) => Self::NeedsWholeValues,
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
            ResultForm::OverQuota(why) => Err(StoreError::OverQuota(why)),
            ResultForm::NeedsWholeValues => Err(StoreError::NeedsWholeValues),
            ResultForm::Other(why) => Err(StoreError::Unknown(why)),
        }
    }
}

#[cfg(test)]
mod tests;
