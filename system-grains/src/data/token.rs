//! Where a list, an export or an import stands between two requests, as text for its caller.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde::{Serialize, de::DeserializeOwned};

use crate::data::error::DataError;

pub(crate) fn encode(position: &impl Serialize) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(position).expect("plain data always encodes"))
}

/// `None` for the empty token, which means the beginning.
pub(crate) fn decode<T: DeserializeOwned>(token: &str) -> Result<Option<T>, DataError> {
    let position =
        BASE64_URL_SAFE_NO_PAD.decode(token).ok().and_then(|json| serde_json::from_slice(&json).ok());
    match position.is_some() || token.is_empty() {
        true => Ok(position),
        false => {
            Err(DataError::Invalid("this token is not from the answer before; begin without one".into()))
        }
    }
}
