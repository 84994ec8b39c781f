//! Lists the files that `milletctl` holds of other parts of Millet: the SDKs, and what the test player shares with the
//! console. So a new file of an SDK needs no change here.
//!
//! `sdk` and `player/console` are links, which `cargo package` replaces with their files.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

/// The parts of the console that the test player imports.
const CONSOLE: [&str; 5] = ["console.css", "dom.js", "format.js", "icon.svg", "widgets.js"];

fn main() -> io::Result<()> {
    let typescript = |name: &str| follow(&format!("sdk/typescript/{name}"));
    let sources = [
        (typescript("src"), "src/"),
        (typescript("tsconfig.json"), "tsconfig.json"),
        (typescript("package.json"), "package.json"),
        (follow("LICENSE"), "LICENSE"),
    ];
    write("typescript.rs", &sources)?;
    write("godot.rs", &[(follow("sdk/godot"), "")])?;
    write("console.rs", &CONSOLE.map(|name| (follow("player/console").join(name), name)))
}

/// Writes an expression with the name and the bytes of each file.
fn write(file: &str, sources: &[(PathBuf, &str)]) -> io::Result<()> {
    let mut code = "&[\n".to_owned();
    for (path, name) in sources {
        println!("cargo::rerun-if-changed={}", path.display());
        list(path, name, &mut code)?;
    }
    fs::write(folder("OUT_DIR").join(file), code + "]\n")
}

fn folder(variable: &str) -> PathBuf {
    env::var_os(variable).expect("cargo sets it").into()
}

/// Where git cannot make links, as on Windows, it writes a file with the link's target.
fn follow(link: &str) -> PathBuf {
    let link = folder("CARGO_MANIFEST_DIR").join(link);
    let target = fs::read_to_string(&link).ok().filter(|text| text.starts_with("../"));
    target.map_or_else(|| link.clone(), |target| link.with_file_name(target))
}

/// Adds an entry for a file, or for each file below a folder, whose `name` is empty or ends with a slash.
fn list(path: &Path, name: &str, code: &mut String) -> io::Result<()> {
    if path.is_file() {
        *code += &format!("    ({name:?}, include_bytes!({path:?})),\n");
        return Ok(());
    }
    let entries = fs::read_dir(path).map_err(|e| io::Error::other(format!("{}: {e}", path.display())))?;
    let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let (path, own) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        // Editors leave such files behind.
        if !own.starts_with('.') && !own.ends_with('~') {
            list(&path, &format!("{name}{own}{}", if path.is_dir() { "/" } else { "" }), code)?;
        }
    }
    Ok(())
}
