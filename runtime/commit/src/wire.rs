//! Requests between nodes. They are calls of a method that every grain has, so they find their grain as any call does.
//!
//! The form is MessagePack with structs as arrays, and readers refuse a longer array. So a later build adds a request, not a
//! field. Readers ignore what follows a value: there a joined call and its answer have the transaction's removed rows, and
//! then what only builds with a queue know. The answer ends with the fault of its abort.

use bytes::Bytes;
use millet_core::{
    AppError, BootTime, CallError, Chain, Envelope, ErrorKind, GrainId, MethodId, Outcome, Refusal,
    RequestId,
    envelope::no_context,
    limits,
    store::{MessageId, Part},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    fields::moved_rows::CarriedRows,
    rules::{
        Attempt, Verdict,
        fault::Fault,
        lock::Access,
        members::{Abort, Members, Standing},
    },
};

/// The method of these requests.
pub const METHOD: MethodId = MethodId::of("(commit)");
/// The fault of an abort travels as its place in this list.
const FAULTS: [Fault; 3] = [Fault::Own, Fault::Blocked, Fault::Unclear];

/// What one node asks of another's grain.
#[derive(Serialize, Deserialize)]
pub struct Request(pub(crate) Kind);

#[derive(Serialize, Deserialize)]
pub(crate) enum Kind {
    Join(Join),
    /// The time of the transaction's history entries follows it, after an empty list of rows.
    Decide(Attempt, Verdict, #[serde(skip)] Option<u64>),
    Wake,
    Order(Order),
    View(Bytes),
    /// Its answer is a `Handed`.
    HandOver(HandOver),
    /// Its answer says whether the grain's staged commits were stored while the attempt held it.
    Settle(Attempt),
}

/// A transaction's commit, for the queue of the grain's node.
#[derive(Serialize, Deserialize)]
pub(crate) struct HandOver {
    pub(crate) attempt: Attempt,
    /// The numbers of the holds that the queue ends, and whether each grain keeps what it has done.
    pub(crate) holds: Vec<(u64, bool)>,
    pub(crate) parts: Vec<Part>,
}

/// A joined call on the wire. It gets an [`Answer`].
#[derive(Clone, Serialize, Deserialize)]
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
    /// What has followed the rows: how a grain is held without a call. `None` if a build without a queue has led here.
    #[serde(skip)]
    pub(crate) access: Option<Access>,
}

/// What a [`Join`] has done.
pub(crate) struct Answer {
    pub(crate) returned: Option<Returned>,
    pub(crate) members: Members,
    pub(crate) rows: CarriedRows,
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
        Ok(match decode_with_rest(args)? {
            (Self(Kind::Join(join)), rows, access) => Self(Kind::Join(Join { rows, access, ..join })),
            (Self(Kind::Decide(attempt, verdict, _)), Some(_), _) => {
                Self(Kind::Decide(attempt, verdict, decode_with_rest::<Self, u64>(args)?.2))
            }
            (request, ..) => request,
        })
    }

    /// Whether it is for the inbox, so that a new activation need not create its grain yet.
    pub fn is_for_inbox(&self) -> bool {
        matches!(self.0, Kind::Wake | Kind::Order(_))
    }

    /// Whether a grain that is not active is activated for it. If not, such a grain has nothing to do.
    pub fn activates(&self) -> bool {
        !matches!(self.0, Kind::Decide(..) | Kind::HandOver(_) | Kind::Settle(_))
    }
}

impl Join {
    /// What follows it is left out if that is too large for one message.
    pub(crate) fn encode(mut self) -> Bytes {
        let (rows, access, mut bytes) = (self.rows.take().unwrap_or_default(), self.access, buffer());
        append(&mut bytes, &Kind::Join(self));
        let alone = bytes.len();
        append(&mut bytes, &rows);
        access.inspect(|access| append(&mut bytes, access));
        if bytes.len() > limits::MESSAGE_BYTES {
            bytes.truncate(alone);
        }
        bytes.into()
    }
}

