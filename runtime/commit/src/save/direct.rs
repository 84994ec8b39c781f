//! The direct save: writes a turn's changes while the turn waits (G8). It needs no queue, so an idle grain has none.
//!
//! One state is a single `save`. Several states or a table are one commit. A failed save ends the activation, because
//! memory and store then differ.

use std::sync::Arc;

use futures::TryFutureExt as _;
use millet_core::{
    BootTime, BoxFuture, ErrorKind, limits, sabotage,
    store::{Change, Commit, Part, StoreError},
};

use super::{
    encode::{self, Due, Encoded},
    store::{InDoubt, Request, TURN, error_for_caller, fail_activation, submit, write},
};
use crate::fields::{
    Owner,
    field::{Fields, with_field},
};

/// Log filters select saves by the prefix `millet_commit::fields`, or by its alias `millet_table`.
const LOG_TARGET: &str = "millet_commit::fields::saving";

/// Saves the changed fields that are due. Returns whether a table was among them.
///
/// # Errors
/// `TooLarge`, or `Unknown`, whose text says if nothing was stored.
///
/// Cancel safety: a dropped future ends the activation.
pub async fn save(
    owner: &dyn Owner,
    fields: Fields<'_>,
    due: Due<'_>,
    until: BootTime,
) -> Result<bool, ErrorKind> {
    let unfit = |why| ErrorKind::Unknown { why: format!("{TURN} was not saved: {why}") };
    let mut encoded =
        encode::encode(fields, due, None, &[]).map_err(|why| fail_activation(owner, unfit(why)))?;
    encoded.iter().try_for_each(check_size).map_err(|kind| fail_activation(owner, kind))?;
    if let Some(prepared) = encode::prepare(owner, fields, &mut encoded) {
        prepared.await?;
    }
    let saved = match &mut encoded[..] {
        [] => Ok(()),
        [one] if one.is_change() && !one.needs_commit() => save_alone(owner, one, until).await,
        _ => save_several(owner, &mut encoded, until).await,
    };
    saved.map_err(|kind| fail_activation(owner, kind))?;
    for one in encoded.iter().filter(|one| one.is_change()) {
        with_field(fields, &one.slot, |field| {
            field.saved(one.version, one.digest);
            one.slot.indexes().inspect(|indexes| indexes.note_saved(field));
        });
    }
    Ok(encoded.iter().any(|one| one.is_table))
}

#[inline]
fn check_size(one: &Encoded) -> Result<(), ErrorKind> {
    match &one.change {
        Change::Save(value) if value.len() > limits::STATE_BYTES => {
            let what = format!("state {:?} of {} bytes", one.slot.name, value.len());
            Err(ErrorKind::TooLarge { what, limit: limits::STATE_BYTES })
        }
        Change::Save(_) | Change::Clear | Change::Check => Ok(()),
    }
}

/// Not an `async fn`, whose state would be part of every save's future.
fn save_alone(
    owner: &dyn Owner,
    one: &mut Encoded,
    until: BootTime,
) -> impl Future<Output = Result<(), ErrorKind>> {
    let value = if let Change::Save(value) = &one.change { Some(value) } else { None };
    let version = &mut one.version;
    write(owner, &one.slot, *version, (value, &one.rows), until).map_ok(move |saved| {
        *version = saved;
        owner.count_saves(value.is_some().into());
    })
}

/// Boxed, to keep the future of every other turn small.
fn save_several<'a>(
    owner: &'a dyn Owner,
    encoded: &'a mut Vec<Encoded>,
    until: BootTime,
) -> BoxFuture<'a, Result<(), ErrorKind>> {
    Box::pin(async move {
        for one in std::mem::take(encoded) {
            if one.is_change() || (one.seems_stored && !one.is_stored(&owner.grain()).await) {
                encoded.push(one);
            }
        }
        let together = usize::MAX;
        sabotage!(G8, let together = 1);
        for group in encoded.chunks_mut(together) {
            match group {
                [one] if !one.needs_commit() => save_alone(owner, one, until).await?,
                several => save_together(owner, several, until).await?,
            }
        }
        Ok(())
    })
}

/// Saves in one commit. Where that cannot be, plain states are saved one by one, which is logged once. That serves stores
/// and members that have only `save`. Tables and indexed states never are.
async fn save_together(owner: &dyn Owner, encoded: &mut [Encoded], until: BootTime) -> Result<(), ErrorKind> {
    let (can_split, in_doubt) = (encoded.iter().all(Encoded::is_plain), InDoubt::new(owner));
    let stored = match assemble(owner, encoded) {
        Ok(commit) => {
            let request =
                if can_split { Request::CommitIfSupported(&commit) } else { Request::Commit(&commit) };
            submit(owner, &*encoded[0].slot.store, request, until).await
        }
        Err(why) if can_split => Err(StoreError::Unsupported(why)),
        Err(why) => Err(StoreError::Invalid(why)),
    };
    let Err(StoreError::Unsupported(why)) = stored else {
        in_doubt.end(stored).map_err(|error| error_for_caller(TURN, &error))?;
        owner.count_saves(encoded.iter().filter(|one| one.is_change()).count() as u64);
        encoded.iter_mut().for_each(|one| one.version = one.version.next());
        return Ok(());
    };
    let names = encoded.iter().map(|one| one.slot.name).collect();
    if let Some(states) = encoded[0].slot.not_yet_logged(&why.replace(char::is_numeric, ""), &names) {
        tracing::warn!(
            target: LOG_TARGET,
            grain = %owner.grain(), states, why, "a turn's states are saved one by one, not atomically"
        );
    }
    // A try of the commit may still arrive, until a version has risen.
    for one in encoded {
        save_alone(owner, one, until).await?;
    }
    in_doubt.disarm();
    Ok(())
}

/// The commit, or why these fields cannot have one. It takes their rows.
fn assemble(owner: &dyn Owner, encoded: &mut [Encoded]) -> Result<Commit, String> {
    let (grain, first) = (owner.grain(), &encoded[0].slot);
    if let Some(other) = encoded.iter().find(|one| !Arc::ptr_eq(&one.slot.store, &first.store)) {
        let (first, other) = (first.name, other.slot.name);
        return Err(format!("{first:?} and {other:?} are in different stores; declare them in one"));
    }
    Commit::new(encoded.iter_mut().map(|one| one.take_part(owner, &grain)).collect()).map_err(why_unfit)
}

/// Says why these parts fit into no commit.
pub(crate) fn check(parts: &[Part]) -> Result<(), String> {
    Commit::check(parts).map_err(why_unfit)
}

fn why_unfit(error: StoreError) -> String {
    match error {
        StoreError::TooLarge { bytes, limit } => {
            format!("it has {bytes} bytes, and may have {limit}; spread them over several turns")
        }
        StoreError::Invalid(why) => why,
        error => error.to_string(),
    }
}
