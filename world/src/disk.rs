//! The real disk. Folders made here are durable; files and names as [`Disk`] says.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use millet_core::{
    text,
    world::{Disk, DiskFile},
};

use super::{
    os, supervisor,
    sys::{self, FileExt as _},
};

/// Zeros are written in pieces of this size: 256 KiB reach a disk's full speed.
const ZEROS: usize = 256 * 1024;

/// The machine's file systems.
#[derive(Clone, Copy, Default, Debug)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile(OpenOptions::new().read(true).write(true).open(path)?)))
    }

    fn create(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        // Only the owner may access grain data, regardless of the folder's mode.
        let mut file = sys::create_private(path)?;
        if bytes > 0 {
            os::allocate(&file, bytes)?;
            // Space that was only reserved must be entered in the journal when it is first written, which
            // doubles the time of a small sync; written zeros do not.
            let mut left = bytes;
            let zeros = vec![0; ZEROS];
            while left > 0 {
                let part = usize::try_from(left).unwrap_or(ZEROS).min(ZEROS);
                file.write_all(&zeros[..part])?;
                left -= part as u64;
            }
        }
        Ok(Box::new(RealFile(file)))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn read_at_most(&self, path: &Path, most: usize) -> io::Result<Vec<u8>> {
        text::at_most(most, File::open(path)?)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_file()
                && !sys::is_removed(&entry.path())
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        sys::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        sys::remove_file(path)
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let missing: Vec<PathBuf> = dir
            .ancestors()
            .take_while(|d| !d.as_os_str().is_empty() && !d.exists())
            .map(Path::to_owned)
            .collect();
        os::create_dir(dir)?;
        for made in missing {
            let parent = made.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
            self.sync_dir(parent)?;
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        sys::sync_dir(dir)
    }

    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        // Under `milletctl dev`, syncfs would also wait for all that the compiler has just written.
        match cfg!(target_os = "linux") && !supervisor::is_supervised() {
            true => os::sync_file_system(&File::open(dir)?),
            false => sync_below(dir),
        }
    }

    fn free_bytes(&self, dir: &Path) -> Option<u64> {
        os::free_bytes(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        if let Err(e) = os::lock_exclusive(&file) {
            if e.kind() != io::ErrorKind::WouldBlock {
                return Err(e);
            }
            let mut owner = String::new();
            // Only for the message; the owner may be about to write it.
            let owner = match file.read_to_string(&mut owner) {
                Ok(_) if !owner.trim().is_empty() => owner.trim().to_owned(),
                _ => "unknown".to_owned(),
            };
            let why = format!("{} is locked by process {owner}", path.display());
            return Err(io::Error::new(io::ErrorKind::WouldBlock, why));
        }
        let lock = Lock(file);
        lock.0.set_len(0)?;
        (&lock.0).write_all(format!("{}\n", std::process::id()).as_bytes())?;
        Ok(Box::new(lock))
    }

    #[cfg(target_os = "linux")]
    fn crash_note(&self, path: &Path) -> Option<std::sync::Arc<dyn millet_core::world::CrashNote>> {
        let opened = super::crash_note::LockedNote::open(path);
        let note =
            opened.inspect_err(|error| tracing::info!(?path, %error, "a restart will wait for the TTL"));
        Some(std::sync::Arc::new(note.ok()?))
    }
}

/// Syncs every file and folder below `dir`, one by one (R19).
fn sync_below(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let synced = match path.is_dir() {
            true => sync_below(&path),
            // Windows syncs only with write access.
            false => File::options().write(true).open(&path).and_then(|file| file.sync_all()),
        };
        // An engine removes obsolete files meanwhile.
        if synced.is_err() && path.exists() {
            return synced;
        }
    }
    sys::sync_dir(dir)
}

struct Lock(File);

impl Drop for Lock {
    /// Closing the file is not enough: a forked child shares the lock until its exec.
    fn drop(&mut self) {
        if let Err(e) = os::unlock(&self.0) {
            tracing::warn!(%e, "could not unlock: the lock ends when the file is closed everywhere");
        }
    }
}

struct RealFile(File);

impl DiskFile for RealFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(into, offset)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        // On macOS std asks for the full flush (F_FULLFSYNC).
        self.0.sync_data()
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn what_a_node_writes_is_closed_to_others_in_any_folder() {
        let dir = tempfile::tempdir().expect("a folder");
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).expect("ours");
        let file = dir.path().join("identity");
        RealDisk.create(&file, 0).expect("made");
        let mode = fs::metadata(&file).expect("there").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "whatever the umask");
    }
}
