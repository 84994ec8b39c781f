//! `milletctl new`: projects from templates that are part of this binary.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::{ArgGroup, Args, ValueEnum};
use millet_stub_gen::{gdscript, typescript};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    output::Answer,
    sdk::{
        self,
        install::{Sdk, write},
    },
};

/// What to begin with, and where.
#[derive(Args)]
#[command(group = ArgGroup::new("millet").required(true))]
pub struct New {
    #[arg(value_enum)]
    template: Template,
    /// The project's folder; it may not exist, or is empty. Its name is the package's.
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Millet's own folder, from which the project takes the crate `millet` (its `server`).
    #[arg(long, value_name = "PATH", group = "millet")]
    millet_path: Option<PathBuf>,
    /// Or the repository that cargo fetches it from.
    #[arg(long, value_name = "URL", group = "millet")]
    millet_git: Option<String>,
}

/// The templates.
#[derive(Clone, Copy, ValueEnum)]
pub enum Template {
    /// Two grains, one of which calls the other, with a test and a container file.
    Hello,
    /// A login, a player, a match with a view, a web page and a crash test. Run it with `milletctl dev`.
    Game,
    /// The same game with a client in React and TypeScript, and its tests.
    React,
    /// The same game with a client in Godot, and its test.
    Godot,
}

/// An entry of a template, from the file of that name in a template's folder.
macro_rules! from {
    ($template:literal, $name:literal) => {
        ($name, include_str!(concat!("../templates/", $template, "/", $name)))
    };
}

/// Name in the project, and text. `{name}`, `{default}`, `{lite}` and `{allocator}` are filled in except in Rust.
const HELLO: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("../templates/hello/Cargo.toml.in")),
    ("Containerfile", include_str!("../templates/hello/Containerfile.in")),
    ("README.md", include_str!("../templates/hello/README.md.in")),
    ("manifest.json", include_str!("../templates/hello/manifest.json")),
    ("src/main.rs", include_str!("../templates/hello/src/main.rs")),
    (".gitignore", "/target\n"),
    (".dockerignore", "target\n.git\n.millet\nmillet-data\n"),
];

const HELLO_FEATURES: &str = r#"default = ["cluster", "tokio/test-util"]"#;
const GAME_FEATURES: &str = r#"# With `tls`, which millet-kit needs, so that adding the kit compiles nothing again.
default = ["tls", "tokio/test-util"]"#;

/// The Cargo.toml of a game, with the settings of `milletctl dev` from this template.
macro_rules! manifest {
    ($template:literal) => {
        (
            "Cargo.toml",
            concat!(
                include_str!("../templates/hello/Cargo.toml.in"),
                include_str!(concat!("../templates/", $template, "/dev.toml.in"))
            ),
        )
    };
}

/// What all games have.
const SERVER: &[(&str, &str)] = &[
    ("Containerfile", include_str!("../templates/hello/Containerfile.in")),
    from!("game", "src/main.rs"),
    from!("game", "src/grains.rs"),
    from!("game", "src/tests.rs"),
    (".gitignore", "/target\n/.millet\n/millet-data\n"),
    (".dockerignore", "target\n.git\n.millet\nmillet-data\n**/node_modules\n"),
];

const PAGE: &[(&str, &str)] = &[
    manifest!("game"),
    ("README.md", include_str!("../templates/game/README.md.in")),
    from!("game", "web/index.html"),
    from!("game", "web/style.css"),
    from!("game", "web/millet.js"),
    from!("game", "web/millet-views.js"),
];

const REACT: &[(&str, &str)] = &[
    manifest!("react"),
    ("README.md", include_str!("../templates/react/README.md.in")),
    from!("react", "web/index.html"),
    from!("react", "web/package.json"),
    from!("react", "web/tsconfig.json"),
    from!("react", "web/vite.config.ts"),
    from!("react", "web/src/main.tsx"),
    from!("react", "web/src/App.tsx"),
    from!("react", "web/src/App.test.tsx"),
    from!("react", "web/src/useSession.ts"),
    ("web/src/style.css", include_str!("../templates/game/web/style.css")),
    ("web/.gitignore", "/dist\n/node_modules\n"),
];

const GODOT: &[(&str, &str)] = &[
    manifest!("godot"),
    ("README.md", include_str!("../templates/godot/README.md.in")),
    from!("godot", "godot/project.godot"),
    from!("godot", "godot/net.gd"),
    from!("godot", "godot/main.gd"),
    from!("godot", "godot/main.tscn"),
    from!("godot", "godot/test.gd"),
    from!("godot", "godot/test.tscn"),
    ("godot/.gitignore", "/.godot\n"),
];

