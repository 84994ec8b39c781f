//! Exposes private decoders to the fuzz targets (`proof/fuzz/`), with the feature `fuzzing` only. Each takes any
//! bytes, and panics if accepted input does not survive a round trip.

use std::{
    io::{self, Read as _},
    path::Path,
    sync::Arc,
};

use millet_core::world::Disk;

use crate::{
    log::GroupId,
    raft::{self, SnapshotFiles},
    state,
};

/// Raft entries, log ids, votes and messages between members.
pub fn raft(bytes: &[u8], index: u64) {
    raft::any_bytes(bytes, index);
}

/// Rows of the state engine, and its mark.
pub fn rows(bytes: &[u8]) {
    state::any_bytes(bytes);
}

/// Opens a snapshot folder as a starting member does. Returns the index and content of group 0's current snapshot.
///
/// # Errors
/// The snapshot is damaged.
pub fn snapshot(disk: Arc<dyn Disk>, dir: &Path) -> io::Result<Option<(u64, Vec<u8>)>> {
    let Some(file) = SnapshotFiles::open(disk, dir.to_owned(), GroupId(0))?.current()? else {
        return Ok(None);
    };
    let mut content = Vec::new();
    file.content()?.read_to_end(&mut content)?;
    Ok(Some((file.applied().index, content)))
}
