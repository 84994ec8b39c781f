//! `milletctl sdk install`: writes the TypeScript package or the Godot addon into a project. Their sources are part of
//! this binary, through `build.rs`, so they fit its generated types and nobody needs a clone of Millet.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use serde_json::{Map, Value, json};

use super::client_folder;
use crate::{
    exit::{Exit, Trouble},
    output::Answer,
    text::clean,
};

/// Each file's name in the SDK's folder, and its bytes.
type Files = &'static [(&'static str, &'static [u8])];

const TYPESCRIPT: Files = include!(concat!(env!("OUT_DIR"), "/typescript.rs"));
const GODOT: Files = include!(concat!(env!("OUT_DIR"), "/godot.rs"));

/// Which SDK, and where.
#[derive(Args)]
pub struct Install {
    #[arg(value_enum)]
    sdk: Sdk,
    /// The client's folder, with its package.json or project.godot
    #[arg(value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Overwrite the SDK that is there, as after an upgrade
    #[arg(long)]
    replace: bool,
}

/// The SDKs that this binary holds.
#[derive(Clone, Copy, ValueEnum)]
pub enum Sdk {
    /// The package @millet/client, in DIR/millet-client
    Typescript,
    /// The addon, in DIR/addons/millet
    Godot,
}

impl Sdk {
    /// Its folder in a client's project.
    pub fn folder(self) -> &'static str {
        match self {
            Self::Typescript => "millet-client",
            Self::Godot => "addons/millet",
        }
    }

    /// Each file's name in that folder, and its bytes.
    pub fn files(self) -> Vec<(&'static str, Vec<u8>)> {
        let (files, made) = match self {
            Self::Typescript => (TYPESCRIPT, Some((".gitignore", "/dist\n/node_modules\n".into()))),
            Self::Godot => (GODOT, None),
        };
        let written =
            |name, bytes: &[u8]| if name == "package.json" { package(bytes).into() } else { bytes.into() };
        files.iter().map(|&(name, bytes)| (name, written(name, bytes))).chain(made).collect()
    }
}

pub fn run(Install { sdk, dir, replace }: &Install) -> Result<Answer, Trouble> {
    if !dir.is_dir() {
        let what = format!("{} is no folder", dir.display());
        return Err(Trouble::new(Exit::NotFound, what, "name the folder of the client's project"));
    }
    match sdk {
        Sdk::Typescript => client_folder::check(dir, "package.json", "npm init")?,
        Sdk::Godot => client_folder::check(dir, "project.godot", "Godot's project manager")?,
    }
    let (folder, files) = (dir.join(sdk.folder()), sdk.files());
    let shown = folder.display().to_string();
    if !replace && fs::read_dir(&folder).is_ok_and(|mut entries| entries.next().is_some()) {
        let next = "add --replace to overwrite its files, and any changes of yours in them";
        return Err(Trouble::new(Exit::Conflict, format!("{shown} is there already"), next));
    }
    for (name, bytes) in &files {
        write(&folder.join(name), bytes)?;
    }
    let next = match sdk {
        Sdk::Typescript => "in its project, run: npm install ./millet-client",
        Sdk::Godot => "there is no plugin to enable",
    };
    let text = format!("{}: written; {next}\n", clean(&shown));
    let names: Vec<_> = files.iter().map(|(name, _)| *name).collect();
    let mut answer = Answer::value(json!({ "dir": shown, "files": names }), text, vec![shown]);
    let note = |file: &PathBuf| {
        format!("{} is no part of this version; delete it unless it is yours", file.display())
    };
    answer.notes = other_sources(&folder, &names).iter().map(note).collect();
    Ok(answer)
}

/// Writes a file, and makes its folders.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), Trouble> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(path, bytes)).map_err(|e| {
        Trouble::new(Exit::Failed, format!("{}: {e}", path.display()), "name a folder that can be written")
    })
}

