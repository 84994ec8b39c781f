//! What people give as arguments: addresses, names of grains, files, JSON.

use std::{borrow::Cow, fs::File, path::Path};

use millet_core::{Address, text};
use millet_proto::admin::GrainName;

use crate::exit::Trouble;

/// A file that people write, of so many bytes at most.
pub fn read(path: &Path, most: usize) -> std::io::Result<Vec<u8>> {
    text::at_most(most, File::open(path)?)
}

/// The lines of a file that lists grains, with their numbers. Blank ones are left out.
pub fn list(path: &Path) -> Result<Vec<(usize, String)>, Trouble> {
    const BYTES: usize = 256 * 1024 * 1024;
    let bad = |what| {
        Trouble::usage(what, "name a text file with one grain in each line").at(path.display().to_string())
    };
    let bytes = read(path, BYTES).map_err(|e| bad(e.to_string()))?;
    let text = text::read(&bytes).map_err(|e| bad(format!("the list {e}")))?;
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let lines = Vec::from_iter(lines.map(|(number, line)| (number, line.to_owned())));
    if lines.is_empty() { Err(bad("the list is empty".into())) } else { Ok(lines) }
}

/// The addresses of a list, as they are dialled.
pub fn each(addresses: &str) -> impl Iterator<Item = &str> {
    addresses
        .split(',')
        .map(|one| millet_core::address::without_scheme(one.trim()))
        .filter(|one| !one.is_empty())
}

/// Checks a list of addresses, for flags, variables and contexts.
pub fn addresses(text: &str) -> Result<String, String> {
    let mut all = each(text).peekable();
    if all.peek().is_none() {
        return Err("there is no address; write HOST:PORT".into());
    }
    all.try_for_each(|one| Address::parse(one).map(drop)).map_err(|e| e.to_string())?;
    Ok(text.to_owned())
}

/// One address, as an argument.
pub fn address(text: &str) -> Result<String, String> {
    Address::parse(text).map(|_| text.to_owned()).map_err(|e| e.to_string())
}

/// `TYPE/KEY`. A key may contain slashes.
pub fn name(text: &str) -> Result<GrainName, String> {
    match text.split_once('/') {
        Some((ty, key)) if !ty.is_empty() && !key.is_empty() => {
            Ok(GrainName { r#type: ty.into(), key: key.into() })
        }
        _ => Err("write TYPE/KEY, as in realm.Player/42".into()),
    }
}

/// A grain's name as `TYPE/KEY`.
pub fn shown(name: Option<&GrainName>) -> String {
    name.map(|n| format!("{}/{}", n.r#type, n.key)).unwrap_or_default()
}

/// JSON from the argument itself, from `@FILE`, or from standard input (`-`); the last two are limited to `most` bytes.
pub fn json(args: &str, most: usize) -> Result<Cow<'_, str>, Trouble> {
    let (read, from) = match args.strip_prefix('@') {
        Some(path) => (read(Path::new(path), most), path),
        None if args == "-" => (text::at_most(most, std::io::stdin().lock()), "standard input"),
        None => return Ok(args.into()),
    };
    let bad = |what: String| Trouble::usage(what, "write JSON, @FILE, or - for standard input");
    let bytes = read.map_err(|e| bad(format!("{from}: {e}")))?;
    let text = text::read(&bytes).map_err(|e| bad(format!("{from} {e}")))?;
    Ok(text.into_owned().into())
}
