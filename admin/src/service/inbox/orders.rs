//! Retries and drops messages. It looks first, so that only grains that have such messages are activated.

use std::sync::Arc;

use futures::future::join_all;
use millet_core::{
    GrainId, GrainType,
    store::{INBOX_SLOT, MessageId, Version, Write},
};
use millet_proto::admin::{MessageFilter, WriteResult};
use millet_runtime::commit::inbox::{Order, Verb};
use millet_runtime::commit::sweeps::{FIRST_PARKED, Reader};
use tonic::Status;

use super::{ids, store};
use crate::service::{
    Admin,
    data::{refuse_revision, status},
    write::WriteRequest,
};

/// Grains that carry an order out at the same time.
const GRAINS: usize = 32;

pub(super) async fn run(
    admin: &Arc<Admin>,
    asking: WriteRequest,
    verb: Verb,
    filter: Option<MessageFilter>,
) -> Result<WriteResult, Status> {
    refuse_revision(&asking)?;
    let MessageFilter { r#type, key, id } = filter.unwrap_or_default();
    let (ty, key) = admin.stored_subject(r#type, key, "").await?;
    let (grain, id) =
        (key.map(|key| GrainId::new(ty.clone(), key)), id.as_deref().map(ids::parse_id).transpose()?);
    if id.is_some() && grain.is_none() {
        return Err(Status::invalid_argument("an id belongs to one inbox: name its grain as TYPE/KEY"));
    }
    if verb != Verb::Drop && id.is_some_and(|id| id < FIRST_PARKED) {
        return Err(Status::invalid_argument("this message is not parked: it runs by itself"));
    }
    let job = Job { admin: admin.clone(), verb, is_dry_run: asking.options.dry_run };
    let act = async move {
        let count = match (grain, id) {
            (Some(grain), Some(id)) => job.one(&grain, id).await?,
            (Some(grain), None) => job.parked_of_grain(&grain).await?,
            (None, _) => job.parked_of_type(&ty).await?,
        };
        Ok(vec![job.outcome(count)])
    };
    admin.write_or_plan(asking, act).await
}

/// Its methods return the number of messages.
struct Job {
    admin: Arc<Admin>,
    verb: Verb,
    is_dry_run: bool,
}

impl Job {
    async fn one(&self, grain: &GrainId, id: MessageId) -> Result<u64, Status> {
        let page = store(&self.admin)?.inbox(grain, id, 1).await.map_err(status)?;
        if page.items.first().is_none_or(|message| message.id != id) {
            let id = ids::id_text(id);
            return Err(Status::not_found(format!(
                "{grain} has no message {id}; see `milletctl inbox show`"
            )));
        }
        match (self.order(grain, &[id]).await?, self.verb) {
            (0, Verb::Skip(offset)) => Err(Status::not_found(format!(
                "this is no topic's batch with the offset {offset}; see `milletctl inbox show -o json`"
            ))),
            (count, _) => Ok(count),
        }
    }

    /// The ids are read first. A message that is parked again meanwhile has a higher one, and is left alone.
    async fn parked_of_grain(&self, grain: &GrainId) -> Result<u64, Status> {
        let store = store(&self.admin)?;
        let (mut reader, mut ids) = (Reader::new(&*store, grain, FIRST_PARKED), Vec::new());
        while let Some(page) = reader.next_page().await.map_err(status)? {
            ids.extend(page.iter().map(|message| message.id));
        }
        self.order(grain, &ids).await
    }

    /// A grain that fails does not stop the others.
    async fn parked_of_type(&self, ty: &GrainType) -> Result<u64, Status> {
        let store = store(&self.admin)?;
        let (mut count, mut failed_count, mut first_error) = (0, 0_u64, None);
        let (mut after, mut goes_on) = (None, true);
        while goes_on {
            let mut page = store.parked(after.as_ref(), GRAINS).await.map_err(status)?;
            (goes_on, after) = (page.has_more && !page.items.is_empty(), page.items.last().cloned());
            page.items.retain(|grain| grain.ty == *ty);
            let orders = Vec::from_iter(page.items.iter().map(|grain| self.parked_of_grain(grain)));
            for outcome in join_all(orders).await {
                match outcome {
                    Ok(done) => count += done,
                    Err(error) => {
                        (failed_count, first_error) = (failed_count + 1, first_error.or(Some(error)))
                    }
                }
            }
        }
        let Some(error) = first_error else { return Ok(count) };
        let (done, why) = (self.outcome(count), error.message());
        Err(Status::unavailable(format!("{done}; grains that have failed: {failed_count}; the first: {why}")))
    }

    async fn order(&self, grain: &GrainId, ids: &[MessageId]) -> Result<u64, Status> {
        let (Some(&first), Some(&last), false) = (ids.first(), ids.last(), self.is_dry_run) else {
            return Ok(ids.len() as u64);
        };
        let mut count = 0;
        while count < ids.len() as u64 {
            match self.page(grain, first, last).await {
                Ok(0) => break,
                Ok(done) => count += done,
                Err(error) if count == 0 => return Err(error),
                Err(error) => {
                    return Err(Status::unavailable(format!(
                        "{}; then: {}",
                        self.outcome(count),
                        error.message()
                    )));
                }
            }
        }
        Ok(count)
    }

    async fn page(&self, grain: &GrainId, first: MessageId, last: MessageId) -> Result<u64, Status> {
        let node = self.admin.runtime()?.commits().clone();
        if self.verb == Verb::Drop
            && let Some((shard, token)) = self.admin.token_without_host(grain)?
        {
            let inbox = Write { grain, slot: INBOX_SLOT, shard, token, version: Version(0) };
            return node.drop_unhosted(inbox, first, last).await.map_err(status);
        }
        node.order(grain, Order { verb: self.verb, first, last }).await.map_err(status)
    }

    fn outcome(&self, count: u64) -> String {
        match self.verb {
            Verb::Retry => format!("messages that run again: {count}"),
            Verb::RetryAnyVersion => format!("messages that run on any version: {count}"),
            Verb::Skip(offset) => format!("batches that run without offset {offset}: {count}"),
            Verb::Drop => format!("messages that are dropped: {count}"),
        }
    }
}
