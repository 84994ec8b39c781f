//! The contract-first front: `.proto` services become grain interfaces, from `build.rs` and without
//! protoc.
//!
//! ```no_run
//! fn main() -> Result<(), millet_stub_gen::proto::Error> {
//!     millet_stub_gen::proto::compile(&["proto/realm.proto"], &["proto"])
//! }
//! ```
//! The crate then says `millet::include_grains!("realm");` with the package's name, or `millet::include_grains!();`
//! for all packages, each in modules as its name is: `game::lobby`.
//!
//! A call goes through the files in this order: `sources` reads, `services` chooses and refuses, `names`
//! settles what everything is called, `code` has it written, `packages` puts it where it is included from.
//! `opened` keeps the text of the files, which `refusal` quotes.

mod advice;
mod code;
mod comments;
mod names;
mod opened;
mod options;
mod packages;
mod refusal;
pub(crate) mod services;
pub(crate) mod sources;
mod stand_ins;

use std::{
    fmt,
    path::{Path, PathBuf},
};

use services::Wishes;

/// Why nothing was generated, with file, line and column. Prints as a message for people also with `Debug`, which is
/// how a failing `main` of a build script shows it.
pub struct Error(String);

impl Error {
    pub(crate) fn new(why: impl fmt::Display) -> Self {
        Self(why.to_string())
    }
}
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for Error {}

/// Generates code for `files`, looked up in `includes`, into cargo's OUT_DIR, with default settings.
///
/// # Errors
/// A file does not parse, or a service breaks a rule of grain interfaces; the message says where, and what to do.
pub fn compile(files: &[impl AsRef<Path>], includes: &[impl AsRef<Path>]) -> Result<(), Error> {
    configure().compile(files, includes)
}

/// Settings other than the default ones.
pub fn configure() -> Builder {
    Builder {
        root: syn::parse_quote!(::millet),
        hosting: true,
        out_dir: None,
        type_attributes: Vec::new(),
        wishes: Wishes::default(),
    }
}

/// How code is generated; see [`configure`].
pub struct Builder {
    root: syn::Path,
    hosting: bool,
    out_dir: Option<PathBuf>,
    type_attributes: Vec<(String, String)>,
    wishes: Wishes,
}

impl Builder {
    /// Where `millet` is found by the generated code: `::millet`, unless it is re-exported elsewhere.
    #[must_use]
    pub fn root(mut self, root: syn::Path) -> Self {
        self.root = root;
        self
    }

    /// Whether grains of these services are hosted by the crate (the default). Without it only what
    /// callers need is generated: enough for `millet` without default features.
    #[must_use]
    pub fn hosting(mut self, hosting: bool) -> Self {
        self.hosting = hosting;
        self
    }

    /// A folder other than cargo's OUT_DIR.
    #[must_use]
    pub fn out_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.out_dir = Some(dir.into());
        self
    }

    /// An attribute for the messages under a proto path, such as `.realm.Profile`.
    #[must_use]
    pub fn type_attribute(mut self, path: &str, attribute: &str) -> Self {
        self.type_attributes.push((path.into(), attribute.into()));
        self
    }

    /// Leaves all streaming methods out. Otherwise those that take a stream are refused. The other methods of
    /// such a service can be used; whoever calls one that is left out hears `UNIMPLEMENTED`.
    #[must_use]
    pub fn skip_streaming(mut self, skip: bool) -> Self {
        self.wishes.skip_streaming = skip;
        self
    }

    /// Whether services of files that are only imported become grain interfaces too: all of them, or none. Without
    /// this setting they do where nothing is wrong with them, and the compiler calls them deprecated.
    #[must_use]
    pub fn imported_services(mut self, imported: bool) -> Self {
        self.wishes.imported = Some(imported);
        self
    }

    /// Generates the code.
    ///
    /// # Errors
    /// As [`compile`].
    pub fn compile(self, files: &[impl AsRef<Path>], includes: &[impl AsRef<Path>]) -> Result<(), Error> {
        let out = match &self.out_dir {
            Some(dir) => dir.clone(),
            None => std::env::var_os("OUT_DIR")
                .map(PathBuf::from)
                .ok_or_else(|| Error::new("OUT_DIR is not set; call this from build.rs"))?,
        };
        let mut contract = sources::read(files, includes)?;
        for path in contract.opened.paths() {
            println!("cargo:rerun-if-changed={}", path.display());
        }
        let services = services::choose(&contract, self.wishes, &packages::asked_before(&out))?;
        let events = services::events(&contract)?;
        let code = code::generate(&self, std::mem::take(&mut contract.set.file), services, &events)?;
        packages::write(&out, &contract, &code)
    }
}
