//! The stored forms of keys, tokens and message ids. Their bytes sort as the values do.

use millet_core::{
    Epoch, GrainId, GrainType, Grant, Key, SessionId, hash, limits,
    store::{KeyPart, MessageId, StoreError},
};

/// Counts the clusters that have owned the data. It stands in front of every stored token (P5).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Era(pub(crate) i32);

impl Era {
    pub(crate) fn encode(self, epoch: Epoch) -> Vec<u8> {
        let Epoch { grant: Grant { generation, index }, activation } = epoch;
        [
            &self.0.to_be_bytes()[..],
            &generation.to_be_bytes(),
            &index.to_be_bytes(),
            &activation.to_be_bytes(),
        ]
        .concat()
    }

    /// A token of an earlier era is below all of this one.
    pub(crate) fn decode(self, bytes: &[u8]) -> Epoch {
        let own = bytes.strip_prefix(&self.0.to_be_bytes()).and_then(|rest| rest.try_into().ok());
        let bits = own.map_or(0, u128::from_be_bytes);
        Epoch {
            grant: Grant { generation: (bits >> 96) as u32, index: (bits >> 32) as u64 },
            activation: bits as u32,
        }
    }
}

pub(crate) fn hash(grain: &GrainId) -> i64 {
    hash::grain_hash(grain).cast_signed()
}

pub(crate) fn session(session: SessionId) -> i64 {
    session.0.try_into().unwrap_or(i64::MAX)
}

pub(crate) fn key(key: &Key) -> Vec<u8> {
    let part = match key {
        Key::Int(number) => KeyPart::Unsigned(*number),
        Key::Text(text) => KeyPart::Text(text.to_string()),
    };
    KeyPart::encode(&[part]).into()
}

pub(crate) fn decode_key(bytes: &[u8]) -> Result<Key, StoreError> {
    match KeyPart::decode(bytes).as_deref() {
        Some([KeyPart::Unsigned(number)]) => Ok(Key::Int(*number)),
        Some([KeyPart::Text(text)]) => Ok(Key::Text(text.as_str().into())),
        _ => Err(damaged("key")),
    }
}

pub(crate) fn decode_grain(ty: &str, key: &[u8]) -> Result<GrainId, StoreError> {
    Ok(GrainId::new(GrainType::new(ty).map_err(|_| damaged("type"))?, decode_key(key)?))
}

pub(crate) fn message_id(id: MessageId) -> Vec<u8> {
    [id.due_ms.to_be_bytes(), id.number.to_be_bytes()].concat()
}

pub(crate) fn decode_message_id(bytes: &[u8]) -> Result<MessageId, StoreError> {
    let bits = u128::from_be_bytes(bytes.try_into().map_err(|_| damaged("message id"))?);
    Ok(MessageId { due_ms: (bits >> 64) as u64, number: bits as u64 })
}

/// Refuses the name of a state that the tables cannot hold.
pub(crate) fn check_slot(slot: &str) -> Result<(), StoreError> {
    if slot.len() > limits::SLOT_BYTES {
        return Err(StoreError::TooLarge { bytes: slot.len(), limit: limits::SLOT_BYTES });
    }
    match slot.contains('\0') {
        true => {
            Err(StoreError::Invalid(format!("the name of the state {slot:?} has a zero byte; rename it")))
        }
        false => Ok(()),
    }
}

fn damaged(what: &str) -> StoreError {
    StoreError::Invalid(format!("the database has a {what} that Millet has not written; remove that row"))
}
