//! Saves what a grain has changed: one state alone, several states and tables in one commit (G8).
//!
//! A save that has failed ends the activation, because memory and store differ then.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, ErrorKind, GrainId, limits, sabotage,
    store::{Change, Commit, Part, StoreError, Stored, TableHeader, Version},
};

use crate::fields::{
    field::{Digest, Field, Fields, Mode},
    owner::Owner,
    purging::purge_all,
    rows::RowChanges,
    slots::Slot,
    stored::panic_as_error,
    writing::{Tries, answered, failed, failure, lease_ended, write},
};

/// What errors call several changes.
const TURN: &str = "the turn's commit";

/// Saves the changed fields that have one of these modes. Returns whether that has left work for
/// [`purge_some`](crate::fields::purging::purge_some).
///
/// # Errors
/// `TooLarge`, or `Unknown`, whose text says if nothing was stored.
///
/// Cancel safety: a dropped future ends the activation.
pub async fn save_where(
    owner: &dyn Owner,
    fields: Fields<'_>,
    which: fn(Mode) -> bool,
    until: BootTime,
) -> Result<bool, ErrorKind> {
    let mut changed = Vec::new();
    fields(&mut |field| {
        if field.dirty() && which(field.mode()) {
            changed.push(Changed::of(field));
        }
    });
    // All or none: a state that is too large or could not be loaded again fails before anything is written.
    for state in &changed {
        state.fits().map_err(|kind| failed(owner, &state.slot, kind))?;
    }
    match &mut changed[..] {
        [] => {}
        [one] if !one.seems_stored && one.table.is_none() => {
            one.version = save(owner, one, until).await.map_err(|kind| failed(owner, &one.slot, kind))?;
            one.mark_saved(fields);
        }
        _ => return save_differing(owner, fields, changed, until).await,
    }
    Ok(false)
}

/// Saves one plain state, even if it has not changed. Errors and cancel safety as [`save_where`].
pub async fn save_now(
    owner: &dyn Owner,
    state: &mut (dyn Field + Send),
    until: BootTime,
) -> Result<(), ErrorKind> {
    let changed = Changed::of(state);
    let version = save(owner, &changed, until).await.map_err(|kind| failed(owner, &changed.slot, kind))?;
    state.saved(version, changed.digest);
    Ok(())
}

/// A changed field, ready to be saved.
struct Changed {
    slot: Arc<Slot>,
    /// The stored version, before the save and after it.
    version: Version,
    value: Result<Bytes, String>,
    table: Option<Box<RowChanges>>,
    digest: Option<Digest>,
    seems_stored: bool,
}

impl Changed {
    fn of(field: &mut dyn Field) -> Self {
        let (value, table) = match field.table().map(|table| table.changes()) {
            None => (panic_as_error(|| field.encode()), None),
            Some(Ok(table)) => (Ok(table.header.encode()), Some(Box::new(table))),
            Some(Err(why)) => (Err(format!("{TURN} was not saved: {why}")), None),
        };
        let digest = value.as_deref().ok().map(Digest::of);
        let seems_stored = match &table {
            Some(table) => {
                table.rows.is_empty() && table.was == Some(table.header) && table.header != TableHeader::Void
            }
            None => digest.is_some() && digest == field.digest(),
        };
        Self { slot: field.slot().clone(), version: field.version(), value, table, digest, seems_stored }
    }

    /// Whether the store has this very value. Memory cannot tell: another activation may have written since (G2a).
    async fn is_stored(&self, grain: &GrainId) -> bool {
        let own = Stored { version: self.version, value: self.value.clone().ok() };
        self.seems_stored
            && answered(async { self.slot.store.look(grain, self.slot.name).await }).await == Ok(own)
    }

    fn fits(&self) -> Result<&Bytes, ErrorKind> {
        match &self.value {
            Ok(bytes) if bytes.len() > limits::STATE_BYTES => {
                let what = format!("state {:?} of {} bytes", self.slot.name, bytes.len());
                Err(ErrorKind::TooLarge { what, limit: limits::STATE_BYTES })
            }
            Ok(bytes) => Ok(bytes),
            Err(why) => Err(ErrorKind::Unknown { why: why.clone() }),
        }
    }

    fn becomes_void(&self) -> bool {
        self.table.as_ref().is_some_and(|table| table.header == TableHeader::Void)
    }

    fn mark_saved(&self, fields: Fields<'_>) {
        fields(&mut |field| {
            if Arc::ptr_eq(field.slot(), &self.slot) {
                field.saved(self.version, self.digest);
            }
        });
    }
}

async fn save(owner: &dyn Owner, state: &Changed, until: BootTime) -> Result<Version, ErrorKind> {
    let version = write(owner, &state.slot, state.version, Some(state.fits()?.clone()), until).await?;
    owner.count_saves(1);
    Ok(version)
}

/// Saves those of the fields that the store does not have. Boxed, to keep the future of every other turn small.
fn save_differing<'a>(
    owner: &'a dyn Owner,
    fields: Fields<'a>,
    changed: Vec<Changed>,
    until: BootTime,
) -> BoxFuture<'a, Result<bool, ErrorKind>> {
    Box::pin(async move {
        let mut differing = Vec::new();
        for state in changed {
            match state.is_stored(&owner.grain()).await {
                true => state.mark_saved(fields),
                false => differing.push(state),
            }
        }
        let together = usize::MAX;
        sabotage!(G8, let together = 1);
        for group in differing.chunks_mut(together) {
            let saved = match &mut *group {
                [one] if one.table.is_none() => {
                    save(owner, one, until).await.map(|version| one.version = version)
                }
                several => purge_and_save(owner, several, until).await,
            };
            saved.map_err(|kind| failed(owner, &group[0].slot, kind))?;
        }
        differing.iter().for_each(|state| state.mark_saved(fields));
        Ok(differing.iter().any(Changed::becomes_void))
    })
}