pub fn run(new: &New) -> Result<Answer, Trouble> {
    let dir = &new.dir;
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) || dir.is_file() {
        let what = format!("{} is there, and not an empty folder", dir.display());
        return Err(Trouble::new(Exit::Failed, what, "name one that does not exist"));
    }
    let name = package(dir)?;
    let (lite, allocator) = (source(new, "server/lite")?, source(new, "server/allocator")?);
    let files = match new.template {
        Template::Hello => HELLO.to_vec(),
        Template::Game => [PAGE, SERVER].concat(),
        Template::React => [REACT, SERVER].concat(),
        Template::Godot => [GODOT, SERVER].concat(),
    };
    let default = if matches!(new.template, Template::Hello) { HELLO_FEATURES } else { GAME_FEATURES };
    let mut written = Vec::new();
    for (file, text) in files {
        let text = match file {
            "Cargo.toml" | "Containerfile" | "README.md" => {
                let text = text.replace("{default}", default);
                text.replace("{name}", &name).replace("{lite}", &lite).replace("{allocator}", &allocator)
            }
            _ => text.to_owned(),
        };
        write(&dir.join(file), text.as_bytes())?;
        written.push(file.to_owned());
    }
    for (file, bytes) in sdk_and_types(new.template, dir)? {
        write(&dir.join(&file), &bytes)?;
        written.push(file);
    }
    let shown = dir.display().to_string();
    let value = json!({ "dir": shown, "files": written });
    let text = match new.template {
        // Released output, which scripts may read.
        Template::Hello => format!("{shown}: a project; its test: cd {shown} && cargo test\n"),
        Template::Game => format!("{shown}: a game; run it: cd {shown} && milletctl dev\n"),
        Template::React => format!(
            "{shown}: a game; run it: cd {shown} && milletctl dev\n\
             and its client: cd {shown}/web && npm install && npm run dev\n"
        ),
        Template::Godot => format!(
            "{shown}: a game; run it: cd {shown} && milletctl dev\n\
             and its client: godot --editor --path {shown}/godot\n"
        ),
    };
    Ok(Answer::value(value, text, vec![shown]))
}

/// The client's SDK, and the types of the grains in `dir`. With them, the client compiles before the server has.
fn sdk_and_types(template: Template, dir: &Path) -> Result<Vec<(String, Vec<u8>)>, Trouble> {
    let (sources, includes) = ([dir.join("src")], [""; 0]);
    let (sdk, client, file, module) = match template {
        Template::Hello | Template::Game => return Ok(Vec::new()),
        Template::React => (Sdk::Typescript, "web", "src/api.ts", typescript::generate(&sources, &includes)),
        Template::Godot => {
            (Sdk::Godot, "godot", "api.gd", gdscript::generate(&sources, &includes, sdk::CLASS_NAME))
        }
    };
    let module =
        module.map_err(|e| Trouble::new(Exit::Failed, e.to_string(), "name a folder that can be read"))?;
    let files =
        sdk.files().into_iter().map(|(name, bytes)| (format!("{client}/{}/{name}", sdk.folder()), bytes));
    Ok(files.chain([(format!("{client}/{file}"), module.code.into_bytes())]).collect())
}

/// The folder's name, if cargo takes it for a package.
fn package(dir: &Path) -> Result<String, Trouble> {
    // The folder `.` has its name only in the whole path.
    let whole = std::path::absolute(dir).unwrap_or_default();
    let name = whole.file_name().unwrap_or_default().to_string_lossy();
    let why = match &*name {
        "test" | "core" | "std" => "a library of Rust has it",
        "millet" | "tokio" | "anyhow" | "serde" => "a dependency of the project has it",
        "build" | "deps" | "examples" | "incremental" => {
            "cargo keeps a folder of that name beside the program"
        }
        _ if !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_')) => {
            "it may have only ASCII letters, digits, - and _"
        }
        _ if !name.starts_with(|c: char| c.is_ascii_alphabetic()) => "it must begin with a letter",
        _ => return Ok(name.into_owned()),
    };
    Err(Trouble::usage(
        format!("{name:?} is no name for a package: {why}"),
        "name another folder, such as my-game",
    ))
}

/// Where the package in this folder of Millet's comes from, as TOML.
fn source(new: &New, folder: &str) -> Result<String, Trouble> {
    // A TOML string of these is the same as a JSON one.
    let quote = |text: &str| serde_json::Value::from(text).to_string();
    if let Some(git) = new.millet_git.as_deref().map(quote) {
        return Ok(format!("git = {git}"));
    }
    let root = new.millet_path.clone().unwrap_or_default();
    let root = millet_world::os::canonicalize(&root)
        .ok()
        .filter(|root| root.join("server/Cargo.toml").is_file())
        .ok_or_else(|| {
            let what = format!("{} holds no millet: no server/Cargo.toml", root.display());
            Trouble::new(Exit::NotFound, what, "name the folder of Millet's repository")
        })?;
    Ok(format!("path = {}", quote(&root.join(folder).display().to_string())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_names_its_package() {
        assert_eq!(package(Path::new("a/my-grains")).expect("good"), "my-grains");
        assert_eq!(package(Path::new(".")).expect("the tests' own folder"), "ctl");
        for (bad, why) in [
            ("a/2048", "begin with a letter"),
            ("..", "begin with a letter"),
            ("a b", "only ASCII letters"),
            ("a/é", "only ASCII letters"),
            ("test", "a library of Rust"),
            ("millet", "a dependency"),
            ("build", "cargo keeps a folder"),
        ] {
            let trouble = package(Path::new(bad)).expect_err(bad);
            assert!(trouble.exit == Exit::Usage && trouble.what.contains(why), "{trouble:?}");
        }
    }
}
