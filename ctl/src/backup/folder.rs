//! The folder of `milletctl meta backup --keep`: its lock, what killed runs have left, and deleting what `retention`
//! has chosen.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use crate::{
    exit::{Exit, Trouble},
    new_file::NewFile,
};

/// Never deleted: two runs could then lock two different files.
const LOCK: &str = ".milletctl.lock";
/// The name of a backup that is not checked yet begins so.
const DRAFT: &str = "milletctl-unfinished";

/// A folder that no other run uses. The lock ends with the process.
#[derive(Debug)]
pub struct Folder<'a> {
    path: &'a Path,
    _lock: File,
}

impl<'a> Folder<'a> {
    /// Locks it, and deletes the partial files of killed runs. A missing folder is an error, since its volume may
    /// not be mounted.
    pub fn open(path: &'a Path) -> Result<Self, Trouble> {
        let disk = |e| trouble(path, &e);
        let lock = File::options().append(true).create(true).open(path.join(LOCK)).map_err(disk)?;
        lock.try_lock().map_err(|e| match e {
            TryLockError::WouldBlock => Trouble::new(
                Exit::Conflict,
                "another backup is being written to this folder",
                "wait for its end",
            )
            .at(path.display().to_string()),
            TryLockError::Error(e) => disk(e),
        })?;
        let folder = Self { path, _lock: lock };
        let mut partial = folder.files().map_err(disk)?;
        partial.retain(|file| NewFile::is_part_of(file, DRAFT));
        folder.delete(&partial).map_err(disk)?;
        Ok(folder)
    }

    /// What to give [`NewFile::create`].
    pub fn draft(&self) -> PathBuf {
        self.path.join(DRAFT)
    }

    /// The names of its regular files.
    pub fn files(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.extend(entry.file_name().into_string().ok());
            }
        }
        Ok(names)
    }

    /// Tries every file, and returns the first error.
    pub fn delete(&self, files: &[String]) -> io::Result<()> {
        let mut first = None;
        for file in files {
            if let Err(e) = fs::remove_file(self.path.join(file)) {
                first.get_or_insert(io::Error::new(e.kind(), format!("{file} cannot be deleted: {e}")));
            }
        }
        first.map_or(Ok(()), Err)
    }
}

/// Explains an error of the disk from before the new backup is in place.
pub fn trouble(folder: &Path, error: &io::Error) -> Trouble {
    let next = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "enlarge the volume, or delete files by hand: it needs room for one backup more than --keep"
        }
        _ => "name a folder that exists and is writable, on a file system with hard links and locks",
    };
    Trouble::new(Exit::Failed, format!("{error}; no older backup was deleted"), next)
        .at(folder.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_killed_run_has_left_is_deleted_at_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let [killed, by_hand] =
            [DRAFT, "monday"].map(|name| NewFile::create(&dir.path().join(name)).unwrap().0);
        Folder::open(dir.path()).unwrap();
        assert_eq!((killed.0.exists(), by_hand.0.exists()), (false, true));
    }

    #[test]
    fn a_second_run_is_refused_and_leaves_the_file_of_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let first = Folder::open(dir.path()).unwrap();
        let (part, _out) = NewFile::create(&first.draft()).unwrap();
        assert_eq!(Folder::open(dir.path()).unwrap_err().exit, Exit::Conflict);
        assert!(part.0.exists());
    }

    #[test]
    fn a_file_that_cannot_be_deleted_is_named_and_keeps_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::open(dir.path()).unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        fs::write(dir.path().join("b"), "").unwrap();
        let error = folder.delete(&["a".into(), "b".into()]).unwrap_err();
        assert!(error.to_string().starts_with("a cannot be deleted"), "{error}");
        assert_eq!(folder.files().unwrap(), [LOCK]);
    }
}
