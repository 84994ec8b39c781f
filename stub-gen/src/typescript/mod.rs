//! Typed routes and events for `@millet/client`, from `.proto` and `.rs` files: `milletctl sdk typescript`.
//!
//! `protobuf` and `rust` fill one description (`model`) of the JSON that a gateway takes and gives, and `print`
//! writes it as one module. Rust is read as text and never compiled: `items` finds what a path means, and
//! `attributes` reads what serde is told.

mod aliases;
mod attributes;
pub(crate) mod classes;
mod items;
pub(crate) mod model;
pub(crate) mod print;
mod protobuf;
mod rust;

use std::{
    collections::BTreeSet,
    fmt, fs,
    path::{Path, PathBuf},
};

use crate::proto::Error;

/// A generated TypeScript module, C# file or GDScript.
#[derive(Debug)]
#[non_exhaustive]
pub struct Module {
    /// The source text.
    pub code: String,
    /// How many methods clients can call.
    pub routes: usize,
    /// How many events they can listen for.
    pub events: usize,
    /// How many views they can watch.
    pub views: usize,
    /// What could not be seen in the sources, a line each.
    pub warnings: Vec<String>,
}

impl Module {
    pub(crate) fn new(code: String, api: model::Api) -> Self {
        Self {
            code,
            routes: api.services.values().map(|service| service.routes.len()).sum(),
            views: api.services.values().map(|service| service.views.len()).sum(),
            events: api.events.len(),
            warnings: api.warnings.into_iter().collect(),
        }
    }
}

/// Describes the routes and events of `paths`, which are `.proto` files, `.rs` files or folders with such files.
/// Imports are looked up in `includes`, then in the folders from the given path down to the importing file.
///
/// # Errors
/// A file cannot be read or breaks a rule of grain interfaces, or two different interfaces have one name.
pub fn generate(paths: &[impl AsRef<Path>], includes: &[impl AsRef<Path>]) -> Result<Module, Error> {
    let api = describe(paths, includes, model::Api::default())?;
    Ok(Module::new(print::module(&api), api))
}

/// Adds to `api` what the sources declare.
pub(crate) fn describe(
    paths: &[impl AsRef<Path>],
    includes: &[impl AsRef<Path>],
    mut api: model::Api,
) -> Result<model::Api, Error> {
    let (mut items, mut seen) = (items::Items::default(), BTreeSet::new());
    for path in paths.iter().map(AsRef::as_ref) {
        for file in sources(path)? {
            let canonical = file.canonicalize().map_err(|e| at(&file, e))?;
            if !seen.insert(canonical.clone()) {
                continue;
            }
            if file.extension().is_some_and(|e| e == "rs") {
                items.read(&file, &canonical, &path.canonicalize().map_err(|e| at(path, e))?)?;
                continue;
            }
            let below = file.ancestors().take_while(|folder| *folder != path).count();
            let folders: Vec<&Path> = file.ancestors().skip(1).take(below.max(1)).collect();
            let folders = includes.iter().map(AsRef::as_ref).chain(folders.into_iter().rev());
            protobuf::describe(&file, &folders.collect::<Vec<_>>(), &mut api)?;
        }
    }
    rust::describe(&items, &mut api)?;
    Ok(api)
}

