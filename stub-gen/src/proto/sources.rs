//! Reads `.proto` files: where they lie, their text, and what protox makes of them. What it refuses is told with
//! file, line and column by [`super::refusal`].

use std::{
    cell::RefCell,
    collections::BTreeSet,
    io::ErrorKind,
    path::{Path, PathBuf},
    rc::Rc,
};

use prost_reflect::{DescriptorPool, prost_types::FileDescriptorSet};
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver};

use super::{
    Error,
    opened::{OPTIONS, Opened},
    refusal,
};

/// What a call of `compile` is about: its files and everything that they import.
pub(crate) struct Contract {
    pub(crate) pool: DescriptorPool,
    /// The files' descriptors, with their comments.
    pub(crate) set: FileDescriptorSet,
    /// What travels in the binary: with custom options, without comments.
    pub(crate) encoded: Vec<u8>,
    /// Names of the files that `compile` was given, as imports have them.
    pub(crate) named: BTreeSet<String>,
    pub(crate) opened: Opened,
}

/// Reads `files` and what they import.
///
/// # Errors
/// A file is missing, or is no valid contract.
pub(crate) fn read(files: &[impl AsRef<Path>], includes: &[impl AsRef<Path>]) -> Result<Contract, Error> {
    let opened = Rc::new(RefCell::new(Opened::default()));
    let mut resolver = ChainFileResolver::new();
    for include in includes {
        resolver.add(Folder::new(include.as_ref(), &opened));
    }
    resolver.add(Options);
    resolver.add(GoogleFileResolver::new());
    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    compiler.include_imports(true);
    for file in files.iter().map(AsRef::as_ref) {
        if let Err(e) = compiler.open_file(file) {
            return Err(refusal::explain(&e, file, includes, &opened.borrow()));
        }
        reached(file, includes, &opened.borrow())?;
    }
    Ok(Contract {
        encoded: compiler.include_source_info(false).encode_file_descriptor_set(),
        set: compiler.include_source_info(true).file_descriptor_set(),
        pool: compiler.descriptor_pool(),
        named: compiler.files().filter(|f| !f.is_import()).map(|f| f.name().to_owned()).collect(),
        opened: opened.take(),
    })
}

/// Refuses a file that another one hides, because a folder before its own has one of the same name.
fn reached(file: &Path, includes: &[impl AsRef<Path>], opened: &Opened) -> Result<(), Error> {
    let lookup = |include: &Path| IncludeFileResolver::new(include.to_owned()).resolve_path(file);
    let Some(name) = includes.iter().find_map(|i| lookup(i.as_ref())) else { return Ok(()) };
    match opened.path(&name) {
        Some(read) if read.canonicalize().ok() != file.canonicalize().ok() => Err(Error::new(format_args!(
            "{}: {} comes before it in the include folders and has the same name, {name}; change their order, or \
             rename one",
            file.display(),
            read.display()
        ))),
        _ => Ok(()),
    }
}

/// One folder of the include path.
struct Folder {
    path: PathBuf,
    lookup: IncludeFileResolver,
    opened: Rc<RefCell<Opened>>,
}

impl Folder {
    fn new(path: &Path, opened: &Rc<RefCell<Opened>>) -> Self {
        let lookup = IncludeFileResolver::new(path.to_owned());
        Self { path: path.to_owned(), lookup, opened: Rc::clone(opened) }
    }

    fn parse(&self, name: &str, path: &Path, bytes: &[u8]) -> Result<File, protox::Error> {
        let refused = |why: String| protox::Error::new(format!("{}{why}", path.display()));
        let text = millet_core::text::read(bytes).map_err(|why| refused(format!(" {why}")))?;
        if let Some((line, column)) = edition(&text) {
            return Err(refused(format!(
                ":{line}:{column}: editions are not supported yet; write syntax = \"proto3\"; in its place, or \
                 \"proto2\" if the file says `required` or `group`"
            )));
        }
        self.opened.borrow_mut().0.insert(name.to_owned(), (path.to_owned(), text.clone().into_owned()));
        File::from_source(name, &text)
    }
}

impl FileResolver for Folder {
    fn resolve_path(&self, path: &Path) -> Option<String> {
        self.lookup.resolve_path(path)
    }

    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let path = self.path.join(name);
        let bytes = std::fs::read(&path).map_err(|e| match e.kind() {
            ErrorKind::NotFound => protox::Error::file_not_found(name),
            _ => protox::Error::new(format!("{}: {e}", path.display())),
        })?;
        match self.parse(name, &path, &bytes) {
            // protoc brings copies of the standard files along, often newer than protox reads. It has its own.
            Err(_) if GoogleFileResolver::new().open_file(name).is_ok() => {
                self.opened.borrow_mut().0.remove(name);
                Err(protox::Error::file_not_found(name))
            }
            parsed => parsed,
        }
    }
}

/// Where a file says `edition = …`, which comes first in it if at all.
fn edition(text: &str) -> Option<(usize, usize)> {
    let mut rest = text;
    loop {
        rest = rest.trim_start();
        rest = match (rest.strip_prefix("//"), rest.strip_prefix("/*")) {
            (Some(line), _) => line.split_once('\n')?.1,
            (_, Some(block)) => block.split_once("*/")?.1,
            _ => break,
        };
    }
    let is_edition = rest.strip_prefix("edition")?.trim_start().starts_with('=');
    is_edition.then(|| refusal::position(text, text.len() - rest.len()))
}

/// Finds `millet/options.proto` without an include path.
struct Options;

impl FileResolver for Options {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match name == OPTIONS.0 {
            true => File::from_source(OPTIONS.0, OPTIONS.1),
            false => Err(protox::Error::file_not_found(name)),
        }
    }
}
