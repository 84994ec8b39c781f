//! Files that only their owner may read: the secrets that a node generates.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use super::sys;

/// Reads a file; `None` if another user owns it, or if others may do any of `others` with it (mode bits).
/// On Windows, the file's access list is checked for the same rights.
///
/// # Errors
/// It cannot be read.
pub fn read(path: &Path, others: u32) -> io::Result<Option<Vec<u8>>> {
    let mut file = File::open(path)?;
    if !sys::is_private(&file, others)? {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

/// Creates a file atomically, unless it exists. One of several concurrent writers wins; each needs its own `mark`.
///
/// # Errors
/// The folder cannot be written.
pub fn publish(path: &Path, mark: u64, bytes: &[u8]) -> io::Result<()> {
    let part = path.with_extension(format!("{mark:016x}.part"));
    let written = || -> io::Result<()> {
        let mut file = create(&part)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        match link(&part, path) {
            Err(e) if e.kind() != io::ErrorKind::AlreadyExists => Err(e),
            _ => Ok(()),
        }
    };
    let done = written();
    let _gone = fs::remove_file(&part);
    done
}

/// Creates a file that only its owner may use. Fails if it exists.
#[doc(hidden)]
pub fn create(path: &Path) -> io::Result<File> {
    sys::create_private(path)
}

/// Gives a complete file a second name. Unlike a rename, it fails if that name is taken.
#[doc(hidden)]
pub fn link(part: &Path, path: &Path) -> io::Result<()> {
    sys::hard_link(part, path)
}

/// A temporary folder that only its owner can look into. It is removed when this is dropped.
#[doc(hidden)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// Makes one in `parent`, which must exist, with a random name behind `prefix`.
    pub fn new(parent: &Path, prefix: &str) -> io::Result<Self> {
        let mut random = [0; 8];
        sys::fill_random(&mut random);
        let parent = sys::canonicalize(Path::new(".").join(parent).as_path())?;
        let path = parent.join(format!("{prefix}{:016x}", u64::from_le_bytes(random)));
        sys::create_dir(&path)?;
        Ok(Self(path))
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(e) = fs::remove_dir_all(&self.0) {
            tracing::warn!(%e, folder = %self.0.display(), "could not remove a temporary folder");
        }
    }
}
