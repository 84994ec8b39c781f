//! Erases a grain in all stores of its node, unless its tasks stand in the way.

use millet_core::{
    GrainId,
    store::{self, Change, Commit, Part, StoreError, TableHeader, Token, remove_rows},
};
use serde::{Deserialize, Serialize};

use crate::{
    data::{
        error::DataError,
        expiry::{self, Expiry},
        stores::{DEFAULT, Held, Place, Stores},
    },
    tasks::{
        Unfinished,
        operate::{ReadError, TABLE},
    },
};

/// What was removed of a grain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ErasedGrain {
    /// States and tables.
    pub state_count: u64,
    /// Rows of tables.
    pub row_count: u64,
    /// Messages of its inbox.
    pub message_count: u64,
    /// Reminders.
    pub reminder_count: u64,
}

/// Refuses an erasure that would drop a task's compensation (W11). One by an `expiry` that nobody has made final waits for
/// every task. Only with the grain's `token` does the answer stay true.
pub(crate) async fn spare_tasks(
    stores: &Stores,
    (grain, token): (&GrainId, Option<Token>),
    expiry: Expiry,
) -> Result<(), DataError> {
    let (store, is_final) = (&**stores.named(DEFAULT)?, expiry == Expiry::FINAL);
    if !store.has_tables() || store.look(grain, TABLE).await?.value.is_none() {
        return Ok(());
    }
    if let Some(token) = token {
        // Opening fences an earlier activation's commit, which may still be under way (R3).
        store.open(grain, TABLE, token).await?;
    }
    Err(DataError::Refused(match Unfinished::find(store, grain, is_final).await {
        Ok(None) => return Ok(()),
        Ok(Some(Unfinished { id, name })) if is_final => format!(
            "task {name:?} of {grain} has a step to compensate; cancel it with `milletctl task cancel {grain} --id {id}`, \
             wait for its end, and erase again"
        ),
        Ok(Some(Unfinished { name, .. })) => format!("{grain} expires when its task {name:?} has ended"),
        Err(ReadError::Store(error)) => return Err(error.into()),
        Err(ReadError::Unreadable(_)) => format!(
            "this build cannot read the tasks of {grain}; deploy one that can, or give them up with `milletctl grain state \
             clear {grain} {TABLE} --any-version`"
        ),
    }))
}

/// The state whose check tells a reader of the log that an operator or another grain erases this one (A4). It is never
/// stored.
pub(crate) const ERASED: &str = "millet.erased";
/// The same for a grain that has called `ctx.erase()`.
pub(crate) const ERASED_ITSELF: &str = "millet.erased-itself";

/// Fails if a store takes no commit now, as during an upgrade or an outage. It changes nothing. `trace` is [`ERASED`] or
/// [`ERASED_ITSELF`] if that erasure follows at once.
pub(crate) async fn probe(stores: &Stores, held: Held<'_>, trace: Option<&str>) -> Result<(), StoreError> {
    let name = trace.unwrap_or(expiry::NAME);
    for (_, store) in Vec::from_iter(stores.distinct()) {
        let version = store.look(held.grain, name).await?.version;
        if store.has_tables() {
            store.commit(Commit::new(vec![Part::new(held.write(name, version), Change::Check)])?).await?;
        }
    }
    Ok(())
}

/// A store that cannot be searched loses only the `declared` states. The expiry goes last, with the default store, so
/// that its reminder repeats an erasure that was interrupted.
pub(crate) async fn erase(
    stores: &Stores,
    held: Held<'_>,
    declared: &[Place],
) -> Result<ErasedGrain, StoreError> {
    let mut erased = ErasedGrain::default();
    for (store_name, store) in Vec::from_iter(stores.distinct().rev()) {
        let known = if store.has_tables() { store.slots(&held.grain.ty).await? } else { Vec::new() };
        let own = declared.iter().filter(|place| place.store == *store_name).map(|place| place.name.as_str());
        let mut others: Vec<_> = own.chain((store_name == DEFAULT).then_some(expiry::NAME)).collect();
        others.retain(|name| known.iter().all(|known| known != name));
        // Opening fences an earlier activation's first write of a state, which may still be under way (R3).
        for name in others {
            let stored = store.open(held.grain, name, held.token).await?;
            if stored.value.is_some() && !store.has_tables() {
                store.clear(held.write(name, stored.version)).await?;
                erased.state_count += 1;
            }
        }
        if store.has_tables() {
            let removed = store::erase(&**store, held.grain, held.shard, held.token).await?;
            erased.state_count += removed.state_count;
            erased.row_count += removed.row_count;
            erased.message_count += removed.message_count;
        }
    }
    Ok(erased)
}

/// Removes the rows that an interrupted erasure has left. They count for nothing, so a new life of the grain loses nothing.
pub(crate) async fn remove_void_tables(
    store: &dyn store::StateStore,
    held: Held<'_>,
) -> Result<(), StoreError> {
    if !store.has_tables() {
        return Ok(());
    }
    for name in store.slots(&held.grain.ty).await? {
        let stored = store.open(held.grain, &name, held.token).await?;
        if stored.value == Some(TableHeader::Void.encode()) {
            remove_rows(store, held.write(&name, stored.version)).await?;
        }
    }
    Ok(())
}
