//! sled's marker file `life`, which only a clean close writes. It holds a seal: a digest of the closed content. Opening
//! removes the marker before any change, so a kill, a power cut, a failed sync or a full disk leaves none. An engine
//! without a matching marker is rebuilt from snapshot and log (R19).
//!
//! Markers of the first format have no seal and never match.

use std::{
    io::{self, ErrorKind},
    path::Path,
};

use millet_core::world::Disk;

const MARKER: &str = "life";
/// Names format and version; the seal follows.
const CLEAN: &str = "clean/2 ";

/// The folder's seal; `None` if it was not closed cleanly.
pub(super) fn read(disk: &dyn Disk, dir: &Path) -> io::Result<Option<String>> {
    match disk.read(&dir.join(MARKER)) {
        Ok(note) => Ok(std::str::from_utf8(&note)
            .ok()
            .and_then(|note| note.strip_prefix(CLEAN)?.strip_suffix('\n'))
            .map(str::to_owned)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

/// Removes the marker durably, so that the folder counts as open.
pub(super) fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    if remove_file(disk, &dir.join(MARKER))? { disk.sync_dir(dir) } else { Ok(()) }
}

/// Writes the marker. Everything that the seal covers must be durable already.
pub(super) fn write(disk: &dyn Disk, dir: &Path, seal: &str) -> io::Result<()> {
    replace_file(disk, dir, MARKER, format!("{CLEAN}{seal}\n").as_bytes())
}

/// Replaces a small file, atomically and durably.
pub(super) fn replace_file(disk: &dyn Disk, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    remove_file(disk, &temporary)?;
    let file = disk.create(&temporary, 0)?;
    file.write_at(0, bytes)?;
    file.sync_data()?;
    disk.rename(&temporary, &dir.join(name))?;
    disk.sync_dir(dir)
}

/// Removes a file. Returns whether it existed.
pub(super) fn remove_file(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
    match disk.remove(path) {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}
