//! The project's folder `.millet`: the nodes' data and log, the manifest of the build that wrote the data, and copies of
//! the program. It is outside `target`, so that `cargo clean` deletes no state.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use millet_codec::manifest::Manifest;

use super::at;
use crate::exit::{Exit, Trouble};

/// The folder, locked until this process ends.
pub struct Folder {
    path: PathBuf,
    _lock: File,
}

impl Folder {
    pub fn lock(root: &Path) -> Result<Self, Trouble> {
        let path = root.join(".millet");
        let failed = |e: io::Error| Trouble::new(Exit::Failed, at(&path, e), "make the folder writable");
        fs::create_dir_all(&path).and_then(|()| fs::write(path.join(".gitignore"), "*\n")).map_err(failed)?;
        let lock = File::options().create(true).write(true).truncate(false).open(path.join("lock"));
        let lock = lock.map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, _lock: lock }),
            Err(TryLockError::Error(e)) => Err(failed(e)),
            Err(TryLockError::WouldBlock) => {
                let what = at(root, "another milletctl dev runs this project");
                Err(Trouble::new(Exit::Conflict, what, "use that one, or stop it with Ctrl-C"))
            }
        }
    }

    /// Holds each node's data directory.
    pub fn data(&self) -> PathBuf {
        self.path.join("data")
    }

    /// The file with all output of the nodes.
    pub fn log(&self) -> PathBuf {
        self.path.join("nodes.log")
    }

    /// Deletes the state. No node may run.
    pub fn reset(&self) -> Result<(), String> {
        remove(&self.data())
    }

    /// Of the last build that ran on the state.
    pub fn manifest(&self) -> Result<Option<Manifest>, String> {
        let file = self.manifest_file();
        let read = match fs::read_to_string(&file) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => Err(at(&file, e)),
            Ok(json) => Manifest::from_json(&json).map_err(|e| at(&file, e)),
        };
        read.map(Some).map_err(|why| format!("{why}\ndelete this file to start without the check"))
    }

    pub fn save_manifest(&self, manifest: &Manifest) -> Result<(), String> {
        let file = self.manifest_file();
        let part = file.with_extension("part");
        fs::write(&part, manifest.to_json()).and_then(|()| fs::rename(&part, &file)).map_err(|e| at(&file, e))
    }

    /// Empties a folder for the next program: of two, the one that does not hold `keep`.
    pub fn clear_place(&self, keep: Option<&Path>) -> Result<PathBuf, String> {
        let [first, second] = ["build-a", "build-b"].map(|name| self.path.join(name));
        let place = if keep.is_some_and(|kept| kept.starts_with(&first)) { second } else { first };
        // macOS kills a program whose file was overwritten in place: it caches the signature.
        remove(&place)?;
        fs::create_dir_all(&place).map_err(|e| at(&place, e))?;
        Ok(place)
    }

    pub fn manifest_file(&self) -> PathBuf {
        self.data().join("manifest.json")
    }
}

/// Nodes run a copy: Windows lets no linker replace a running program, and a fallback needs the old one.
pub fn copy_program(built: &Path, place: &Path) -> Result<PathBuf, String> {
    let copy = place.join(built.file_name().unwrap_or_default());
    // Each build is a new file, so a hard link keeps the old one. Windows would lock the linker's name too, and a copy
    // on macOS is a cheap clone.
    if !cfg!(target_os = "linux") || fs::hard_link(built, &copy).is_err() {
        fs::copy(built, &copy).map_err(|e| at(&copy, e))?;
    }
    Ok(copy)
}

fn remove(folder: &Path) -> Result<(), String> {
    match fs::remove_dir_all(folder) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(at(folder, e)),
        _ => Ok(()),
    }
}
