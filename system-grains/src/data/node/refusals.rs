//! Forgets one stored refusal of a `#[once]` method, so that the retry of its request runs the method again.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{
    GrainId,
    store::{KeyPart, Token},
};
use millet_runtime::commit::refusal_expiry_ms;
use serde::{Deserialize, Serialize};

use super::check::REQUESTS;
use crate::data::{
    error::DataError,
    replace::{Image, Replacement, Wanted},
    stores::{Place, Stores},
};

/// A row of a grain's answered requests that an operator takes for a refusal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredRefusal {
    /// The method, and the request's id in Base64.
    key: (u32, String),
    /// The expiry that the operator has seen. A later refusal of the same request has another.
    until_ms: Option<u64>,
}

impl StoredRefusal {
    /// Reads a name such as `millet.requests[7,"cjE"]`, with the row's key as an export writes it. `None` for any other.
    pub fn named(name: &str, until_ms: Option<u64>) -> Option<Self> {
        Some(Self { key: serde_json::from_str(name.strip_prefix(REQUESTS)?).ok()?, until_ms })
    }

    /// The write that removes it, or `None` if the row is gone. With a `token`, the plan stays true.
    pub(super) async fn removal(
        &self,
        stores: &Stores,
        grain: &GrainId,
        token: Option<Token>,
    ) -> Result<Option<Replacement>, DataError> {
        let key = KeyPart::encode(&[KeyPart::from(u64::from(self.key.0)), KeyPart::Text(self.key.1.clone())]);
        let image = Image::from([(Place::in_default(REQUESTS), Wanted::Rows(BTreeMap::from([(key, None)])))]);
        let plan = Replacement::plan(stores, grain, token, &image, &BTreeSet::new()).await?;
        let Some(row) = plan.changes.first().and_then(|changed| changed.old.as_ref()) else {
            return Ok(None);
        };
        let why = match refusal_expiry_ms(row) {
            None => "is no refusal, and a request that has succeeded must not run again",
            Some(until_ms) if self.until_ms.is_some_and(|seen_ms| seen_ms != until_ms) => {
                "has changed; list the refusals again"
            }
            Some(_) => return Ok(Some(plan)),
        };
        Err(DataError::Refused(format!("this answer of {grain} {why}")))
    }
}
