//! Copies the folder of an engine that does not run. Opening the original would change it.

use std::{
    io::{self, ErrorKind},
    path::Path,
};

use millet_core::world::Disk;

use super::seal;

/// Where engines keep files, below their own folder.
const FOLDERS: [&str; 3] = ["", "db", "db/blobs"];
/// Bytes copied at once.
const CHUNK: usize = 256 * 1024;

/// Copies every file of an engine into the empty folder `to`. Nothing is synced: the copy serves only this
/// process, and is checked as the original would be.
pub fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    for folder in FOLDERS {
        let (from, to) = (from.join(folder), to.join(folder));
        let Some(names) = names(disk, &from)? else { continue };
        disk.create_dir(&to)?;
        names.iter().try_for_each(|name| copy_file(disk, &from.join(name), &to.join(name)))?;
    }
    Ok(())
}

/// Removes the files of a copy, which may be incomplete.
pub fn remove_copy(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    for folder in FOLDERS.map(|folder| dir.join(folder)) {
        for name in names(disk, &folder)?.unwrap_or_default() {
            seal::remove_file(disk, &folder.join(name))?;
        }
    }
    Ok(())
}

pub(super) fn names(disk: &dyn Disk, folder: &Path) -> io::Result<Option<Vec<String>>> {
    match disk.list(folder) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        names => names.map(Some),
    }
}

fn copy_file(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    let (from, to) = (disk.open(from)?, disk.create(to, 0)?);
    let (len, mut chunk) = (from.len()?, vec![0; CHUNK]);
    for at in (0..len).step_by(CHUNK) {
        let part = &mut chunk[..usize::try_from(len - at).map_or(CHUNK, |left| left.min(CHUNK))];
        from.read_at(at, part)?;
        to.write_at(at, part)?;
    }
    Ok(())
}
