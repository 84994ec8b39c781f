//! Asks the node that holds a grain, or would hold it, to write its data.

use std::time::Duration;

use millet_core::{BoxFuture, CallError, GrainId, MethodId, PlatformError, envelope::no_context};
use millet_directory::NodeCall;
use millet_runtime::{Detached, data};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    erase::ErasedGrain,
    error::DataError,
    import::{self, ImportOptions, Imported, piece::Piece},
    line::KeyKinds,
    work::{
        grain::Entry,
        import::{Batch, ImportedWork},
        verdict::WorkOptions,
    },
};

/// Less than the admin port gives a request. A job that has begun goes on after it.
const ANSWER_WITHIN: Duration = Duration::from_secs(50);

/// The arguments of [`data::METHOD`]. The reminder of an expiry sends none.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Erase,
    Import(Piece, ImportOptions),
    ImportWork(Vec<Entry>, WorkOptions),
}

/// Ends a grain's activation, and removes its states, rows, messages and reminders.
///
/// Cancel safety: the grain may be erased or not.
pub async fn erase(node: &Detached, grain: GrainId) -> Result<ErasedGrain, DataError> {
    ask(node, grain, Request::Erase).await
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

/// Makes the call of an expiry's reminder now. If it fails, the reminder makes it again.
pub(super) async fn expire(node: &Detached, grain: GrainId) {
    let _outcome =
        node.call((grain, MethodId::of(data::METHOD)), Default::default(), no_context(), ANSWER_WITHIN).await;
}

async fn ask<T: DeserializeOwned>(node: &Detached, grain: GrainId, request: Request) -> Result<T, DataError> {
    let to = (grain, MethodId::of(data::METHOD));
    match node.call(to, NodeCall::encode(&request), no_context(), ANSWER_WITHIN).await {
        Ok(answer) => NodeCall::decode(&answer).map_err(PlatformError::new)?,
        Err(CallError::Platform(error)) => Err(error.into()),
        Err(CallError::App(error)) => Err(DataError::Refused(error.to_string())),
    }
}
