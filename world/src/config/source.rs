//! Where settings came from, so that a node can read them again. `reload` does that.

use std::{fmt, path::PathBuf};

/// The files and the variables of a `Config::load`. It is no setting, so all sources are equal.
#[derive(Clone, Default)]
pub struct Source {
    /// Later ones override earlier ones.
    pub(super) files: Vec<SettingsFile>,
    pub(super) env: Vec<(String, String)>,
}

/// One file, with the text that was last accepted.
#[derive(Clone)]
pub(super) struct SettingsFile {
    /// The path as it was given, for errors.
    pub(super) name: String,
    /// The absolute path, whose links are not resolved. `None` for a pipe, which cannot be read twice.
    pub(super) path: Option<PathBuf>,
    pub(super) text: String,
}

impl Source {
    /// Each file's name and text.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.files.iter().map(|file| (&*file.name, &*file.text))
    }
}

impl PartialEq for Source {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Source {}

/// Names the files only, because texts and variables may hold a password.
impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.files.iter().map(|file| &file.name)).finish()
    }
}