/// The sources beside the SDK's own. One that an older version has left may no longer compile.
fn other_sources(folder: &Path, names: &[&str]) -> BTreeSet<PathBuf> {
    let own: BTreeSet<_> = names.iter().map(|name| folder.join(name)).collect();
    let folders: BTreeSet<_> = own.iter().filter_map(|file| file.parent()).collect();
    let found = folders.into_iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let is_source = |file: &PathBuf| file.extension().is_some_and(|it| it == "gd" || it == "ts");
    found.filter(|file| is_source(file) && !own.contains(file)).collect()
}

/// The SDK's package.json, cut down to its ES modules. `tsc` alone builds those, when npm installs the folder.
fn package(whole: &[u8]) -> String {
    let whole: Value = serde_json::from_slice(whole).expect("the SDK's package.json is JSON");
    let pick = |from: &Value, keys: &[&str]| {
        Value::from(Map::from_iter(keys.iter().map(|key| ((*key).to_owned(), from[key].clone()))))
    };
    let kept = [
        "name",
        "version",
        "description",
        "license",
        "type",
        "files",
        "peerDependencies",
        "peerDependenciesMeta",
    ];
    let mut package = pick(&whole, &kept);
    // TypeScript finds each module's types beside it.
    let entries = whole["exports"].as_object().into_iter().flatten();
    let modules =
        entries.filter_map(|(entry, to)| Some((entry.clone(), to.pointer("/import/default")?.clone())));
    package["exports"] = Map::from_iter(modules).into();
    package["devDependencies"] = pick(&whole["devDependencies"], &["@types/react"]);
    // The SDK has the compiler under an alias, because its linter needs an older one under the name `typescript`.
    let compiler = whole["devDependencies"]["@typescript/native"].as_str();
    package["devDependencies"]["typescript"] =
        compiler.and_then(|it| it.strip_prefix("npm:typescript@")).into();
    package["scripts"] = json!({ "prepare": "tsc --emitDeclarationOnly false" });
    format!("{package:#}\n")
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn each_entry_of_the_package_has_its_source() {
        let (_, bytes) =
            Sdk::Typescript.files().into_iter().find(|(name, _)| *name == "package.json").unwrap();
        let package: Value = serde_json::from_slice(&bytes).unwrap();
        assert!(
            package["exports"]["./react"].is_string() && package["devDependencies"]["typescript"].is_string()
        );
        for module in package["exports"].as_object().unwrap().values() {
            let source = module.as_str().unwrap().replace("./dist/esm/", "src/").replace(".js", ".ts");
            assert!(TYPESCRIPT.iter().any(|(name, _)| *name == source), "{source}");
        }
    }

    #[test]
    fn an_upgrade_overwrites_only_when_asked_and_deletes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("project.godot"), "").unwrap();
        let install = |replace| run(&Install { sdk: Sdk::Godot, dir: dir.path().to_owned(), replace });
        assert!(install(false).is_ok_and(|answer| answer.notes.is_empty()));
        let [changed, old, id] = ["client.gd", "internal/old.gd", "client.gd.uid"]
            .map(|name| dir.path().join("addons/millet").join(name));
        [&changed, &old, &id].iter().for_each(|file| fs::write(file, "mine").unwrap());
        let is_mine = |file: &Path| fs::read(file).unwrap() == b"mine";

        assert!(install(false).is_err_and(|trouble| trouble.exit == Exit::Conflict) && is_mine(&changed));
        let notes = install(true).unwrap().notes;
        assert_matches!(&notes[..], [note] if note.contains("old.gd is no part"), "{notes:?}");
        assert_eq!([changed, old, id].map(|file| is_mine(&file)), [false, true, true]);
    }

    #[test]
    fn a_folder_that_is_no_project_gets_nothing() {
        let dir = tempfile::tempdir().unwrap();
        for sdk in [Sdk::Godot, Sdk::Typescript] {
            let trouble = run(&Install { sdk, dir: dir.path().to_owned(), replace: true }).err().unwrap();
            assert_eq!(trouble.exit, Exit::NotFound);
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
