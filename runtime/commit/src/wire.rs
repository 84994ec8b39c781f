//! Requests between nodes. They are calls of a method that every grain has, so they find their grain as any call does.
//!
//! The form is MessagePack with structs as arrays, and readers refuse a longer array. So a later build adds a request, not a
//! field. Readers ignore what follows a value: there a joined call and its answer have the transaction's removed rows.

use bytes::Bytes;
use millet_core::{
    AppError, BootTime, CallError, Chain, Envelope, ErrorKind, GrainId, MethodId, Outcome, Refusal,
    RequestId, envelope::no_context, limits, store::MessageId,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    fields::cargo::{Cargo, CarriedRows},
    rules::{Attempt, Verdict},
};

/// The method of these requests.
pub const METHOD: MethodId = MethodId::of("(commit)");

/// What one node asks of another's grain.
#[derive(Serialize, Deserialize)]
pub struct Request(pub(crate) Kind);

#[derive(Serialize, Deserialize)]
pub(crate) enum Kind {
    Join(Join),
    Decide(Attempt, Verdict),
    Wake,
    Order(Order),
    View(Bytes),
}

/// A joined call on the wire. Its answer is `(Option<Returned>, Members)`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Join {
    pub(crate) attempt: Attempt,
    pub(crate) holds_others: bool,
    /// How much later than the call's deadline the transaction's is.
    pub(crate) longer_ms: u64,
    /// Method and arguments. Without them, the grain is only held.
    pub(crate) call: Option<(u32, Bytes)>,
    /// What has followed the request. `None` from a build that carries no rows.
    #[serde(skip)]
    pub(crate) rows: Option<CarriedRows>,
}

/// What to do with the messages of an inbox whose ids are in a range.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Order {
    /// What happens to them.
    pub verb: Verb,
    /// The lowest id.
    pub first: MessageId,
    /// The highest id.
    pub last: MessageId,
}

/// See [`Order`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Verb {
    /// Parked ones go to the end of the inbox, with new ids. Others stay.
    Retry,
    /// They are removed. A topic's batch leaves a report of the gap.
    Drop,
    /// As `Retry`, and they no longer ask for a version. For after a rollback.
    RetryAnyVersion,
    /// As `Retry`, for a topic's batch without its message with this offset. Other messages stay.
    Skip(u64),
}

impl Request {
    /// Reads the arguments of [`METHOD`].
    pub fn decode(args: &[u8]) -> Result<Self, ErrorKind> {
        Ok(match decode_with_rows(args)? {
            (Self(Kind::Join(join)), rows) => Self(Kind::Join(Join { rows, ..join })),
            (request, _) => request,
        })
    }

    /// Whether it is for the inbox, so that a new activation need not create its grain yet.
    pub fn is_for_inbox(&self) -> bool {
        matches!(self.0, Kind::Wake | Kind::Order(_))
    }

    /// Whether a grain that is not active is activated for it. If not, such a grain has nothing to do.
    pub fn activates(&self) -> bool {
        !matches!(self.0, Kind::Decide(..))
    }
}

impl Kind {
    /// A request that belongs to no turn.
    pub(crate) fn to(self, grain: &GrainId, deadline: BootTime) -> Envelope {
        envelope(grain, METHOD, encode(&self), deadline)
    }
}

pub(crate) fn envelope(grain: &GrainId, method: MethodId, args: Bytes, deadline: BootTime) -> Envelope {
    let (target, request, chain, context) = (grain.clone(), RequestId(0), Chain(None), no_context());
    Envelope {
        target,
        method,
        args,
        request,
        deadline,
        chain,
        sender: None,
        grant: None,
        one_way: false,
        context,
    }
}

/// What a method has returned. Requests with an id store it in this form.
#[derive(Serialize, Deserialize)]
pub(crate) enum Returned {
    Value(Bytes),
    Error(Bytes),
    Refusal(Refusal),
}

impl Returned {
    /// `None` for an error of the platform.
    pub(crate) fn of(outcome: &Outcome) -> Option<Self> {
        match outcome {
            Ok(value) => Some(Self::Value(value.clone())),
            Err(CallError::App(AppError::Encoded(error))) => Some(Self::Error(error.clone())),
            Err(CallError::App(AppError::Refusal(refusal))) => Some(Self::Refusal(refusal.clone())),
            Err(CallError::Platform(_)) => None,
        }
    }

    pub(crate) fn into_outcome(self) -> Outcome {
        match self {
            Self::Value(value) => Ok(value),
            Self::Error(error) => Err(CallError::App(AppError::Encoded(error))),
            Self::Refusal(refusal) => Err(CallError::App(AppError::Refusal(refusal))),
        }
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    // Room for the answer of a joined call with a small change.
    let mut bytes = Vec::with_capacity(384);
    rmp_serde::encode::write(&mut bytes, value).expect("plain data always encodes");
    bytes.into()
}

/// A value and the rows of `cargo`. Without them, as `Err`, if they are too large for one message.
pub(crate) fn encode_with_rows(value: &impl Serialize, cargo: &Cargo) -> Result<Bytes, Bytes> {
    let mut bytes = Vec::with_capacity(384);
    rmp_serde::encode::write(&mut bytes, value).expect("plain data always encodes");
    let alone = bytes.len();
    rmp_serde::encode::write(&mut bytes, &cargo.contents().rows).expect("plain data always encodes");
    let bytes = Bytes::from(bytes);
    if bytes.len() <= limits::MESSAGE_BYTES { Ok(bytes) } else { Err(bytes.slice(..alone)) }
}

pub(crate) fn decode_with_rows<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<(T, Option<CarriedRows>), ErrorKind> {
    let mut reader = rmp_serde::Deserializer::from_read_ref(bytes);
    // Skipping an unknown field recurses, and a peer chooses how deep.
    reader.set_max_depth(32);
    let value = T::deserialize(&mut reader)
        .map_err(|e| ErrorKind::BadArgument { why: format!("a call to a node: {e}") })?;
    Ok((value, CarriedRows::deserialize(&mut reader).ok()))
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ErrorKind> {
    millet_directory::NodeCall::decode(bytes)
}
