//! Files that a node reads again when they change: the application's data files, a gateway's rules, and the settings.
//!
//! A file that cannot be read or parsed stops a start. Later it is logged and shown in the status, and the last good value stays.

use std::{
    hash::{DefaultHasher, Hasher as _},
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use millet_core::{text, world::Disk};
use millet_world::{
    World,
    config::ConfigError,
    file_status::{FileStatus, FileStatuses},
};
use parking_lot::RwLock;
use sha2::{Digest as _, Sha256};
use tokio_util::sync::CancellationToken;

/// The largest file. Each is read whole at every poll.
const FILE_BYTES: usize = 16 * 1024 * 1024;
/// So much of a problem is in the status. A parser may quote the whole file.
const PROBLEM_CHARS: usize = 300;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The parsed content of a file; see [`NodeBuilder::data_file`](crate::NodeBuilder::data_file).
pub struct DataFile<T> {
    value: Arc<RwLock<Option<Arc<T>>>>,
    problem: Problem,
}

type Problem = Arc<RwLock<Option<String>>>;
/// Parses a text, and puts it in force.
type Apply = Box<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

impl<T: Send + Sync + 'static> DataFile<T> {
    /// The current version. It does not change while it is held, so take it once in a turn.
    pub fn current(&self) -> Arc<T> {
        self.value.read().clone().expect("a node reads its files before it builds its runtime")
    }

    /// Why the file on disk is not the one in force, if it was refused.
    pub fn problem(&self) -> Option<String> {
        self.problem.read().clone()
    }

    pub(super) fn new(
        path: PathBuf,
        parse: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
    ) -> (Self, Polled) {
        let value = Arc::new(RwLock::new(None));
        let shared = value.clone();
        let apply = move |text: &str| {
            let next = Arc::new(parse(text)?);
            let _dropped_after_the_lock = shared.write().replace(next);
            Ok(())
        };
        let polled = Polled::new(path, Box::new(apply));
        (Self { value, problem: polled.problem.clone() }, polled)
    }
}

/// One file that is polled.
pub(super) struct Polled {
    path: PathBuf,
    apply: Apply,
    problem: Problem,
    /// Of the content that is in force.
    sha256: String,
    /// The hash of the content that was last applied or refused; `None` for a file that cannot be read.
    handled: Option<u64>,
    /// The same of the last poll. A change counts when it repeats, because the file may have been half written.
    seen: Option<u64>,
    /// `apply` logs what it has put in force.
    logs_itself: bool,
}

impl Polled {
    pub(super) fn new(path: PathBuf, apply: Apply) -> Self {
        let (problem, sha256) = Default::default();
        Self { path, apply, problem, sha256, handled: None, seen: None, logs_itself: false }
    }

    /// A settings file. Its `text` is in force already, and it need not be opened.
    pub(super) fn of_settings(path: PathBuf, text: &str, apply: Apply) -> Self {
        let (sha256, handled) = (sha256(text.as_bytes()), Some(hash(text.as_bytes())));
        Self { sha256, handled, seen: handled, logs_itself: true, ..Self::new(path, apply) }
    }

    /// Reads it for the first time.
    pub(super) fn open(mut self, disk: &dyn Disk) -> Result<Self, ConfigError> {
        let content = self.read(disk);
        self.take(content)
            .map_err(|why| ConfigError::Unreadable { file: self.path.display().to_string(), why })?;
        Ok(self)
    }

    fn poll(&mut self, disk: &dyn Disk) {
        let (before, content) = (self.seen, self.read(disk));
        if self.seen != before || self.seen == self.handled {
            return;
        }
        let (problem, file) = (self.take(content).err(), self.path.display());
        match &problem {
            None if self.logs_itself => {}
            None => tracing::info!(%file, "changed on disk: in force from now on"),
            Some(error) => {
                tracing::error!(%file, error, "changed on disk, and refused: what was there before stays in force")
            }
        }
        *self.problem.write() = problem;
    }

    fn read(&mut self, disk: &dyn Disk) -> Result<Vec<u8>, String> {
        let content = disk.read_at_most(&self.path, FILE_BYTES).map_err(|e| e.to_string());
        self.seen = content.as_ref().ok().map(|bytes| hash(bytes));
        content
    }

    fn take(&mut self, content: Result<Vec<u8>, String>) -> Result<(), String> {
        self.handled = self.seen;
        let bytes = content?;
        let text = text::read(&bytes).map_err(|e| format!("it {e}"))?;
        catch_unwind(AssertUnwindSafe(|| (self.apply)(&text))).map_err(|_| "its parser has panicked")??;
        self.sha256 = sha256(&bytes);
        Ok(())
    }

    fn status(&self) -> FileStatus {
        let problem = self.problem.read().as_ref().map(|why| why.chars().take(PROBLEM_CHARS).collect());
        FileStatus { path: self.path.display().to_string(), sha256: self.sha256.clone(), problem }
    }
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Polls the files until `stop`, and keeps `statuses` current.
pub(super) fn keep_up(
    world: &World,
    mut files: Vec<Polled>,
    statuses: FileStatuses,
    stop: CancellationToken,
) {
    if files.is_empty() {
        return;
    }
    let report = move |files: &[Polled]| statuses.set(files.iter().map(Polled::status).collect());
    report(&files);
    let (spawner, disk) = (world.spawner.clone(), world.disk.clone());
    let task = async move {
        while stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
            let ((back, polled), disk) = (tokio::sync::oneshot::channel(), disk.clone());
            let poll = move || {
                files.iter_mut().for_each(|file| file.poll(&*disk));
                let _stopped = back.send(files);
            };
            spawner.spawn_blocking("data files", Box::new(poll));
            let Ok(again) = polled.await else { return };
            files = again;
            report(&files);
        }
    };
    world.spawner.spawn("data files", Box::pin(task));
}
