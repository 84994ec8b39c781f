//! Reads all that one state or table of a grain had, as JSON of this build's version.

use millet_core::GrainId;
use millet_runtime::Detached;

use super::{history_of::HistoryOf, names::Named, stores};
use crate::data::{error::DataError, history::Point, stores::DEFAULT};

/// The value of a state, or the rows of a table, each with its key as a JSON list. A state has the empty key.
///
/// Cancel safety: only reads.
pub async fn past_json(
    node: &Detached,
    grain: &GrainId,
    name: &str,
    at: Point,
) -> Result<Vec<(String, Vec<u8>)>, DataError> {
    let store = stores(node).named(DEFAULT)?.clone();
    let named = Named::find(node, (&store, grain), name, false).await?;
    let (history, mut values, mut token) =
        (HistoryOf(node.clone(), grain.clone()), Vec::new(), String::new());
    loop {
        let page = history.show(at, Some(named.stored_name.clone()), token).await?;
        for value in page.values {
            let json = named.upgraded(value.json.as_bytes()).map_err(DataError::Invalid)?.into_owned();
            values.push((value.row, json));
        }
        if page.token.is_empty() {
            return Ok(values);
        }
        token = page.token;
    }
}
