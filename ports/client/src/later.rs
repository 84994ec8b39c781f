//! Deferred replies: the messages by which a grain answers a client's call after its turn. `protocol` exports them.

use bytes::Bytes;
use millet_core::{AppError, CallError, Outcome, PlatformError, Refusal};
use serde::{Deserialize, Serialize};

/// News of one call of a client. It may come late or twice.
#[derive(Debug, Serialize, Deserialize)]
pub struct Later {
    /// The connection's number at its gateway.
    pub number: u64,
    /// The call's number on its connection.
    pub call: u64,
    /// `Interface.method`, as the grain believes it to be.
    pub route: String,
    /// What the gateway is to do.
    pub step: LaterStep,
}

/// The two steps of a later reply.
#[derive(Debug, Serialize, Deserialize)]
pub enum LaterStep {
    /// Keep the call open if its turn succeeds.
    Defer {
        /// For so long. Zero ends a call that is kept open already.
        within_ms: u64,
    },
    /// Answer the call.
    Reply(EncodedReply),
}

/// Why a gateway has not done a step.
#[derive(Debug, Serialize, Deserialize)]
pub enum NotTaken {
    /// The call is not open.
    Gone,
    /// The client has called another method.
    OtherMethod,
    /// The method is marked `once`.
    Once,
    /// The connection waits for too many replies.
    TooMany,
}

/// What a method returns, in wire form.
#[derive(Debug, Serialize, Deserialize)]
pub enum EncodedReply {
    /// The result.
    Result(Bytes),
    /// The error of a Rust-first method.
    Failure(Bytes),
    /// The error of a contract-first method.
    Refusal(Refusal),
}

impl EncodedReply {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Result(bytes) | Self::Failure(bytes) => bytes.len(),
            Self::Refusal(refusal) => refusal.message.len() + refusal.details.len(),
        }
    }
}

impl TryFrom<Outcome> for EncodedReply {
    type Error = PlatformError;

    fn try_from(outcome: Outcome) -> Result<Self, PlatformError> {
        match outcome {
            Ok(result) => Ok(Self::Result(result)),
            Err(CallError::App(AppError::Encoded(error))) => Ok(Self::Failure(error)),
            Err(CallError::App(AppError::Refusal(refusal))) => Ok(Self::Refusal(refusal)),
            Err(CallError::Platform(error)) => Err(error),
        }
    }
}

impl From<EncodedReply> for Outcome {
    fn from(reply: EncodedReply) -> Self {
        match reply {
            EncodedReply::Result(result) => Ok(result),
            EncodedReply::Failure(error) => Err(CallError::App(AppError::Encoded(error))),
            EncodedReply::Refusal(refusal) => Err(CallError::App(AppError::Refusal(refusal))),
        }
    }
}
