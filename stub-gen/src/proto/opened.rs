//! The `.proto` files that were read, with their text: refusals quote from it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The file that services import for `option (millet.key) = INT;` and `option (millet.outside) = true;`.
pub(crate) const OPTIONS: (&str, &str) =
    ("millet/options.proto", include_str!("../../proto/millet/options.proto"));

/// The files that were read, by the name that imports have for them.
#[derive(Default)]
pub(crate) struct Opened(pub(super) BTreeMap<String, (PathBuf, String)>);

impl Opened {
    /// The file as the reader of an error finds it.
    pub(crate) fn shown(&self, name: &str) -> String {
        self.path(name).map_or_else(|| name.to_owned(), |path| path.display().to_string())
    }

    pub(crate) fn path(&self, name: &str) -> Option<&Path> {
        self.0.get(name).map(|(path, _)| path.as_path())
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", |(_, text)| text)
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.values().map(|(path, _)| path.as_path())
    }
}
