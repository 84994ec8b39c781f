//! Stored data of types that no node hosts: finds it for the cluster's status, and resolves its names.
//!
//! A send needs no host, so the store can have messages of a type that the cluster has never known.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use millet_core::{
    Epoch, GrainId, GrainType, Grant, Key, KeyKind, ShardId, hash, limits,
    model::Ownership,
    store::{MessageId, StateStore, StoreError, Token},
};
use millet_directory::View;
use millet_proto::admin::GrainName;
use tonic::Status;

use super::{Admin, ask_members::type_of};

/// The status looks at so many pages of the inboxes with due messages. Few have any, unless the cluster is overloaded.
const STATUS_PAGES: usize = 4;
/// The status must also answer while the store does not.
const STATUS_WITHIN: Duration = Duration::from_secs(1);
/// The search for a type's name ends after so many pages of inboxes, which is about a million.
const SEARCH_PAGES: usize = 1024;

impl Admin {
    /// The types without a host that have messages due.
    pub(super) async fn stranded_types(&self) -> BTreeSet<GrainType> {
        let (Some(store), Ok(directory)) = (self.inbox_store(), self.directory()) else {
            return BTreeSet::new();
        };
        let mut types = BTreeSet::new();
        let search = find_inbox(&*store, self.world.clock.wall_ms(), STATUS_PAGES, |grain| {
            types.insert(grain.ty.clone());
            false
        });
        let outcome = tokio::time::timeout(STATUS_WITHIN, search).await;
        if !matches!(outcome, Ok(Ok(_))) {
            tracing::debug!(?outcome, "the status may lack types that have messages and no host");
        }
        let view = directory.view();
        types.retain(|ty| !is_hosted(&view, ty));
        types
    }

    /// A type that the cluster knows, or of which a message is stored. A later step of a request, which has a `token`,
    /// does not search again.
    async fn stored_type(&self, name: &str, token: &str) -> Result<GrainType, Status> {
        let known = type_of(&self.directory()?.view(), name);
        let (Err(_), Ok(ty), Some(store)) = (&known, GrainType::new(name), self.inbox_store()) else {
            return known;
        };
        let is_stored = !token.is_empty()
            || is_found(
                find_inbox(&*store, MessageId::NEVER_MS, SEARCH_PAGES, |grain| grain.ty == ty).await,
            )?;
        if is_stored { Ok(ty) } else { known }
    }

    /// As [`stored_type`](Self::stored_type), or with a `key` as [`stored_grain`](Self::stored_grain).
    pub(super) async fn stored_subject(
        &self,
        r#type: String,
        key: Option<String>,
        token: &str,
    ) -> Result<(GrainType, Option<Key>), Status> {
        let Some(key) = key else { return Ok((self.stored_type(&r#type, token).await?, None)) };
        let GrainId { ty, key } = self.stored_grain(Some(GrainName { r#type, key })).await?;
        Ok((ty, Some(key)))
    }

    /// A grain of a type that the cluster knows, or one with a message. Its inbox shows which kind of key it has.
    pub(super) async fn stored_grain(&self, name: Option<GrainName>) -> Result<GrainId, Status> {
        let (known, GrainName { r#type, key }) = (self.grain_named(name.clone()), name.unwrap_or_default());
        let is_known = type_of(&self.directory()?.view(), &r#type).is_ok();
        let (false, Ok(ty), Some(store)) = (is_known, GrainType::new(&r#type), self.inbox_store()) else {
            return known;
        };
        for key in [KeyKind::Int, KeyKind::Text].map(|kind| Key::parse(kind, &key).ok()).into_iter().flatten()
        {
            let grain = GrainId::new(ty.clone(), key);
            if is_found(
                store.inbox(&grain, MessageId::default(), 1).await.map(|page| !page.items.is_empty()),
            )? {
                return Ok(grain);
            }
        }
        known
    }

    /// The shard and token to write a grain with, if no node hosts its type.
    ///
    /// A grant is an index of the same log as the view's revision. So that revision is above every grant that the type
    /// has had, and below every one that a later host gets.
    pub(super) fn token_without_host(
        &self,
        grain: &GrainId,
    ) -> Result<Option<(Option<ShardId>, Token)>, Status> {
        let view = self.directory()?.view();
        if is_hosted(&view, &grain.ty) {
            return Ok(None);
        }
        let own = view
            .session_of(self.node)
            .ok_or_else(|| Status::unavailable("this node has no session; ask again"))?;
        let row = view.type_row(&grain.ty);
        let shard = row.and_then(|row| match row.ownership {
            Ownership::Leased => None,
            Ownership::Sharded { shards } => Some(hash::shard_of(hash::grain_hash(grain), shards)),
        });
        let grant = Grant { generation: row.map_or(0, |row| row.generation), index: view.revision().0 };
        Ok(Some((shard, Token { epoch: Epoch { grant, activation: u32::MAX }, session: own.id })))
    }

    fn inbox_store(&self) -> Option<Arc<dyn StateStore>> {
        self.runtime().ok()?.commits().store().ok().cloned()
    }
}

fn is_hosted(view: &View, ty: &GrainType) -> bool {
    view.sessions().flat_map(|session| &session.node.types).any(|declared| declared.ty == *ty)
}

/// Whether a wanted grain has a message that is due by this time.
async fn find_inbox(
    store: &dyn StateStore,
    by_ms: u64,
    pages: usize,
    mut is_wanted: impl FnMut(&GrainId) -> bool,
) -> Result<bool, StoreError> {
    let mut after = None;
    for _ in 0..pages {
        let mut page = store.due(by_ms, after.as_ref(), limits::PAGE_ITEMS).await?;
        if page.items.iter().any(&mut is_wanted) {
            return Ok(true);
        }
        after = page.items.pop().filter(|_| page.has_more);
        if after.is_none() {
            break;
        }
    }
    Ok(false)
}

fn is_found(answer: Result<bool, StoreError>) -> Result<bool, Status> {
    match answer {
        // Members of an older build have no messages.
        Err(StoreError::Unsupported(_)) => Ok(false),
        answer => answer.map_err(|error| Status::unavailable(error.to_string())),
    }
}
