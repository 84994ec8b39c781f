//! A file in which a process leaves a line for its successor, who gets it only with proof that the writer has died (R18).
//!
//! The proof is the file's lock. The kernel releases it when the writer's last thread has ended, and a writer that lets go
//! of it earlier withdraws its line first. A lock says nothing about a copy of the file, or about another machine. So the
//! file also names the kernel's boot and its own inode. It needs no sync, because it counts only until the next boot.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::Path,
};

use millet_core::world::CrashNote;

use super::os;

/// Every note is padded to this size, so that one write replaces it.
const NOTE_BYTES: usize = 256;

/// The locked file.
pub(crate) struct LockedNote {
    /// `None` only while it is dropped.
    file: Option<File>,
    /// What a note that was written to this file, since this boot, begins with.
    origin: String,
    left: Option<String>,
}

impl LockedNote {
    /// Creates the file if it is missing. Fails while another one has it open.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        os::lock_exclusive(&file)?;
        let (boot, about) = (fs::read_to_string("/proc/sys/kernel/random/boot_id")?, file.metadata()?);
        let origin = format!("{} {} {} ", boot.trim(), about.dev(), about.ino());
        let mut text = Vec::new();
        (&file).take(NOTE_BYTES as u64).read_to_end(&mut text)?;
        let text = String::from_utf8_lossy(&text);
        let line = text.strip_prefix(&origin).and_then(|rest| rest.strip_suffix('\n'));
        let left = line.map(|line| line.trim_end().to_owned()).filter(|line| !line.is_empty());
        Ok(Self { left, file: Some(file), origin })
    }
}

impl CrashNote for LockedNote {
    fn left(&self) -> Option<&str> {
        self.left.as_deref()
    }

    fn replace(&self, line: &str) -> io::Result<()> {
        let note = format!("{:1$}\n", [&self.origin, line].concat(), NOTE_BYTES - 1);
        self.file.iter().try_for_each(|file| file.write_all_at(note.as_bytes(), 0))
    }
}

impl Drop for LockedNote {
    fn drop(&mut self) {
        // The predecessor stays dead, and this process may not have acted on its line yet.
        let withdrawn = self.replace(self.left().unwrap_or_default());
        let Some(file) = self.file.take() else { return };
        if let Err(error) = withdrawn.and_then(|()| os::unlock(&file)) {
            tracing::warn!(%error, "the note for a restart cannot be withdrawn; it stays locked until the process ends");
            std::mem::forget(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(path: &Path) -> Option<String> {
        LockedNote::open(path).expect("nobody has it").left().map(str::to_owned)
    }

    #[test]
    fn r18_only_the_very_file_of_a_writer_that_has_died_gives_its_note() {
        let folder = tempfile::tempdir().unwrap();
        let (path, copy) = (folder.path().join("note"), folder.path().join("copy"));
        let written = || {
            let note = LockedNote::open(&path).unwrap();
            note.replace("an earlier and longer line").and_then(|()| note.replace("7")).unwrap();
            note
        };
        // The kernel does no more for a process that is killed.
        let die = |mut note: LockedNote| os::unlock(&note.file.take().unwrap()).unwrap();

        let note = written();
        assert_eq!(LockedNote::open(&path).err().map(|error| error.kind()), Some(io::ErrorKind::WouldBlock));
        fs::copy(&path, &copy).unwrap();
        assert_eq!(left(&copy), None, "the writer has no lock on a copy");
        drop(note);
        assert_eq!(left(&path), None, "the writer's process lives on");

        die(written());
        assert_eq!(left(&path).as_deref(), Some("7"));
        LockedNote::open(&path).unwrap().replace("8").unwrap();
        assert_eq!(left(&path).as_deref(), Some("7"), "a process that ends in order passes it on");

        let mut text = fs::read(&path).unwrap();
        text[0] ^= 1;
        fs::write(&path, text).unwrap();
        assert_eq!(left(&path), None, "another boot may be another machine");
    }
}
