//! Asks the node that holds a grain, or would hold it, to write its data.

use std::time::Duration;

use millet_core::{BoxFuture, CallError, GrainId, MethodId, PlatformError, envelope::no_context};
use millet_directory::NodeCall;
use millet_runtime::{Detached, data};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    refusals::StoredRefusal,
    replace::{GrainLines, Replaced},
};
use crate::data::{
    erase::ErasedGrain,
    error::DataError,
    history::query::Query,
    import::{self, ImportOptions, Imported, piece::Piece},
    line::KeyKinds,
    stores::Place,
    work::{
        grain::Entry,
        import::{Batch, ImportedWork},
        verdict::WorkOptions,
    },
};

/// Less than the admin port gives a request. A job that has begun goes on after it.
const ANSWER_WITHIN: Duration = Duration::from_secs(50);

/// A scan waits so long for a host of its type, which may have none.
const NAMES_WITHIN: Duration = Duration::from_secs(2);

/// A state or table, as a host declares it.
#[derive(Serialize, Deserialize)]
pub(super) struct Declared {
    pub(super) place: Place,
    /// In the program.
    pub(super) name: String,
    pub(super) has_versions: bool,
}

/// The arguments of [`data::METHOD`]. The reminder of an expiry sends none.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Names,
    Erase,
    History(Query),
    Import(Piece, ImportOptions),
    ImportWork(Vec<Entry>, WorkOptions),
    Replace(GrainLines, ImportOptions),
    ForgetRefusal { refusal: StoredRefusal, dry_run: bool },
}

/// Ends a grain's activation, and removes its states, rows, messages and reminders.
///
/// Cancel safety: the grain may be erased or not.
pub async fn erase(node: &Detached, grain: GrainId) -> Result<ErasedGrain, DataError> {
    ask(node, grain, Request::Erase).await
}

/// Ends a grain's activation, and removes a stored refusal. False if it is gone already. Any other answer is refused.
///
/// Cancel safety: the refusal may be removed or not.
pub async fn forget_refusal(
    node: &Detached,
    grain: GrainId,
    refusal: StoredRefusal,
    dry_run: bool,
) -> Result<bool, DataError> {
    ask(node, grain, Request::ForgetRefusal { refusal, dry_run }).await
}

/// Stores the first of these `lines`. With `is_last`, the file ends with them. Begin with an empty `token`.
/// `kinds` gives the kind of key of each type that the cluster knows.
///
/// Cancel safety: some of the grains may be written.
pub async fn import(
    node: &Detached,
    (lines, is_last): (&str, bool),
    token: &str,
    kinds: KeyKinds<'_>,
    options: ImportOptions,
) -> Result<Imported, DataError> {
    let deliver =
        |grain, piece| -> BoxFuture<'_, _> { Box::pin(ask(node, grain, Request::Import(piece, options))) };
    import::step(lines, is_last, token, kinds, &deliver).await
}

/// Ends a grain's activation, and makes its states and tables what `lines` say, in one commit.
///
/// Cancel safety: the grain may be replaced or not.
pub async fn replace(
    node: &Detached,
    grain: GrainId,
    lines: GrainLines,
    options: ImportOptions,
) -> Result<Replaced, DataError> {
    ask(node, grain, Request::Replace(lines, options)).await
}

/// As [`import()`], for one pass over lines of stored work. `cluster` is this cluster's id.
///
/// Cancel safety: some of the lines may be done.
pub async fn import_work(
    node: &Detached,
    (lines, token): (&str, &str),
    cluster: &str,
    kinds: KeyKinds<'_>,
    options: WorkOptions,
) -> Result<ImportedWork, DataError> {
    let deliver = |grain, entries| -> BoxFuture<'_, _> {
        Box::pin(ask(node, grain, Request::ImportWork(entries, options)))
    };
    Batch::cut(lines, token, cluster, kinds)?.run(node, options.pass, &deliver).await
}

/// Asks a host what the grain declares. `None` if it cannot tell, as a release without versions cannot.
pub(super) async fn names(node: &Detached, grain: GrainId) -> Result<Option<Vec<Declared>>, DataError> {
    let to = (grain, MethodId::of(data::METHOD));
    match node.call(to, NodeCall::encode(&Request::Names), no_context(), NAMES_WITHIN).await {
        Ok(answer) => Ok(NodeCall::decode(&answer).ok().flatten()),
        Err(CallError::App(_)) => Ok(None),
        Err(CallError::Platform(error)) => match error.into() {
            DataError::Interrupted(why) => Err(DataError::Interrupted(format!(
                "no host of the type has said which states have versions; try again when one runs: {why}"
            ))),
            DataError::Invalid(_) | DataError::Refused(_) => Ok(None),
        },
    }
}

/// Makes the call of an expiry's reminder now. If it fails, the reminder makes it again.
pub(super) async fn expire(node: &Detached, grain: GrainId) {
    let _outcome =
        node.call((grain, MethodId::of(data::METHOD)), Default::default(), no_context(), ANSWER_WITHIN).await;
}

pub(super) async fn ask<T: DeserializeOwned>(
    node: &Detached,
    grain: GrainId,
    request: Request,
) -> Result<T, DataError> {
    let to = (grain, MethodId::of(data::METHOD));
    match node.call(to, NodeCall::encode(&request), no_context(), ANSWER_WITHIN).await {
        Ok(answer) => NodeCall::decode(&answer).map_err(PlatformError::new)?,
        Err(CallError::Platform(error)) => Err(error.into()),
        Err(CallError::App(error)) => Err(DataError::Refused(error.to_string())),
    }
}
