//! What a node knows of the files that it reloads. The assembly writes it, and the admin port reports it.

use std::sync::Arc;

use parking_lot::RwLock;

/// One data file, a gateway's rules, or a settings file.
#[derive(Clone, Default, Debug)]
pub struct FileStatus {
    /// The path as the program or the settings give it.
    pub path: String,
    /// The SHA-256 of the content that is in force, as `sha256sum` prints it.
    pub sha256: String,
    /// Why the file on disk is not the one in force.
    pub problem: Option<String>,
}

/// All such files of a node. It is a resource of the node's runtime.
#[derive(Clone, Default)]
pub struct FileStatuses(Arc<RwLock<Vec<FileStatus>>>);

impl FileStatuses {
    /// The files, ordered by path.
    pub fn all(&self) -> Vec<FileStatus> {
        self.0.read().clone()
    }

    /// Replaces the list. A file with two parsers is listed once, with a problem if either has one.
    pub fn set(&self, mut files: Vec<FileStatus>) {
        files.sort_by(|a, b| a.path.cmp(&b.path).then(b.problem.cmp(&a.problem)));
        files.dedup_by(|a, b| a.path == b.path);
        *self.0.write() = files;
    }
}

/// The keys of the settings that have changed in their file, and need a restart. It is a resource of the node's runtime.
#[derive(Clone, Default)]
pub struct AwaitingRestart(Arc<RwLock<Vec<&'static str>>>);

impl AwaitingRestart {
    /// The keys, such as `node.name`.
    pub fn all(&self) -> Vec<&'static str> {
        self.0.read().clone()
    }

    /// Replaces the list.
    pub fn set(&self, keys: Vec<&'static str>) {
        *self.0.write() = keys;
    }
}
