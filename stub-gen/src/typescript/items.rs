//! The items of Rust source files, and which of them a path means. A file's module follows from where it lies;
//! `use` declarations are followed. What macros declare is not seen.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use syn::{Attribute, Data, DeriveInput, Generics, Ident, Item, ItemImpl, Type, UseTree, ext::IdentExt as _};

use super::{at, attributes};
use crate::proto::Error;

/// The full path of a module or an item. It begins with the folder of its crate's root.
pub(super) type FullPath = Vec<String>;

/// Everything that was read.
#[derive(Default)]
pub(super) struct Items {
    pub(super) types: BTreeMap<FullPath, Declared>,
    /// `#[grain]` blocks, each with its module.
    pub(super) grains: Vec<(FullPath, ItemImpl)>,
    modules: BTreeMap<FullPath, Module>,
    /// The roots of crates, by the name that other crates have for them.
    crates: BTreeMap<String, String>,
    /// Modules declared with `mod name;`.
    expected: Vec<FullPath>,
}

/// A struct, an enum or an alias.
pub(super) struct Declared {
    pub(super) attributes: Vec<Attribute>,
    pub(super) generics: Generics,
    pub(super) body: Body,
}

pub(super) enum Body {
    Data(Data),
    Alias(Box<Type>),
}

#[derive(Default)]
struct Module {
    file: PathBuf,
    /// Imported names, each with its path as written. A glob has the name `*`.
    uses: Vec<(String, Vec<String>)>,
}

/// The names that a lookup is in the middle of, or has not found: imports may form circles.
type Visited = BTreeSet<FullPath>;

impl Items {
    /// `given` is the folder that the file was found in: the crate's root, if no folder above looks like one.
    pub(super) fn read(&mut self, file: &Path, canonical: &Path, given: &Path) -> Result<(), Error> {
        let text = fs::read_to_string(file).map_err(|e| at(file, e))?;
        let parsed = syn::parse_file(&text)
            .map_err(|e| at(file, format_args!("{e}; `cargo check` shows the line")))?;
        let mut folders = canonical.ancestors().skip(1);
        let root =
            folders.find(|f| f.ends_with("src") || ["lib.rs", "main.rs"].iter().any(|r| f.join(r).exists()));
        let root = root
            .or(canonical.ancestors().skip(1).find(|folder| *folder == given))
            .or(canonical.parent())
            .unwrap_or(canonical);
        let mut module = vec![root.display().to_string()];
        self.crates.extend(crate_name(root).map(|name| (name, module[0].clone())));
        let below = canonical.strip_prefix(root).unwrap_or(canonical).with_extension("");
        module.extend(below.iter().map(|part| part.to_string_lossy().into_owned()));
        module.pop_if(|last| matches!(last.as_str(), "lib" | "main" | "mod"));
        self.add(file, &module, parsed.items);
        Ok(())
    }

    fn add(&mut self, file: &Path, module: &[String], items: Vec<Item>) {
        let mut uses = Vec::new();
        for item in items {
            let data = |d: DeriveInput| (d.ident, d.attrs, d.generics, Body::Data(d.data));
            let (ident, attributes, generics, body) = match item {
                Item::Struct(item) => data(item.into()),
                Item::Enum(item) => data(item.into()),
                Item::Type(item) => (item.ident, item.attrs, item.generics, Body::Alias(item.ty)),
                Item::Use(item) if !is_for_tests(&item.attrs) => {
                    imports(&item.tree, &[], &mut uses);
                    continue;
                }
                other => {
                    self.add_block(file, module, other);
                    continue;
                }
            };
            if !is_for_tests(&attributes) {
                self.types.insert(join(module, &name(&ident)), Declared { attributes, generics, body });
            }
        }
        let entry = self.modules.entry(module.to_vec()).or_default();
        entry.file = file.to_owned();
        entry.uses.extend(uses);
    }

    fn add_block(&mut self, file: &Path, module: &[String], item: Item) {
        match item {
            Item::Impl(block)
                if !is_for_tests(&block.attrs) && !attributes::named(&block.attrs, "grain").is_empty() =>
            {
                self.grains.push((module.to_vec(), block));
            }
            Item::Mod(inner) if !is_for_tests(&inner.attrs) => {
                let path = join(module, &name(&inner.ident));
                match inner.content {
                    Some((_, items)) => self.add(file, &path, items),
                    None => self.expected.push(path),
                }
            }
            _ => {}
        }
    }

    /// The file of a module that was read.
    pub(super) fn file(&self, module: &[String]) -> &Path {
        &self.modules[module].file
    }

