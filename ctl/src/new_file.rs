//! A backup or an export: a file that is whole or is not there, and replaces no other.

use std::{
    collections::hash_map::RandomState,
    fs::{self, File},
    hash::BuildHasher as _,
    io,
    path::{Path, PathBuf},
};

use millet_core::world::Disk as _;
use millet_world::{RealDisk, private};

use crate::exit::{Exit, Trouble};

/// A file that is not complete yet, under a name that nobody else has; gone when dropped.
pub struct NewFile(pub PathBuf);

impl NewFile {
    /// Beside the file, for its owner only: it has every grain's state.
    pub fn create(file: &Path) -> io::Result<(Self, File)> {
        // Before anything is fetched; what counts is that `place` fails.
        if file.symlink_metadata().is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        // std seeds its hashers from the system's entropy, and makes each differ.
        let fresh = RandomState::new().hash_one(std::process::id());
        let mut path = file.as_os_str().to_owned();
        path.push(format!(".{fresh:016x}.part"));
        let path = PathBuf::from(path);
        let out = private::create(&path)?;
        Ok((Self(path), out))
    }

    /// Whether [`Self::create`] makes such a name for a file called `file`.
    pub fn is_part_of(name: &str, file: &str) -> bool {
        let fresh = name.strip_prefix(file).and_then(|rest| rest.strip_prefix('.')?.strip_suffix(".part"));
        fresh.is_some_and(|fresh| fresh.len() == 16 && fresh.bytes().all(|b| b.is_ascii_hexdigit()))
    }

    /// Gives it its name. Unlike a rename, a link fails if something has come there meanwhile.
    pub fn place(self, file: &Path) -> io::Result<()> {
        private::link(&self.0, file)?;
        drop(self);
        RealDisk.sync_dir(file.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new(".")))
    }

    pub fn trouble(file: &Path, error: &io::Error) -> Trouble {
        let next = "name a file that does not exist, in a folder with room";
        Trouble::new(Exit::Failed, error.to_string(), next).at(file.display().to_string())
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::{
        io::Write as _,
        os::unix::fs::{PermissionsExt as _, symlink},
    };

    use super::*;

    #[test]
    fn a_backup_is_for_its_owner_and_takes_nobodys_place() {
        let dir = tempfile::tempdir().expect("a folder");
        let file = dir.path().join("b");
        let (part, mut out) = NewFile::create(&file).expect("a part");
        let (late, _out) = NewFile::create(&file).expect("another part");
        out.write_all(b"all").expect("room");
        part.place(&file).expect("nothing is there");
        let mode = fs::metadata(&file).expect("the file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        assert!(late.place(&file).is_err_and(|e| e.kind() == io::ErrorKind::AlreadyExists));
        let link = dir.path().join("link");
        let (part, _out) = NewFile::create(&link).expect("a third part");
        symlink(dir.path().join("elsewhere"), &link).expect("a link to nothing");
        assert!(part.place(&link).is_err(), "a link is not followed");
        assert_eq!(fs::read(&file).expect("the file"), b"all");
        assert_eq!(fs::read_dir(dir.path()).expect("the folder").count(), 2, "parts are gone");
    }
}
