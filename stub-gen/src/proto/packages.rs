//! Where the code of packages is put, and how `millet::include_grains!` finds it: a file for each package, under its
//! Rust name and under its own, and one that has all of them as modules in one another.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Write as _,
    path::{Path, PathBuf},
    sync::Mutex,
};

use super::{Error, names::module_path, sources::Contract};

/// What `include_grains!()` includes. No package has this name: it has a dash.
const ALL: &str = "all-packages.rs";

/// What was written into each folder by this process. A build script may call `compile` several times: the later
/// call adds to the file of all packages, and takes nothing away that an earlier one was asked for.
static WRITTEN: Mutex<BTreeMap<PathBuf, Written>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Default)]
struct Written {
    /// The Rust module path of each package.
    packages: BTreeSet<Vec<String>>,
    /// Messages, enums and services of files that a call named, with the file that has them.
    asked: BTreeMap<String, PathBuf>,
}

fn written<T>(out: &Path, with: impl FnOnce(&mut Written) -> T) -> T {
    let mut all = WRITTEN.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    with(all.entry(out.to_owned()).or_default())
}

/// What earlier calls were asked for, by full name.
pub(super) fn asked_before(out: &Path) -> BTreeSet<String> {
    written(out, |w| w.asked.keys().cloned().collect())
}

/// The name of the descriptor set beside a package's code.
pub(super) fn descriptors_file(package: &str) -> String {
    format!("{}.descriptors.bin", if package.is_empty() { "_" } else { package })
}

/// Writes the code of a call, by Rust module.
///
/// # Errors
/// A file cannot be written, or would replace one that an earlier call was asked for.
pub(super) fn write(
    out: &Path,
    contract: &Contract,
    code: &BTreeMap<Vec<String>, String>,
) -> Result<(), Error> {
    let mut now = written(out, |w| w.clone());
    let items = items(contract);
    keep(&now, contract, &items, code)?;
    for (module, code) in code {
        put(&out.join(file(module)), code.as_bytes())?;
    }
    for package in contract.pool.files().map(|f| f.package_name().to_owned()).collect::<BTreeSet<_>>() {
        let module = module_path(&package);
        if code.contains_key(&module) {
            put(&out.join(descriptors_file(&package)), &contract.encoded)?;
            alias(out, &package, &file(&module))?;
        }
    }
    now.packages.extend(code.keys().cloned());
    now.packages.retain(|module| out.join(file(module)).exists());
    put(&out.join(ALL), all(&now.packages).as_bytes())?;
    let named = items.into_iter().filter(|(_, file)| contract.named.contains(file));
    now.asked.extend(named.filter_map(|(item, file)| Some((item, contract.opened.path(&file)?.to_owned()))));
    written(out, |w| *w = now);
    Ok(())
}

/// Messages, enums and services, with the file that has them.
fn items(contract: &Contract) -> HashMap<String, String> {
    let files = contract.pool.files().flat_map(|f| {
        let file = f.file_descriptor_proto();
        let names = file.message_type.iter().map(|m| m.name()).chain(file.enum_type.iter().map(|e| e.name()));
        let dot = if f.package_name().is_empty() { "" } else { "." };
        let full = |name: &str| (format!("{}{dot}{name}", f.package_name()), f.name().to_owned());
        names.chain(file.service.iter().map(|s| s.name())).map(full).collect::<Vec<_>>()
    });
    files.collect()
}

/// Refuses to replace what an earlier call was asked for by something that does not have it.
fn keep(
    before: &Written,
    contract: &Contract,
    items: &HashMap<String, String>,
    code: &BTreeMap<Vec<String>, String>,
) -> Result<(), Error> {
    let is_lost = |(item, file): &(&String, &PathBuf)| {
        let package = item.rsplit_once('.').map_or("", |(package, _)| package);
        !items.contains_key(*item)
            && code.contains_key(&module_path(package))
            && !contract.opened.paths().any(|path| path == file.as_path())
    };
    let Some((item, file)) = before.asked.iter().find(is_lost) else { return Ok(()) };
    let files: Vec<String> = contract.named.iter().map(|name| contract.opened.shown(name)).collect();
    Err(Error::new(format_args!(
        "{}: an earlier `compile` of this build script made {item} of it, and this one, of {}, would replace the code \
         of the same package without it; name all files of a package in one call",
        file.display(),
        files.join(", ")
    )))
}

/// The file that holds a module's code, such as `game.lobby.rs`.
fn file(module: &[String]) -> String {
    format!("{}.rs", if module.is_empty() { "_".to_owned() } else { module.join(".") })
}

/// Lets `include_grains!` find a package by the name that the contract has for it, where that is not its Rust name.
fn alias(out: &Path, package: &str, file: &str) -> Result<(), Error> {
    let (own, code) = (out.join(format!("{package}.rs")), out.join(file));
    // They may be one file, where the file system does not tell capitals from small letters.
    if own == code || own.canonicalize().is_ok_and(|own| code.canonicalize().is_ok_and(|code| own == code)) {
        return Ok(());
    }
    put(&own, format!("include!({file:?});\n").as_bytes())
}

/// Every package as a module in the one that its name says.
fn all(packages: &BTreeSet<Vec<String>>) -> String {
    let mut code = String::from("// This file is @generated by Millet.\n");
    let mut open: Vec<&String> = Vec::new();
    for module in packages {
        while !module.iter().take(open.len()).eq(open.iter().copied()) {
            open.pop();
            code.push_str("}\n");
        }
        for part in &module[open.len()..] {
            open.push(part);
            let path = open.iter().map(|p| p.as_str()).collect::<Vec<_>>().join(".");
            let _ = writeln!(code, "/// The package `{path}`.\npub mod {part} {{");
        }
        let _ = writeln!(code, "include!({:?});", file(module));
    }
    code + &"}\n".repeat(open.len())
}

/// Writes a file unless it is there already, so that nothing is compiled again for it.
fn put(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    if std::fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    std::fs::write(path, bytes).map_err(|e| Error::new(format_args!("cannot write {}: {e}", path.display())))
}
