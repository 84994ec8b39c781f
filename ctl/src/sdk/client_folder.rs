//! Whether a folder is a client's project, and which projects are near it. Godot and npm look for an SDK nowhere else.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

use crate::exit::{Exit, Trouble};

/// How far below the named folder projects are looked for, as in `clients/web`.
const LEVELS: usize = 2;
/// The search reads at most so many entries of each level.
const ENTRIES: usize = 2000;
/// An error names at most so many projects.
const NAMED: usize = 5;

/// Refuses a folder without the project's file, which is `marker`. `how` is the tool that makes a project.
pub fn check(dir: &Path, marker: &str, how: &str) -> Result<(), Trouble> {
    if is_project(dir, marker) {
        return Ok(());
    }
    let what = match dir.join(marker).is_file() {
        true => format!("{} is the SDK's own folder", dir.display()),
        false => format!("{} has no {marker}", dir.display()),
    };
    let near: Vec<_> = near(dir, marker).iter().take(NAMED).map(|it| it.display().to_string()).collect();
    let next = match near.is_empty() {
        true => format!("name the folder of the client's project, or make one with {how}"),
        false => format!("name the folder of the client's project, such as {}", near.join(" or ")),
    };
    Err(Trouble::new(Exit::NotFound, what, next))
}

/// The installed SDK has a package.json too.
fn is_project(dir: &Path, marker: &str) -> bool {
    let is_sdk =
        |bytes: Vec<u8>| serde_json::from_slice(&bytes).is_ok_and(|it: Value| it["name"] == "@millet/client");
    let file = dir.join(marker);
    file.is_file() && !fs::read(file).is_ok_and(is_sdk)
}

/// The nearest projects below the folder, or else the one above it, or else those beside it.
fn near(dir: &Path, marker: &str) -> Vec<PathBuf> {
    let whole = millet_world::os::canonicalize(dir).unwrap_or_default();
    let above = || Some(vec![whole.ancestors().find(|it| is_project(it, marker))?.to_owned()]);
    below(dir, marker, LEVELS)
        .or_else(above)
        .or_else(|| below(whole.parent()?, marker, 1))
        .unwrap_or_default()
}

fn below(dir: &Path, marker: &str, levels: usize) -> Option<Vec<PathBuf>> {
    let is_searched = |name: &str| !name.starts_with('.') && !matches!(name, "node_modules" | "target");
    let mut folders = vec![dir.to_owned()];
    for _ in 0..levels {
        let entries = folders.iter().flat_map(fs::read_dir).flatten().flatten().take(ENTRIES);
        folders =
            entries.filter(|it| is_searched(&it.file_name().to_string_lossy())).map(|it| it.path()).collect();
        let mut found: Vec<_> = folders.iter().filter(|it| is_project(it, marker)).cloned().collect();
        if !found.is_empty() {
            found.sort();
            return Some(found);
        }
    }
    None
}