impl Answer {
    /// `None` if it is too large for one message.
    pub(crate) fn encode(&self) -> Option<Bytes> {
        let (Self { returned, members, rows }, mut bytes) = (self, buffer());
        append(&mut bytes, &(returned, members));
        append(&mut bytes, rows);
        append(
            &mut bytes,
            &(Vec::from_iter(members.held.iter().map(|member| member.standing)), members.wanted),
        );
        if let Some(Abort::Retryable(why) | Abort::Final(why)) = &members.abort {
            append(&mut bytes, &FAULTS.iter().position(|fault| *fault == why.fault));
        }
        (bytes.len() <= limits::MESSAGE_BYTES).then(|| bytes.into())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, ErrorKind> {
        let mut reader = Reader::new(bytes);
        let (returned, members) = reader.first()?;
        let rows: Option<CarriedRows> = reader.following();
        let (standings, wanted): (Vec<Standing>, Access) = reader.following().unwrap_or_default();
        let mut members = Members { wanted, ..members };
        if let Some(Abort::Retryable(why) | Abort::Final(why)) = &mut members.abort
            && let Some(fault) = reader.following().and_then(|number: usize| FAULTS.get(number))
        {
            why.fault = *fault;
        }
        members.held.iter_mut().zip(standings).for_each(|(member, standing)| member.standing = standing);
        Ok(Self { returned, members, rows: rows.unwrap_or_default() })
    }
}

impl Kind {
    /// A request that belongs to no turn.
    pub(crate) fn to(self, grain: &GrainId, deadline: BootTime) -> Envelope {
        let mut bytes = buffer();
        append(&mut bytes, &self);
        if let Self::Decide(_, _, Some(commit_ms)) = self {
            append(&mut bytes, &CarriedRows::default());
            append(&mut bytes, &commit_ms);
        }
        envelope(grain, METHOD, bytes.into(), deadline)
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
    let mut bytes = buffer();
    append(&mut bytes, value);
    bytes.into()
}

/// Has room for the answer of a joined call with a small change.
fn buffer() -> Vec<u8> {
    Vec::with_capacity(384)
}

fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    rmp_serde::encode::write(bytes, value).expect("plain data always encodes");
}

/// Reads a value, and then what follows it.
pub(crate) struct Reader<'a>(rmp_serde::Deserializer<rmp_serde::decode::ReadRefReader<'a, [u8]>>);

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        let mut reader = rmp_serde::Deserializer::from_read_ref(bytes);
        // Skipping an unknown field recurses, and a peer chooses how deep.
        reader.set_max_depth(32);
        Self(reader)
    }

    pub(crate) fn first<T: DeserializeOwned>(&mut self) -> Result<T, ErrorKind> {
        T::deserialize(&mut self.0)
            .map_err(|e| ErrorKind::BadArgument { why: format!("a call to a node: {e}") })
    }

    /// `None` where an older build has sent nothing more.
    pub(crate) fn following<T: DeserializeOwned>(&mut self) -> Option<T> {
        T::deserialize(&mut self.0).ok()
    }
}

fn decode_with_rest<T: DeserializeOwned, R: DeserializeOwned>(
    bytes: &[u8],
) -> Result<(T, Option<CarriedRows>, Option<R>), ErrorKind> {
    let mut reader = Reader::new(bytes);
    Ok((reader.first()?, reader.following(), reader.following()))
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ErrorKind> {
    millet_directory::NodeCall::decode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::fault::AbortReason;

    #[test]
    fn t16_only_the_abort_of_a_released_node_is_judged_by_its_text() {
        let fault =
            |bytes: &[u8]| Fault::of_error(&Answer::decode(bytes).unwrap().members.abort.unwrap().error());
        for stated in FAULTS {
            let mut why = AbortReason::blocked("closed");
            why.fault = stated;
            let members = Members::aborted(Abort::Final(why));
            let answer = Answer { returned: None, members, rows: CarriedRows::default() };
            assert_eq!(fault(&answer.encode().unwrap()), stated);
            assert_eq!(fault(&encode(&(&answer.returned, &answer.members))), Fault::Blocked);
        }
    }
}
