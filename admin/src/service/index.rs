//! `IndexService`: lists, queries, refills and drops indexes in this node's store. It needs no host of their types.

use std::{ops::Bound, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet_core::{
    ErrorKind, GrainType,
    error::beginning,
    store::{KeyPart, index::Phase},
};
use millet_proto::admin::{
    self, ChangeIndexRequest, ChangeIndexResponse, IndexBound, IndexName, IndexPhase, QueryIndexRequest,
    index_service_server::IndexService,
};
use millet_runtime::commit::{
    Node,
    fields::show_key,
    indexes::{Found, Span, Target, operate},
};
use tonic::{Request, Response, Status};

use super::{Admin, Answer, ask_members::type_of, inbox::store, write::WriteRequest};

/// The entries of a page, unless the request says otherwise.
const PAGE_ENTRIES: usize = 50;
/// A count reads every entry that it counts.
const COUNTED: u64 = 1_000_000;
/// The types whose indexes are read side by side.
const TYPES: usize = 8;
/// What an error quotes of a key or a name.
const QUOTED_BYTES: usize = 128;
/// One request removes entries for so long, so that the drop of a large index does not flood the audit.
const DROP_FOR: Duration = Duration::from_secs(5);

/// Serves `IndexService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl IndexService for Service {
    async fn list_indexes(
        &self,
        request: Request<admin::ListIndexesRequest>,
    ) -> Answer<admin::ListIndexesResponse> {
        let (node, types) = (self.node()?, self.types(&request.get_ref().r#type)?);
        let lists = Vec::from_iter(types.iter().map(|ty| operate::list(&node, ty)));
        let all = stream::iter(lists).buffered(TYPES).try_concat().await.map_err(status)?;
        Ok(Response::new(admin::ListIndexesResponse { indexes: all.into_iter().map(shown).collect() }))
    }

    async fn query_index(&self, request: Request<QueryIndexRequest>) -> Answer<admin::QueryIndexResponse> {
        let (node, request) = (self.node()?, request.into_inner());
        let (index, span) = self.query(&node, &request).await?;
        let limit = if request.limit == 0 { PAGE_ENTRIES } else { request.limit as usize };
        let cursor = Some(&*request.cursor).filter(|cursor| !cursor.is_empty());
        let page = index.page(&node, &span, cursor, limit).await.map_err(status)?;
        Ok(Response::new(admin::QueryIndexResponse {
            entries: page.entries.into_iter().map(entry).collect(),
            next_cursor: page.next.unwrap_or_default(),
        }))
    }

    async fn count_index(&self, request: Request<QueryIndexRequest>) -> Answer<admin::CountIndexResponse> {
        let (node, request) = (self.node()?, request.into_inner());
        let limit = if request.limit == 0 { COUNTED } else { request.limit.into() };
        if limit > COUNTED || !request.cursor.is_empty() {
            return Err(Status::invalid_argument(format!(
                "a count takes no cursor, and a limit of at most {COUNTED}"
            )));
        }
        let (index, span) = self.query(&node, &request).await?;
        let count = index.count(&node, &span, limit).await.map_err(status)?;
        Ok(Response::new(admin::CountIndexResponse { count, is_cut: count == limit }))
    }

    async fn refill_index(&self, request: Request<ChangeIndexRequest>) -> Answer<ChangeIndexResponse> {
        let (request, asking) = WriteRequest::new("RefillIndex", request, |_| None);
        let node = self.node()?;
        let act = async {
            let index = self.find(&node, request.index.as_ref()).await?;
            let all = operate::list(&node, &index.ty).await.map_err(status)?;
            if all.iter().any(|own| own.target.id == index.id && own.phase == Phase::Dropping) {
                return Err(Status::failed_precondition(format!(
                    "the index {} is being dropped; finish that with `milletctl index drop`",
                    index.name
                )));
            }
            operate::refill(&node, &index).await.map_err(status)
        };
        self.0.step(asking, Box::pin(act)).await?;
        Ok(Response::new(ChangeIndexResponse { is_done: true }))
    }

    async fn drop_index(&self, request: Request<ChangeIndexRequest>) -> Answer<ChangeIndexResponse> {
        let (request, asking) = WriteRequest::new("DropIndex", request, |_| None);
        let (node, clock) = (self.node()?, &self.0.world.clock);
        let act = async {
            let (index, began) = (self.find(&node, request.index.as_ref()).await?, clock.boottime());
            if request.index.as_ref().is_some_and(|name| name.version.is_none()) {
                refuse_several(&node, &index).await?;
            }
            loop {
                let is_done = operate::drop_some(&node, &index).await.map_err(status)?;
                if is_done || clock.boottime().since(began) >= DROP_FOR {
                    return Ok(ChangeIndexResponse { is_done });
                }
            }
        };
        self.0.step(asking, Box::pin(act)).await.map(Response::new)
    }
}

impl Service {
    /// Refuses if this node's store can have no indexes.
    fn node(&self) -> Result<Arc<Node>, Status> {
        store(&self.0)?;
        Ok(self.0.runtime()?.commits().clone())
    }

    /// The type of this name, or all of the program's if the name is empty.
    fn types(&self, name: &str) -> Result<Vec<GrainType>, Status> {
        let view = self.0.directory()?.view();
        let names = if name.is_empty() { view.type_names() } else { vec![name] };
        let own = names.into_iter().filter(|own| *own == name || !own.starts_with("millet."));
        own.map(|name| type_of(&view, name)).collect()
    }

    async fn find(&self, node: &Node, index: Option<&IndexName>) -> Result<Target, Status> {
        let index =
            index.ok_or_else(|| Status::invalid_argument("give the type and the name of the index"))?;
        let ty = type_of(&self.0.directory()?.view(), &index.r#type)?;
        operate::find(node, &ty, &index.name, index.version).await.map_err(|error| match error {
            ErrorKind::BadArgument { .. } if index.name.len() > QUOTED_BYTES => {
                Status::not_found(format!("{ty} has no index with so long a name"))
            }
            ErrorKind::BadArgument { why } => Status::not_found(why),
            error => status(error),
        })
    }

    async fn query(&self, node: &Node, request: &QueryIndexRequest) -> Result<(Target, Span), Status> {
        let (from, to) = (bound(request.from.as_ref())?, bound(request.to.as_ref())?);
        let (index, span) = (
            self.find(node, request.index.as_ref()).await?,
            Span { from, to, is_reverse: request.is_reverse },
        );
        // A cursor belongs to bounds that have been checked.
        if request.cursor.is_empty() {
            refuse_other_kinds(node, &index, &span).await?;
        }
        Ok((index, span))
    }
}

/// While one version is being dropped, the next request of that drop would take another for the highest.
async fn refuse_several(node: &Node, index: &Target) -> Result<(), Status> {
    let all = operate::list(node, &index.ty).await.map_err(status)?;
    match all.iter().filter(|own| own.target.name == index.name).count() {
        0 | 1 => Ok(()),
        _ => Err(Status::invalid_argument(format!(
            "the index {} has several versions; name the one to drop",
            index.name
        ))),
    }
}

/// Every number sorts before every text. So a bound of the wrong kind would silently give nothing, or the whole index.
/// The store does not know the key's type, but the first and the last entry show it.
async fn refuse_other_kinds(node: &Node, index: &Target, span: &Span) -> Result<(), Status> {
    let bounds = [&span.from, &span.to].into_iter().filter_map(|bound| match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
    });
    let (mut unfit, mut sample) = (Vec::from_iter(bounds), String::new());
    for is_reverse in [false, true] {
        if unfit.is_empty() {
            break;
        }
        let page =
            index.page(node, &Span { is_reverse, ..Span::default() }, None, 1).await.map_err(status)?;
        let Some(found) = page.entries.first() else { return Ok(()) };
        unfit.retain(|bound| !kinds(&found.key).starts_with(&kinds(bound)));
        sample = show_key(&found.key);
    }
    unfit.first().map_or(Ok(()), |bound| {
        Err(Status::invalid_argument(format!(
            "the keys of {} have the form of {}, and {} has not; write texts in quotes, and numbers without",
            index.name,
            beginning(&sample, QUOTED_BYTES),
            beginning(&show_key(bound), QUOTED_BYTES)
        )))
    })
}

/// For each part of a key, whether it is a text.
fn kinds(key: &[u8]) -> Vec<bool> {
    KeyPart::decode(key).into_iter().flatten().map(|part| matches!(part, KeyPart::Text(_))).collect()
}

fn bound(bound: Option<&IndexBound>) -> Result<Bound<Bytes>, Status> {
    let Some(IndexBound { key_json, is_excluded }) = bound else { return Ok(Bound::Unbounded) };
    let part = |value: serde_json::Value| {
        let text = || value.as_str().map(|text| KeyPart::Text(text.into()));
        value.as_u64().map(KeyPart::from).or_else(|| value.as_i64().map(KeyPart::from)).or_else(text)
    };
    let values =
        serde_json::from_str::<Vec<serde_json::Value>>(key_json).ok().filter(|values| !values.is_empty());
    let parts = values.and_then(|values| values.into_iter().map(part).collect::<Option<Vec<_>>>());
    let key = KeyPart::encode(&parts.ok_or_else(|| {
        Status::invalid_argument(format!(
            r#"{} is no key; write a JSON list of integers of 64 bits and strings, as in [7,"ada"]"#,
            beginning(key_json, QUOTED_BYTES)
        ))
    })?);
    Ok(if *is_excluded { Bound::Excluded(key) } else { Bound::Included(key) })
}

fn status(error: ErrorKind) -> Status {
    match error {
        ErrorKind::BadArgument { why } => Status::invalid_argument(why),
        ErrorKind::TooLarge { .. } => Status::invalid_argument(error.to_string()),
        ErrorKind::Unavailable { what } => Status::unavailable(what),
        error => Status::unavailable(error.to_string()),
    }
}

fn entry(Found { key, grain, row, shown }: Found) -> admin::IndexEntry {
    admin::IndexEntry {
        key_json: show_key(&key),
        grain_key: grain.to_string(),
        row_json: (!row.is_empty()).then(|| show_key(&row)),
        shown_json: String::from_utf8_lossy(&shown).into_owned(),
    }
}

fn shown(index: operate::Status) -> admin::IndexStatus {
    let phase = match index.phase {
        Phase::Filling => IndexPhase::Filling,
        Phase::Ready if index.marked.is_empty() => IndexPhase::Ready,
        Phase::Ready => IndexPhase::Repairing,
        Phase::Dropping => IndexPhase::Dropping,
    };
    let Target { ty, name, .. } = index.target;
    admin::IndexStatus {
        index: Some(IndexName { r#type: ty.to_string(), name, version: Some(index.version) }),
        state: index.state,
        is_unique: index.is_unique,
        phase: phase.into(),
        read_count: index.read_count,
        reached_key: index.reached.map(|key| key.to_string()),
        marked_keys: index.marked.iter().map(ToString::to_string).collect(),
        used_ms: index.used_ms,
    }
}
