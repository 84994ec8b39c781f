//! Lists the files of the SDKs that `milletctl sdk install` writes, so that a new file of an SDK needs no change here.
//!
//! The folder `sdk` holds only links to the SDKs' sources. `cargo package` replaces each link with its files.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

fn main() -> io::Result<()> {
    let variable = |name| env::var_os(name).map(PathBuf::from).expect("cargo sets it");
    let sdk = variable("CARGO_MANIFEST_DIR").join("sdk");
    let mut code = String::new();
    for (constant, links) in [
        ("GODOT", &[("godot", "")][..]),
        ("TYPESCRIPT", &[("typescript/src", "src/"), ("typescript/tsconfig.json", "tsconfig.json")]),
        ("PACKAGE", &[("typescript/package.json", "package.json")]),
        ("LICENSE", &[("../LICENSE", "LICENSE")]),
    ] {
        code += &format!("const {constant}: Files = &[\n");
        for (link, name) in links {
            let path = follow(&sdk.join(link));
            println!("cargo::rerun-if-changed={}", path.display());
            list(&path, name, &mut code)?;
        }
        code += "];\n";
    }
    fs::write(variable("OUT_DIR").join("sdks.rs"), code)
}

/// Where git cannot make links, as on Windows, it writes a file with the link's target.
fn follow(link: &Path) -> PathBuf {
    let target = fs::read_to_string(link).ok().filter(|text| text.starts_with("../"));
    target.map_or_else(|| link.to_owned(), |target| link.with_file_name(target))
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
