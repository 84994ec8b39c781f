//! A value built from files, and rebuilt when they change. If rebuilding fails, the old value stays.

use std::{path::Path, sync::Arc};

use aws_lc_rs::digest::{Context, SHA256};
use millet_core::{limits, world::Disk};
use parking_lot::RwLock;

use super::SecurityError;

/// A value that is replaced as a whole. Readers keep the version that they hold.
pub struct Current<T>(RwLock<Arc<T>>);

impl<T> Current<T> {
    /// Starts with the value `first`.
    pub fn new(first: T) -> Arc<Self> {
        Arc::new(Self(RwLock::new(Arc::new(first))))
    }

    /// The current value.
    pub fn get(&self) -> Arc<T> {
        self.0.read().clone()
    }

    pub(super) fn set(&self, next: T) {
        *self.0.write() = Arc::new(next);
    }
}

/// One loaded file.
pub struct Part {
    /// The setting that names the file.
    pub key: &'static str,
    /// The file's path.
    pub path: String,
    /// The content, which may be secret.
    pub bytes: Vec<u8>,
}

impl Part {
    /// An error about this file. `why` must not quote the content.
    pub fn refuse(&self, why: impl Into<String>) -> SecurityError {
        SecurityError::File { key: self.key, path: self.path.clone(), why: why.into() }
    }
}

/// A digest of all files, or the read error. The content is not kept.
type Fingerprint = Result<Vec<u8>, SecurityError>;

/// Builds the value from the files.
type Make<T> = Box<dyn Fn(&[Part]) -> Result<T, SecurityError> + Send + Sync>;

/// One value and the files that it is made from.
pub struct Watched<T> {
    files: Vec<(&'static str, String)>,
    make: Make<T>,
    current: Arc<Current<T>>,
    /// The fingerprint of the files behind the current value.
    taken: Fingerprint,
    /// A changed fingerprint from the last poll. It must repeat, because the files may have been half written.
    settling: Option<Fingerprint>,
    /// The last logged error, so that it is not logged again.
    refused: Option<SecurityError>,
}

/// Any [`Watched`].
pub trait Reload: Send + Sync {
    /// Polls the files, and rebuilds the value if they have changed.
    fn look(&mut self, disk: &dyn Disk);
}

impl<T> Watched<T> {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// A file cannot be read or is invalid.
    pub fn open(
        disk: &dyn Disk,
        files: &[(&'static str, &String)],
        make: impl Fn(&[Part]) -> Result<T, SecurityError> + Send + Sync + 'static,
    ) -> Result<(Self, Arc<Current<T>>), SecurityError> {
        let files: Vec<_> = files.iter().map(|(key, path)| (*key, (*path).clone())).collect();
        let parts = read(disk, &files)?;
        let current = Current::new(make(&parts)?);
        let taken = Ok(digest(&parts));
        let (make, settling, refused) = (Box::new(make), None, None);
        let watched = Self { files, make, current: current.clone(), taken, settling, refused };
        Ok((watched, current))
    }
}

impl<T: Send + Sync> Reload for Watched<T> {
    fn look(&mut self, disk: &dyn Disk) {
        let parts = read(disk, &self.files);
        let mark = parts.as_deref().map(digest).map_err(Clone::clone);
        if mark == self.taken {
            (self.settling, self.refused) = (None, None);
            return;
        }
        if self.settling.as_ref() != Some(&mark) {
            self.settling = Some(mark);
            return;
        }
        // Retry on every poll: a certificate that is not valid yet will become valid.
        match parts.and_then(|parts| (self.make)(&parts)) {
            Ok(next) => {
                (self.taken, self.settling, self.refused) = (mark, None, None);
                self.current.set(next);
                let files: Vec<&str> = self.files.iter().map(|(_, path)| path.as_str()).collect();
                tracing::info!(?files, "changed on disk: in force from now on");
            }
            Err(e) if self.refused.as_ref() == Some(&e) => {}
            Err(e) => {
                tracing::error!(error = %e, "changed on disk, and refused: what was there before stays in force");
                self.refused = Some(e);
            }
        }
    }
}

fn read(disk: &dyn Disk, files: &[(&'static str, String)]) -> Result<Vec<Part>, SecurityError> {
    let one = |(key, path): &(&'static str, String)| {
        let mut part = Part { key, path: path.clone(), bytes: Vec::new() };
        part.bytes = disk
            .read_at_most(Path::new(path), limits::TEXT_FILE_BYTES)
            .map_err(|e| part.refuse(format!("cannot be read: {e}")))?;
        Ok(part)
    };
    files.iter().map(one).collect()
}

fn digest(parts: &[Part]) -> Vec<u8> {
    let mut all = Context::new(&SHA256);
    for part in parts {
        all.update(&part.bytes.len().to_le_bytes());
        all.update(&part.bytes);
    }
    all.finish().as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use millet_world::RealDisk;

    use super::*;

    fn text(parts: &[Part]) -> Result<String, SecurityError> {
        let text = String::from_utf8_lossy(&parts[0].bytes).into_owned();
        if text.is_empty() { Err(parts[0].refuse("is empty")) } else { Ok(text) }
    }

    #[test]
    fn a_change_counts_once_it_has_settled_and_a_broken_one_never() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("file").display().to_string();
        let write = |text: &str| std::fs::write(&path, text).expect("written");
        write("one");
        let (mut watched, current) = Watched::open(&RealDisk, &[("tokens_file", &path)], text).expect("read");
        let mut after = |text: &str, looks: usize| {
            write(text);
            (0..looks).for_each(|_| watched.look(&RealDisk));
            (*current.get()).clone()
        };
        assert_eq!(after("two", 1), "one", "may be half written");
        assert_eq!(after("two", 1), "two");
        assert_eq!(after("", 5), "two", "refused");
        assert_eq!(after("three", 2), "three");
        std::fs::remove_file(&path).expect("there");
        (0..3).for_each(|_| watched.look(&RealDisk));
        assert_eq!(*current.get(), "three", "gone");
    }

    #[test]
    fn what_is_refused_for_now_is_taken_once_its_time_has_come() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("file").display().to_string();
        std::fs::write(&path, "old").expect("written");
        let is_time = Arc::new(AtomicBool::new(false));
        let is_valid = is_time.clone();
        let make = move |parts: &[Part]| match text(parts)? {
            new if new == "new" && !is_valid.load(Relaxed) => Err(parts[0].refuse("is not valid yet")),
            text => Ok(text),
        };
        let (mut watched, current) = Watched::open(&RealDisk, &[("cert_file", &path)], make).expect("read");
        std::fs::write(&path, "new").expect("written");
        (0..3).for_each(|_| watched.look(&RealDisk));
        assert_eq!(*current.get(), "old");
        is_time.store(true, Relaxed);
        watched.look(&RealDisk);
        assert_eq!(*current.get(), "new");
    }

    #[test]
    fn a_missing_file_is_named_with_its_setting() {
        let Err(e) = Watched::open(&RealDisk, &[("tokens_file", &"/no/such".to_owned())], text) else {
            panic!("there is none");
        };
        assert!(e.to_string().starts_with("/no/such (security.tokens_file) cannot be read: "), "{e}");
        let Err(e) = Watched::open(&RealDisk, &[("ca_file", &"/dev/zero".to_owned())], text) else {
            panic!("it never ends");
        };
        assert!(e.to_string().ends_with("name another file"), "{e}");
    }
}