/// The old rows of a void table must be gone before a commit makes its rows count again.
async fn purge_and_save(
    owner: &dyn Owner,
    changed: &mut [Changed],
    until: BootTime,
) -> Result<(), ErrorKind> {
    for state in &mut *changed {
        if state.table.as_ref().is_some_and(|table| table.was == Some(TableHeader::Void))
            && !state.becomes_void()
        {
            state.version = purge_all(owner, &state.slot, state.version).await?;
        }
    }
    save_together(owner, changed, until).await
}

/// Saves in one commit. Where that cannot be, plain states are saved one by one, which is logged once. Tables never are.
async fn save_together(owner: &dyn Owner, changed: &mut [Changed], until: BootTime) -> Result<(), ErrorKind> {
    let (grain, mut tries) = (owner.grain(), Tries::new(owner, until));
    // After `Unsupported` an earlier try may still arrive, until a later write has succeeded.
    let mut unsupported = Tries::new(owner, until);
    let why_apart = loop {
        if !tries.begin().await {
            return Err(lease_ended(TURN));
        }
        match tries.end(answered(commit(owner, &grain, changed)).await) {
            Ok(()) => {
                unsupported.is_definite = true;
                owner.count_saves(changed.len() as u64);
                changed.iter_mut().for_each(|state| state.version = state.version.next());
                return Ok(());
            }
            Err(StoreError::Unsupported(why)) if !has_tables(changed) => break why,
            // The built-in store learns that all its members have commits just after the cluster's first start.
            Err(StoreError::Unsupported(why)) => {
                unsupported.is_definite = false;
                tries.pause(StoreError::Unavailable(why)).await.map_err(|error| failure(TURN, error))?;
            }
            Err(error) => tries.pause(error).await.map_err(|error| failure(TURN, error))?,
        }
    };
    let reason = why_apart.replace(char::is_numeric, "");
    if let Some(states) =
        changed[0].slot.untold(&reason, &changed.iter().map(|state| state.slot.name).collect())
    {
        tracing::warn!(%grain, states, why = why_apart, "a turn's states are saved one by one, not atomically");
    }
    let mut has_risen = false;
    for state in changed {
        let saved = save(owner, state, until).await?;
        has_risen |= saved > std::mem::replace(&mut state.version, saved);
    }
    // Swept states begin at version 1 again, which a late commit might then match.
    if !has_risen {
        return Err(ErrorKind::Unknown {
            why: "the states were swept while their commit may be under way".into(),
        });
    }
    tries.is_definite = true;
    Ok(())
}

/// One try of a commit.
async fn commit(owner: &dyn Owner, grain: &GrainId, changed: &mut [Changed]) -> Result<(), StoreError> {
    let store = changed[0].slot.store.clone();
    let refusal = if has_tables(changed) { StoreError::Invalid } else { StoreError::Unsupported };
    // Each further round has found another swept state.
    loop {
        let answer = store.commit(assemble(owner, grain, changed).map_err(refusal)?).await;
        let (Some(shard), Err(StoreError::Version { stored: Version(0), .. })) = (owner.shard(), &answer)
        else {
            return answer;
        };
        // The sweep has removed a cleared row, as in `write`. The error does not say which. A head with rows is never swept.
        let mut has_found = false;
        for state in &mut *changed {
            let has_rows =
                state.table.as_ref().is_some_and(|table| matches!(table.was, Some(TableHeader::Rows(_))));
            if state.version > Version(0)
                && !has_rows
                && store.load(grain, state.slot.name, shard, owner.token()).await?.version == Version(0)
            {
                (state.version, has_found) = (Version(0), true);
            }
        }
        if !has_found {
            return answer;
        }
    }
}

/// The commit of fields that fit, or why they cannot have one.
fn assemble(owner: &dyn Owner, grain: &GrainId, changed: &[Changed]) -> Result<Commit, String> {
    let first = &changed[0].slot;
    if let Some(other) = changed.iter().find(|state| !Arc::ptr_eq(&state.slot.store, &first.store)) {
        let (first, other) = (first.name, other.slot.name);
        return Err(format!("{first:?} and {other:?} are in different stores; declare them in one"));
    }
    let part = |state: &Changed| {
        let value = state.value.clone().expect("every state was encoded");
        let rows = state.table.as_ref().map(|table| table.rows.clone()).unwrap_or_default();
        Part::new(owner.write(grain, state.slot.name, state.version), Change::Save(value)).with_rows(rows)
    };
    Commit::new(changed.iter().map(part).collect()).map_err(|error| match error {
        StoreError::TooLarge { bytes, limit } => {
            format!("it has {bytes} bytes, and may have {limit}; spread them over several turns")
        }
        StoreError::Invalid(why) => why,
        error => error.to_string(),
    })
}

fn has_tables(changed: &[Changed]) -> bool {
    changed.iter().any(|state| state.table.is_some())
}
