//! The table `[package.metadata.millet.dev]` of a project's Cargo.toml, and the typed clients that it asks for.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use millet_stub_gen::{csharp, gdscript, typescript};
use serde::Deserialize;

use super::{at, say};
use crate::sdk::generated;

/// A project's settings. Paths are relative to its folder.
#[derive(Deserialize, Default, Debug)]
#[serde(default, deny_unknown_fields)]
pub struct Project {
    /// Variables for the program.
    pub env: BTreeMap<String, String>,
    /// The folder to serve at the base port.
    pub page: Option<PathBuf>,
    sources: Option<Vec<PathBuf>>,
    includes: Vec<PathBuf>,
    typescript: Option<PathBuf>,
    csharp: Option<PathBuf>,
    namespace: Option<String>,
    gdscript: Option<PathBuf>,
    class_name: Option<String>,
}

impl Project {
    pub fn read(root: &Path) -> Result<Self, String> {
        let file = root.join("Cargo.toml");
        Self::parse(&fs::read_to_string(&file).map_err(|e| at(&file, e))?).map_err(|e| at(&file, e))
    }

    /// The files and folders with the grains' interfaces.
    pub fn sources(&self, root: &Path) -> Vec<PathBuf> {
        match &self.sources {
            Some(named) => named.iter().map(|path| root.join(path)).collect(),
            None => {
                ["src", "proto"].iter().map(|name| root.join(name)).filter(|path| path.exists()).collect()
            }
        }
    }

    /// A failure is logged, and does not stop the nodes.
    pub fn write_clients(&self, root: &Path) {
        let sources = self.sources(root);
        let includes: Vec<_> = self.includes.iter().map(|path| root.join(path)).collect();
        let namespace = self.namespace.as_deref().unwrap_or(crate::sdk::NAMESPACE);
        let class_name = self.class_name.as_deref().unwrap_or(crate::sdk::CLASS_NAME);
        let clients = [
            self.typescript.as_ref().map(|file| (file, typescript::generate(&sources, &includes))),
            self.csharp.as_ref().map(|file| (file, csharp::generate(&sources, &includes, namespace))),
            self.gdscript.as_ref().map(|file| (file, gdscript::generate(&sources, &includes, class_name))),
        ];
        for (file, module) in clients.into_iter().flatten() {
            if let Err(why) = module.map_err(|e| e.to_string()).and_then(|it| write(&root.join(file), &it)) {
                say(format!("{} was not written: {why}", file.display()));
            }
        }
    }

    fn parse(text: &str) -> Result<Self, toml::de::Error> {
        let cargo: toml::Table = toml::from_str(text)?;
        let table =
            cargo.get("package").and_then(|package| package.get("metadata")?.get("millet")?.get("dev"));
        table.map_or_else(|| Ok(Self::default()), |table| table.clone().try_into())
    }
}

/// Leaves an unchanged file alone, so that no bundler or game editor reloads.
fn write(file: &Path, module: &typescript::Module) -> Result<(), String> {
    if fs::read_to_string(file).is_ok_and(|old| old == module.code) {
        return Ok(());
    }
    generated::check_replaceable(file)
        .map_err(|e| format!("{e}; name another file in Cargo.toml, or move this one away"))?;
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(file, &module.code)).map_err(|e| e.to_string())?;
    module.warnings.iter().for_each(say);
    say(format!("wrote {}", file.display()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_optional_and_an_unknown_key_is_named() {
        assert_eq!(Project::parse("[package]\nname = 'game'").unwrap().typescript, None);
        let with = |line: &str| Project::parse(&format!("[package.metadata.millet.dev]\n{line}"));
        assert_eq!(with("env.MILLET_LOG = 'warn'").unwrap().env["MILLET_LOG"], "warn");
        assert!(with("typscript = 'api.ts'").unwrap_err().to_string().contains("typscript"));
    }

    #[test]
    fn a_typed_client_replaces_its_own_file_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let (root, files) = (dir.path(), ["api.ts", "Api.cs", "api.gd"]);
        let settings =
            "sources = ['grains.rs']\ntypescript = 'api.ts'\ncsharp = 'Api.cs'\ngdscript = 'api.gd'";
        let project = Project::parse(&format!("[package.metadata.millet.dev]\n{settings}")).unwrap();
        let write_with = |method: &str| {
            let grain = format!("impl Hero {{ #[client] async fn {method}(&self) {{}} }}");
            fs::write(root.join("grains.rs"), format!("#[millet::grain(name = \"t.Hero\")] {grain}"))
                .unwrap();
            project.write_clients(root);
            files.map(|file| fs::read_to_string(root.join(file)).unwrap())
        };
        for method in ["jump", "swim"] {
            assert!(write_with(method).iter().all(|text| text.contains(method)), "{method}");
        }
        files.iter().for_each(|file| fs::write(root.join(file), "mine").unwrap());
        assert_eq!(write_with("fly"), ["mine"; 3]);
    }
}
