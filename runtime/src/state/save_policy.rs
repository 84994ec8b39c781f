//! Decides when an activation's states are saved, and by which path. `millet_commit::save` explains the paths.
//!
//! Write-through states are saved at the end of their turn (`end_turn`). Write-behind states are saved by a timer, and when
//! the activation ends in good order (`flush`). A turn's save is queued if the turn has sent messages, or if its type is
//! hot or has history. Otherwise it is direct.

use std::{sync::Arc, time::Duration};

use millet_commit::{
    Resident as _,
    fields::{
        Owner,
        field::{Field, Fields, Mode},
    },
    save::{direct, encode::Due, purge::purge_some},
};
use millet_core::{BootTime, ErrorKind, limits};

use super::fields::{fields, visit};
use crate::activation::{Activation, any_grain::AnyGrain};

/// Between two pages of the removal of a cleared table's rows. Calls run meanwhile.
const PURGE_PAUSE: Duration = Duration::from_millis(10);

/// Whether a turn that ends now has to save this field, or to arm its flush.
#[inline]
pub(crate) fn needs_save(field: &dyn Field) -> bool {
    field.dirty() && field.mode() != Mode::Manual
}

pub(crate) fn has_sent(act: &Activation) -> bool {
    act.commits().is_some_and(|commits| commits.has_sent())
}

/// As [`has_sent`], and tells watched views that an exclusive turn ends (C7).
pub(crate) fn note_turn(act: &Activation) -> bool {
    act.commits().is_some_and(|commits| commits.note_turn())
}

/// Waits for the commits of earlier turns.
pub(crate) async fn wait_for_staged(owner: &dyn Owner) -> Result<(), ErrorKind> {
    match owner.staged_commits() {
        Some(stored) => stored.await,
        None => Ok(()),
    }
}

/// Saves the fields that are due, and waits for the store. Entries of a history are made in the activation's pipeline.
pub(crate) async fn save_now(
    act: &Arc<Activation>,
    fields: Fields<'_>,
    due: Due<'_>,
    until: BootTime,
) -> Result<(), ErrorKind> {
    if act.has_history() {
        return act.active().save(fields, due).await;
    }
    direct::save(&**act, fields, due, until).await.map(drop)
}

/// Has the rows of cleared tables removed, if a commit has left any.
pub(crate) fn arm_purge(act: &Arc<Activation>, g: &mut dyn AnyGrain) {
    visit(g, |field| {
        if field.table().is_some_and(|table| table.needs_purge()) {
            act.arm_flush(PURGE_PAUSE);
        }
    });
}

/// The end of a turn: commits its sends and changed write-through states, and arms the flush of write-behind ones. A hot
/// grain does not wait for the commit.
pub(crate) async fn end_turn(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    until: BootTime,
) -> Result<(), ErrorKind> {
    let mut behind: Option<u32> = None;
    visit(g, |f| {
        if let (true, Mode::Behind(ms)) = (f.dirty(), f.mode()) {
            behind = Some(behind.map_or(ms, |b| b.min(ms)));
            f.leave_behind();
        }
    });
    if let Some(ms) = behind {
        act.arm_flush(Duration::from_millis(u64::from(ms)));
    }
    if note_turn(act) || act.host.options.is_hot || act.has_history() {
        let active = act.active();
        active.stage_turn(&mut fields(g)).await?;
        arm_purge(act, g);
        return if act.host.options.is_hot && !active.commits().is_crowded() {
            Ok(())
        } else {
            wait_for_staged(&**act).await
        };
    }
    let has_tables = direct::save(&**act, &mut fields(g), Due::Through, until).await?;
    if has_tables {
        arm_purge(act, g);
    }
    Ok(())
}

/// The end of a plain turn that fails after a refused send: it stores nothing (G8). Such a turn cannot be rolled back, so
/// if it has changed anything, the activation ends. What earlier turns have left in other states is saved first.
pub(crate) async fn discard_turn(act: &Arc<Activation>, g: &mut dyn AnyGrain) {
    act.active().commits().drop_sent();
    note_turn(act);
    let mut has_changed = false;
    visit(g, |field| has_changed |= field.is_touched());
    let until = act.host.deps.clock.boottime().after(limits::DEFAULT_DEADLINE);
    if has_changed
        && wait_for_staged(&**act).await.is_ok()
        && save_now(act, &mut fields(g), Due::Earlier, until).await.is_ok()
    {
        let why = "the turn has failed after a refused send, so its changes were not saved".into();
        act.clone().end(&ErrorKind::Unknown { why });
    }
}

/// Saves changed write-behind and write-through states.
pub(crate) async fn flush(act: &Arc<Activation>, g: &mut dyn AnyGrain) -> Result<(), ErrorKind> {
    if has_sent(act) {
        act.active().stage_turn(&mut fields(g)).await?;
    }
    wait_for_staged(&**act).await?;
    let until = act.host.deps.clock.boottime().after(limits::DEFAULT_DEADLINE);
    // Apart, so that a write-behind state cannot keep the others from their commit (G8).
    save_now(act, &mut fields(g), Due::Through, until).await?;
    save_now(act, &mut fields(g), Due::Automatic, until).await
}

/// The work of the flush timer: [`flush`], and a page of a cleared table's rows.
pub(crate) async fn flush_and_purge(act: &Arc<Activation>, g: &mut dyn AnyGrain) -> Result<(), ErrorKind> {
    flush(act, g).await?;
    if purge_some(&**act, &mut fields(g)).await? {
        act.arm_flush(PURGE_PAUSE);
    }
    Ok(())
}
