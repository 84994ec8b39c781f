//! Rewrites a damaged snapshot of the `state` group from the engine, which may hold the only copy of the
//! snapshot's data (G2). Only a copy of sled's folder is opened until the new snapshot is durable, so a crash
//! during the repair changes nothing.

use std::{io, path::Path, sync::Arc};

use millet_core::world::Disk;

use crate::{
    engine::{self, EngineKind},
    group::GroupMachine as _,
    identity::SCRATCH,
    raft::{Damage, SnapshotFiles},
    state::StateGroup,
};

/// Memory that the copy may use for its cache.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;

/// Rewrites the snapshot in the data directory `dir` from sled. Returns the damage as the error, and changes nothing, if the
/// engine was not closed cleanly or is behind the snapshot.
pub(super) fn repair_snapshot(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    files: &SnapshotFiles,
    damage: Damage,
) -> io::Result<()> {
    let (closed, scratch) = (dir.join("state"), dir.join(SCRATCH));
    if !engine::was_closed(&**disk, &closed)? {
        return Err(damage.why);
    }
    // Remove the leftovers of an interrupted attempt.
    engine::remove_copy(&**disk, &scratch)?;
    let written = engine::copy(&**disk, &closed, &scratch).and_then(|()| {
        let copy = engine::open(EngineKind::Sled, Arc::clone(disk), &scratch, CACHE_BYTES)?;
        // Close the engine before its files are removed.
        write_from(&copy, files, damage).and_then(|()| copy.close())
    });
    written.and(engine::remove_copy(&**disk, &scratch))
}

/// Writes the snapshot from an open engine, or returns the damage if the engine is behind it.
pub(super) fn write_from(
    engine: &Arc<dyn engine::Engine>,
    files: &SnapshotFiles,
    damage: Damage,
) -> io::Result<()> {
    let mut state = StateGroup::open(Arc::clone(engine))?;
    // An engine that cannot be trusted opens empty.
    if state.applied().index < damage.index {
        return Err(damage.why);
    }
    tracing::warn!(why = %damage.why, "the state engine is whole: a new snapshot is written from it");
    files.write(state.snapshot()?).map(drop)
}
