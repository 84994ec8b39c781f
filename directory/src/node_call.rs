//! Calls to a node itself, at the address `millet.Node/{session}`. They take the path of all calls, and need no lease.

use bytes::Bytes;
use millet_core::{Envelope, ErrorKind, GrainId, GrainType, MethodId, SessionId, labels::Labels};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// What one node asks of another. It travels as MessagePack with names, so variants and fields may be added.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum NodeCall {
    /// Answers with its labels.
    Labels,
    /// Answers with the number of activations that it has room for.
    Room,
    /// Answers with the keys of its grains of a type; with none if its labels do not match.
    Keys {
        /// The grains' type.
        ty: GrainType,
        /// The labels that the node must have.
        selector: String,
        /// Whether the caller can send a call to one worker of a pool. A node of 0.1.1 cannot.
        #[serde(default)]
        names_workers: bool,
    },
    /// Keeps the image of a grain whose lease is about to move to it.
    Image {
        /// The grain that moves.
        grain: GrainId,
        /// As the runtime encodes it.
        image: Bytes,
    },
    /// Activates a grain whose lease has moved to it.
    Wake(GrainId),
    /// Moves a grain that it holds to a session that serves the caller's version.
    Move {
        /// The grain that is to move.
        grain: GrainId,
        /// The session that is to get it.
        to: SessionId,
    },
}

impl NodeCall {
    pub(crate) const METHOD: MethodId = MethodId::of("call");

    /// Reads the call in an envelope to a node.
    ///
    /// # Errors
    /// `BadArgument` for a call of a later build.
    pub fn of(envelope: &Envelope) -> Result<Self, ErrorKind> {
        Self::decode(&envelope.args)
    }

    /// Encodes a call, an answer or an image.
    pub fn encode(value: &impl Serialize) -> Bytes {
        rmp_serde::to_vec_named(value).expect("plain data always encodes").into()
    }

    /// Reads what [`NodeCall::encode`] wrote.
    ///
    /// # Errors
    /// `BadArgument`.
    pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ErrorKind> {
        let mut reader = rmp_serde::Deserializer::from_read_ref(bytes);
        // Skipping an unknown field recurses, and a peer chooses how deep.
        reader.set_max_depth(32);
        T::deserialize(&mut reader)
            .map_err(|e| ErrorKind::BadArgument { why: format!("a call to a node: {e}") })
    }

    pub(crate) fn labels(answer: &[u8]) -> Option<Labels> {
        Self::decode(answer).ok()
    }
}