/// The source files that a path stands for, in order of their names. Links to folders are not followed.
fn sources(path: &Path) -> Result<BTreeSet<PathBuf>, Error> {
    let is_source =
        |file: &Path| file.is_file() && file.extension().is_some_and(|e| e == "rs" || e == "proto");
    if !fs::metadata(path).map_err(|e| at(path, e))?.is_dir() {
        return match is_source(path) {
            true => Ok([path.to_owned()].into()),
            false => Err(at(path, "not a .proto file, a .rs file or a folder")),
        };
    }
    let (mut files, mut folders) = (BTreeSet::new(), vec![path.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(|e| at(&folder, e))? {
            let entry = entry.map_err(|e| at(&folder, e))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_built = name == "target" && folder.join("Cargo.toml").exists();
            if is_built || name == "node_modules" || name.starts_with('.') {
                continue;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            } else if is_source(&entry.path()) {
                files.insert(entry.path());
            }
        }
    }
    Ok(files)
}

fn at(path: &Path, why: impl fmt::Display) -> Error {
    Error::new(format_args!("{}: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_view_is_typed_and_is_no_route() {
        let dir = tempfile::tempdir().expect("a folder");
        let rust = r#"#[millet::grain(name = "Hero", key = text)]
            impl Hero { #[view] async fn gold(&self, _: &Ctx<Self>) -> Result<u32, String> {} }"#;
        let proto = r#"syntax = "proto3"; import "millet/options.proto"; message Map {}
            service Arena { rpc Field(Map) returns (Map) {
                option idempotency_level = NO_SIDE_EFFECTS; option (millet.room_view) = "{key}"; } }"#;
        let short = r#"#[millet::grain(name = "Hero")] impl Hero { #[view] async fn gold(&self) -> CallResult<u32> {} }"#;
        let parts = short.replace("u32", "millet::clients::Parts<u32>");
        for (file, text, view) in [
            ("a.rs", rust, "gold: number"),
            ("b.rs", short, "gold: number"),
            ("c.rs", parts.as_str(), "gold: { [key: string]: number }"),
            ("a.proto", proto, "Field: Map"),
        ] {
            std::fs::write(dir.path().join(file), text).expect("written");
            let module = super::generate(&[dir.path().join(file)], &[""; 0]).expect("generated");
            assert_eq!((module.routes, module.views), (0, 1));
            assert!(module.code.contains(&format!("Service<{{\n}}, {{\n  {view};\n}}>")), "{}", module.code);
        }
    }

    #[test]
    fn a_client_sees_the_answer_of_a_later_and_all_of_a_programs_own_type_of_that_name() {
        let dir = tempfile::tempdir().expect("a folder");
        let code = |declared: &str, returned: &str| {
            let grain = format!(
                r#"#[millet::grain(name = "Hero")] impl Hero {{ #[client] async fn ask(&mut self) -> {returned} {{}} }}"#
            );
            std::fs::write(dir.path().join("a.rs"), format!("{declared} {grain}")).expect("written");
            super::generate(&[dir.path().join("a.rs")], &[""; 0]).expect("generated").code
        };
        for answer in ["u32", "Result<u32, String>", "CallResult<u32>"] {
            assert_eq!(code("use millet::Later;", &format!("Later<{answer}>")), code("", "u32"), "{answer}");
        }
        assert!(code("#[derive(Serialize)] struct Later<T> { at: T }", "Later<u32>").contains("at: "));
    }

    #[test]
    fn an_address_is_a_text_in_every_language() {
        let dir = tempfile::tempdir().expect("a folder");
        let (files, none) = ([dir.path().join("a.rs")], [""; 0]);
        let modules = |declared: &str, ty: &str| {
            let grain = format!(
                r#"#[millet::grain(name = "Hero")] impl Hero {{ #[client] async fn ask(&self, to: {ty}) -> Vec<{ty}> {{}} }}"#
            );
            std::fs::write(&files[0], format!("{declared} {grain}")).expect("written");
            let all = [
                super::generate(&files, &none),
                crate::csharp::generate(&files, &none, "Game"),
                crate::gdscript::generate(&files, &none, "Game"),
            ];
            all.map(|module| module.map(|module| (module.code, module.warnings)).expect("generated"))
        };
        let text = modules("", "String");
        assert_eq!(modules("use millet::Address;", "Address<HeroService>"), text);
        assert_eq!(modules("use millet::*;", "Address<HeroService>"), text);
        assert_eq!(modules("", "millet_lite::Address<Listener>"), text);
        assert_ne!(modules("use post::Address;", "Address<u8>"), text);
        assert_ne!(modules("#[derive(Serialize)] struct Address<T> { street: T }", "Address<u8>"), text);
    }

    #[test]
    fn a_folder_without_a_crates_root_is_taken_for_one() {
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::create_dir(dir.path().join("x")).expect("made");
        let event =
            "#[millet::event(name = \"won\")] #[derive(Serialize)] struct Won { prize: crate::x::Prize }";
        for (file, text) in
            [("won.rs", event), ("x/mod.rs", "#[derive(Serialize)] pub struct Prize { gold: u32 }")]
        {
            std::fs::write(dir.path().join(file), text).expect("written");
        }
        let module = super::generate(&[dir.path()], &[""; 0]).expect("generated");
        assert_eq!(module.warnings, [""; 0]);
        assert!(module.code.contains("gold"), "{}", module.code);
    }
}
