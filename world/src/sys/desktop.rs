//! What macOS and Windows both do in place of Linux's calls.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

pub fn fill_random(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the system gives random bytes");
}

/// The zeros that are written next allocate the space.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    file.set_len(bytes)
}

pub fn sync_file_system(_: &File) -> io::Result<()> {
    let why =
        "only Linux syncs a whole file system; use Disk::sync_file_system, which syncs a folder's files";
    Err(io::Error::new(io::ErrorKind::Unsupported, why))
}

/// Syncs every file and folder below `dir`, one by one (R19).
pub fn sync_below(dir: &Path, sync_dir: fn(&Path) -> io::Result<()>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let synced = match path.is_dir() {
            true => sync_below(&path, sync_dir),
            // Windows syncs only with write access.
            false => File::options().write(true).open(&path).and_then(|file| file.sync_all()),
        };
        // An engine removes obsolete files meanwhile.
        if synced.is_err() && path.exists() {
            return synced;
        }
    }
    sync_dir(dir)
}

pub fn hard_link(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).map_err(|e| match e.kind() {
        io::ErrorKind::AlreadyExists => e,
        kind => io::Error::new(kind, format!("cannot make a hard link (FAT and exFAT have none): {e}")),
    })
}