    /// What a module is called; for the root of a crate, the crate's name.
    pub(super) fn module_name<'a>(&'a self, module: &'a [String]) -> &'a str {
        match module {
            [_, .., last] => last,
            _ => self.crates.iter().find(|(_, root)| module.contains(root)).map_or("crate", |(name, _)| name),
        }
    }

    /// A warning for each declared module whose file was not read.
    pub(super) fn unread(&self) -> impl Iterator<Item = String> {
        let unread = self
            .expected
            .iter()
            .filter(|path| !self.modules.contains_key(*path) && self.beside(path).is_none());
        unread.filter_map(|path| path.split_last()).map(|(name, parent)| {
            format!(
                "{}: module `{name}` is not among the files; name its folder",
                self.file(parent).display()
            )
        })
    }

    /// The full path of what `path` means in `module`. A path into another crate comes back as that crate has it.
    pub(super) fn resolve(&self, module: &[String], path: &syn::Path) -> FullPath {
        let path: Vec<String> = path.segments.iter().map(|segment| name(&segment.ident)).collect();
        self.follow(module, &path, &mut Visited::new())
    }

    fn follow(&self, module: &[String], path: &[String], visited: &mut Visited) -> FullPath {
        let mut at = module.to_vec();
        for (index, segment) in path.iter().enumerate() {
            match segment.as_str() {
                "self" => {}
                "crate" => at.truncate(1),
                "super" => drop(at.pop()),
                _ => {
                    at = match self.lookup(&at, segment, visited) {
                        Some(found) => found,
                        None if index == 0 => vec![self.crates.get(segment).unwrap_or(segment).clone()],
                        None => join(&at, segment),
                    }
                }
            }
        }
        at
    }

    /// A declared module that lies beside its parent's file, as those of `src/bin/game.rs` or `examples/game.rs` do.
    fn beside(&self, declared: &FullPath) -> Option<FullPath> {
        let [folder @ .., _, name] = declared.as_slice() else { return None };
        Some(join(folder, name))
            .filter(|path| self.modules.contains_key(path) && self.expected.contains(declared))
    }

    fn lookup(&self, module: &[String], name: &str, visited: &mut Visited) -> Option<FullPath> {
        let own = join(module, name);
        if self.types.contains_key(&own) || self.modules.contains_key(&own) {
            return Some(own);
        }
        if let Some(found) = self.beside(&own) {
            return Some(found);
        }
        let uses = &self.modules.get(module)?.uses;
        if !visited.insert(own.clone()) {
            return None;
        }
        let found = match uses.iter().find(|(imported, _)| imported == name) {
            Some((_, path)) => self.follow(module, path, visited),
            None => uses.iter().filter(|(imported, _)| imported == "*").find_map(|(_, path)| {
                let from = self.follow(module, path, visited);
                self.lookup(&from, name, visited)
            })?,
        };
        visited.remove(&own);
        Some(found)
    }
}

/// An identifier without `r#`.
pub(super) fn name(ident: &Ident) -> String {
    ident.unraw().to_string()
}

fn join(path: &[String], name: &str) -> FullPath {
    [path, &[name.to_owned()]].concat()
}

fn is_for_tests(attrs: &[Attribute]) -> bool {
    attributes::lists(attrs, "cfg", "test")
}

fn imports(tree: &UseTree, before: &[String], uses: &mut Vec<(String, Vec<String>)>) {
    match tree {
        UseTree::Path(step) => imports(&step.tree, &join(before, &name(&step.ident)), uses),
        UseTree::Name(end) if end.ident == "self" => {
            uses.extend(before.last().map(|last| (last.clone(), before.to_vec())))
        }
        UseTree::Name(end) => uses.push((name(&end.ident), join(before, &name(&end.ident)))),
        UseTree::Rename(end) => uses.push((name(&end.rename), join(before, &name(&end.ident)))),
        UseTree::Glob(_) => uses.push(("*".to_owned(), before.to_vec())),
        UseTree::Group(group) => group.items.iter().for_each(|tree| imports(tree, before, uses)),
    }
}

/// The name of the package whose `src` folder this is, as Rust has it.
fn crate_name(root: &Path) -> Option<String> {
    let manifest =
        fs::read_to_string(root.parent().filter(|_| root.ends_with("src"))?.join("Cargo.toml")).ok()?;
    let mut settings = manifest.split_once("[package]")?.1.lines().filter_map(|line| line.split_once('='));
    let (_, value) = settings.find(|(key, _)| key.trim() == "name")?;
    Some(value.split(['"', '\'']).nth(1)?.replace('-', "_"))
}
