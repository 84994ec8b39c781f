//! Only `world` calls the operating system in ways that differ between Linux, macOS and Windows (docs/systems.md).
//! Tests and the project's own tools run on Linux, and are free.

use super::{
    Finding, Tree,
    seams::names,
    source::{Source, test_files, within},
};

const FREE: [&str; 5] = ["world", "testkit", "proof", "compat/released", "xtask"];
/// It lies in `world`, but only parses.
const SETTINGS: &str = "world/src/config";
/// It declares mimalloc's functions, which every system has.
const ALLOCATOR: &str = "server/allocator";

/// Crates, modules, types and methods that some system lacks.
const NAMES: &[&str] = &[
    "rustix",
    "libc",
    "nix",
    "socket2",
    "winapi",
    "windows_sys",
    "os::unix",
    "os::linux",
    "os::macos",
    "os::darwin",
    "os::windows",
    "os::fd",
    "signal::unix",
    "signal::windows",
    "net::unix",
    "net::windows",
    "SignalKind",
    "UnixStream",
    "UnixListener",
    "UnixDatagram",
    "process_group",
    "pre_exec",
    "creation_flags",
];
/// How such modules appear in a nested import.
const NESTED: [&str; 4] = ["unix::", "linux::", "windows::", "fd::"];
/// How the names of the kernel's files begin.
const KERNEL_FILES: [&str; 4] = ["\"/proc/", "\"/sys/fs/", "\"/sys/devices/", "\"/dev/"];

/// Checks every Rust file outside its tests.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let tests = test_files(tree);
    let is_free = |path: &str| FREE.iter().any(|free| within(path, free)) && !within(path, SETTINGS);
    let is_checked = |path: &str| path.ends_with(".rs") && !is_free(path);
    let mut found = Vec::new();
    for (path, text) in tree.iter().filter(|(path, _)| is_checked(path)) {
        let source = Source::read(path, text, tests.contains(path));
        for (line, code) in source.product_lines() {
            if let Some(what) = system_call(path, code, source.raw[line - 1]) {
                found.push(
                    source.finding(
                        line,
                        format!("{what}: a system call outside world; add it to world/src/sys"),
                    ),
                );
            }
        }
    }
    found
}

fn system_call(path: &str, code: &str, raw: &str) -> Option<&'static str> {
    let is_nested = |module: &&str| code.split([' ', '{']).any(|word| word.starts_with(*module));
    let before_comment = raw.split("//").next().unwrap_or(raw);
    let is_foreign = code.contains("unsafe extern") && !within(path, ALLOCATOR);
    let named = NAMES.iter().copied().find(|name| names(code, name));
    named
        .or_else(|| NESTED.into_iter().find(is_nested))
        .or_else(|| KERNEL_FILES.into_iter().find(|file| before_comment.contains(*file)))
        .or(is_foreign.then_some("unsafe extern"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(path: &str, text: &str) -> usize {
        check(&Tree::from([(path.to_owned(), text.to_owned())])).len()
    }

    #[test]
    fn a_system_call_is_refused_outside_world_and_tests() {
        for call in [
            "use rustix::process::Signal;",
            "use std::{io, os::unix::fs::FileExt};",
            "use std::os::{raw, windows::fs::FileExt};",
            "fn f() { node.process_group(0); }",
            "fn f() { read(\"/proc/self/stat\"); }",
            "unsafe extern \"C\" { fn fork(); }",
        ] {
            for path in ["ctl/src/top.rs", "samples/chat/src/main.rs", "runtime/src/lib.rs"] {
                assert_eq!(count(path, call), 1, "{path}: {call}");
            }
            assert_eq!(count("world/src/os.rs", call), 0, "{call}");
            assert_eq!(count("ctl/tests/top.rs", call), 0, "{call}");
            assert_eq!(count("ctl/src/top.rs", &format!("// {call}")), 0, "{call}");
        }
    }

    #[test]
    fn similar_words_are_no_system_calls() {
        assert_eq!(count("ctl/src/top.rs", "let unix_ms = times.windows(2);"), 0);
    }
}
