//! `cargo xtask weight`: counts the functions that one more grain type, method and struct add to a user's unoptimized
//! crate, and refuses growth. Generic code is compiled again in every crate for every type, so these counts decide how long
//! an edit takes to build. `probe` writes the programs, and `functions` compiles and counts them.

mod functions;
mod probe;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    process::Stdio,
};

use anyhow::{Context, Result, bail};
use millet_process::Process;
use serde_json::Value;

use crate::{
    cargo::{self, list, text},
    parallel,
};
use functions::Functions;
use probe::Probe;

/// How it is called.
pub const USAGE: &str = "       cargo xtask weight [--names] [--save | --release]
  --names    prints the functions that are added, by name
  --save     lowers the limits in xtask/src/weight/limits.json to today's counts
  --release  counts with optimized libraries, which it builds; the limits do not apply to those";

const LIMITS: &str = "xtask/src/weight/limits.json";
/// It has a struct already, so that no count includes what only the first struct needs.
const BASE: Probe = Probe { grain_types: 0, methods: 0, structs: 1 };
/// What is counted, and the program that has one more of it.
const MORE: [(&str, Probe); 3] = [
    ("grain type", Probe { grain_types: 1, ..BASE }),
    ("method", Probe { methods: 1, ..BASE }),
    ("struct", Probe { structs: 2, ..BASE }),
];
/// How many names a failure shows.
const SHOWN_COUNT: usize = 15;

/// Prints the three counts; true if none is above its limit.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let [has_names, is_saving, is_release] =
        ["--names", "--save", "--release"].map(|flag| options.contains(&flag));
    let known = [has_names, is_saving || is_release].into_iter().filter(|is_given| *is_given).count();
    if known != options.len() {
        bail!("usage:\n{USAGE}");
    }
    let saved = fs::read_to_string(root.join(LIMITS)).with_context(|| format!("cannot read {LIMITS}"))?;
    let mut limits: BTreeMap<String, i64> = serde_json::from_str(&saved).context(LIMITS)?;
    let mut passed = true;
    for ((what, _), added) in MORE.iter().zip(measure(root, is_release)?) {
        let limit = limits.get_mut(*what).with_context(|| format!("{LIMITS} has no limit for {what:?}"))?;
        let (count, lines) = (added.count(), added.lines());
        let beside =
            if is_release { "optimized libraries".to_owned() } else { format!("the limit is {limit}") };
        println!("weight: one more {what} adds {count} functions ({beside})");
        if has_names {
            println!("{}", lines.join("\n"));
        }
        if count > *limit && !is_release {
            eprintln!("{}", growth(what, count - *limit, &lines));
            passed = false;
        }
        *limit = count.min(*limit);
    }
    if is_saving {
        fs::write(root.join(LIMITS), serde_json::to_string_pretty(&limits)? + "\n")?;
    }
    Ok(passed)
}

fn growth(what: &str, excess: i64, lines: &[String]) -> String {
    format!(
        "error: each {what} adds {excess} functions more than {LIMITS} allows. These have the most copies:\n{}\n\
         Compare `cargo xtask weight --names` before and after your change. Move the new code into a function that is not \
         generic, or behind `dyn`. If it must be generic, raise the limit by hand and say why in the commit.",
        lines[..lines.len().min(SHOWN_COUNT)].join("\n")
    )
}

/// What each program of `MORE` has more than `BASE`.
fn measure(root: &Path, is_release: bool) -> Result<Vec<Functions>> {
    let arguments = libraries(root, is_release)?;
    let dir = cargo::target(root).join("weight");
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let probes = [&[("base", BASE)], &MORE[..]].concat();
    let compiled = parallel::map(&probes, parallel::cores(), |_, (name, probe)| {
        Functions::of(&dir.join(name.replace(' ', "-") + ".rs"), &probe.source(), &arguments)
    });
    let mut compiled = compiled.into_iter().collect::<Result<Vec<_>>>()?;
    let base = compiled.remove(0);
    Ok(compiled.into_iter().map(|more| more.without(&base)).collect())
}

/// Builds `millet` as the tests do, which costs nothing after them, and returns the arguments with which rustc finds it.
fn libraries(root: &Path, is_release: bool) -> Result<Vec<String>> {
    let mut build = cargo::command(root);
    build.args([
        "build",
        "--quiet",
        "--package=millet",
        "--package=millet-features",
        "--lib",
        "--example=no-code",
    ]);
    build.arg("--message-format=json-render-diagnostics").args(is_release.then_some("--release"));
    let built =
        Process::start(build.stdout(Stdio::piped()))?.finish().ok().context("millet does not build")?;
    let mut arguments = Vec::from_iter(folders(&built).iter().map(|dir| format!("-Ldependency={dir}")));
    for name in Probe::CRATES {
        let file = library(&built, name).with_context(|| format!("cargo names no library {name}"))?;
        arguments.push(format!("--extern={name}={file}"));
    }
    Ok(arguments)
}

/// The folders of all that was built, from the JSON messages. Each build has its own.
fn folders(messages: &str) -> BTreeSet<String> {
    let mut folders = BTreeSet::new();
    for message in messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let files = list(&message["filenames"]).iter().filter_map(Value::as_str);
        folders.extend(files.filter_map(|file| Some(Path::new(file).parent()?.display().to_string())));
    }
    folders
}

/// The file of a library, from the JSON messages of its build. In an optimized build, macros have an unoptimized copy.
fn library(messages: &str, name: &str) -> Option<String> {
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let builds =
        messages.filter(|message| message["target"]["name"] == name && message["filenames"].is_array());
    let build = builds.max_by_key(|build| text(&build["profile"], "opt_level") != "0")?;
    let mut files = list(&build["filenames"]).iter().filter_map(Value::as_str);
    files.find(|file| file.ends_with(".rlib")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_optimized_build_of_a_library_is_preferred() {
        let message = |level: &str, file: &str| {
            let files = [format!("{file}.rmeta"), format!("{file}.rlib")];
            serde_json::json!({"target": {"name": "serde"}, "profile": {"opt_level": level}, "filenames": files})
        };
        let messages = format!("{}\n{}\n", message("3", "a"), message("0", "b"));
        assert_eq!([library(&messages, "serde"), library(&messages, "tokio")], [Some("a.rlib".into()), None]);
    }

    #[test]
    fn an_unknown_option_is_refused_and_so_is_saving_optimized_counts() {
        for options in [&["--name"][..], &["--save", "--release"]] {
            assert!(run(&crate::root(), options).unwrap_err().to_string().starts_with("usage"));
        }
    }
}
