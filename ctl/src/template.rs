//! `milletctl new`: projects from templates that are part of this binary.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use clap::{ArgGroup, Args, ValueEnum};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    output::Answer,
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
}

/// Name in the project, and text. `{name}`, `{lite}` and `{allocator}` are filled in except in Rust.
const HELLO: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("../templates/hello/Cargo.toml.in")),
    ("Containerfile", include_str!("../templates/hello/Containerfile.in")),
    ("README.md", include_str!("../templates/hello/README.md.in")),
    ("manifest.json", include_str!("../templates/hello/manifest.json")),
    ("src/main.rs", include_str!("../templates/hello/src/main.rs")),
    (".gitignore", "/target\n"),
    (".dockerignore", "target\n.git\n.millet\nmillet-data\n"),
];

const GAME: &[(&str, &str)] = &[
    (
        "Cargo.toml",
        concat!(
            include_str!("../templates/hello/Cargo.toml.in"),
            include_str!("../templates/game/dev.toml.in")
        ),
    ),
    ("Containerfile", include_str!("../templates/hello/Containerfile.in")),
    ("README.md", include_str!("../templates/game/README.md.in")),
    ("src/main.rs", include_str!("../templates/game/src/main.rs")),
    ("src/grains.rs", include_str!("../templates/game/src/grains.rs")),
    ("src/tests.rs", include_str!("../templates/game/src/tests.rs")),
    ("web/index.html", include_str!("../templates/game/web/index.html")),
    ("web/millet.js", include_str!("../templates/game/web/millet.js")),
    ("web/millet-views.js", include_str!("../templates/game/web/millet-views.js")),
    (".gitignore", "/target\n/.millet\n/millet-data\n"),
    (".dockerignore", "target\n.git\n.millet\nmillet-data\n"),
];

pub fn run(new: &New) -> Result<Answer, Trouble> {
    let dir = &new.dir;
    let failed = |e: io::Error| {
        Trouble::new(Exit::Failed, format!("{}: {e}", dir.display()), "name a folder that can be written")
    };
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) || dir.is_file() {
        let what = format!("{} is there, and not an empty folder", dir.display());
        return Err(Trouble::new(Exit::Failed, what, "name one that does not exist"));
    }
    let name = package(dir)?;
    let (lite, allocator) = (source(new, "server/lite")?, source(new, "server/allocator")?);
    let files = match new.template {
        Template::Hello => HELLO,
        Template::Game => GAME,
    };
    for (file, text) in files {
        let path = dir.join(file);
        let text = match *file {
            "Cargo.toml" | "Containerfile" | "README.md" => {
                text.replace("{name}", &name).replace("{lite}", &lite).replace("{allocator}", &allocator)
            }
            _ => (*text).to_owned(),
        };
        let folder = path.parent().unwrap_or(dir);
        fs::create_dir_all(folder).and_then(|()| fs::write(&path, text)).map_err(failed)?;
    }
    let shown = dir.display().to_string();
    let value = json!({ "dir": shown, "files": files.iter().map(|(file, _)| *file).collect::<Vec<_>>() });
    let text = match new.template {
        // Released output, which scripts may read.
        Template::Hello => format!("{shown}: a project; its test: cd {shown} && cargo test\n"),
        Template::Game => format!("{shown}: a game; run it: cd {shown} && milletctl dev\n"),
    };
    Ok(Answer::value(value, text, vec![shown]))
}

/// The folder's name, if cargo takes it for a package.
fn package(dir: &Path) -> Result<String, Trouble> {
    let name = dir.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_good = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
        && !matches!(name, "test" | "core" | "std" | "millet" | "tokio" | "anyhow" | "serde");
    match is_good {
        true => Ok(name.to_owned()),
        false => Err(Trouble::usage(
            format!("{name:?} is no name for a package"),
            "name a folder of letters, digits, - and _, such as my-grains",
        )),
    }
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
        for bad in ["a/9lives", "a b", "..", "core", "a/é"] {
            assert_eq!(package(Path::new(bad)).map_err(|t| t.exit), Err(Exit::Usage), "{bad}");
        }
    }
}
