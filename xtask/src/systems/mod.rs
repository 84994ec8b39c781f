//! `cargo xtask systems`: what Linux can show of Windows and macOS (docs/systems.md). Compilers, Wine's files and the
//! builds are in `target/systems`.

use std::{
    env,
    ffi::{OsStr, OsString},
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use millet_process::{Process, piped, said, succeeds};
use serde_json::Value;

use crate::cargo;

/// How it is called.
pub const USAGE: &str = "       cargo xtask systems [install] [macos] [windows] [project] [demo]";

type Step = fn(&Tools) -> Result<()>;
const STEPS: [(&str, Step); 4] =
    [("macos", macos), ("windows", windows), ("project", project), ("demo", demo)];

/// conda-forge's Rust, which has the standard library of these systems, is older than the one that Millet requires.
const OLDER: &str = "--ignore-rust-version";
const MACOS: [&str; 2] = ["--target=aarch64-apple-darwin", OLDER];
const WINDOWS: [&str; 3] = ["--target=x86_64-pc-windows-gnu", "-Zbuild-std=std,panic_unwind", OLDER];
/// The programs that developers run.
const PROGRAMS: [&str; 6] = [
    "--package=millet-ctl",
    "--package=realm",
    "--package=arena",
    "--package=chat",
    "--package=millet",
    "--features=bin",
];
/// Those of `milletctl new`.
const TEMPLATES: [&str; 2] = ["hello", "game"];
/// Where Debian installs it.
const WINE: &str = "/usr/lib/wine/wine64";
/// A program that runs longer under Wine hangs.
const LIMIT: Duration = Duration::from_secs(600);

/// Installs what is missing, and runs the named steps, or all. True if each has passed.
pub fn run(root: &Path, names: &[&str]) -> Result<bool> {
    for name in names {
        ensure!(
            *name == "install" || STEPS.iter().any(|(known, _)| known == name),
            "no step {name:?}:\n{USAGE}"
        );
    }
    let tools = Tools::install(root)?;
    let mut has_passed = true;
    for (name, step) in STEPS.into_iter().filter(|(name, _)| names.is_empty() || names.contains(name)) {
        match step(&tools) {
            Ok(()) => println!("systems: {name}: ok"),
            Err(error) => {
                eprintln!("systems: {name}: FAILED: {error:#}");
                has_passed = false;
            }
        }
    }
    Ok(has_passed)
}

fn macos(tools: &Tools) -> Result<()> {
    check(tools, "cargo-zigbuild", &MACOS)
}

fn windows(tools: &Tools) -> Result<()> {
    check(tools, "cargo", &WINDOWS)
}

fn check(tools: &Tools, cargo: &str, target: &[&str]) -> Result<()> {
    let passes = |folder: &Path, what: &[&str]| {
        succeeds(
            tools.command(cargo, folder).args(["check", "--quiet", "--keep-going"]).args(target).args(what),
        )
    };
    ensure!(passes(&tools.root, &PROGRAMS)?, "the programs do not compile");
    for template in TEMPLATES {
        ensure!(
            passes(&tools.new_project(template)?, &["--all-targets"])?,
            "the template {template} does not compile"
        );
    }
    Ok(())
}

/// Each template's tests, under Wine.
fn project(tools: &Tools) -> Result<()> {
    TEMPLATES.into_iter().try_for_each(|template| test_template(tools, template).context(template))
}

fn test_template(tools: &Tools, template: &str) -> Result<()> {
    let folder = tools.new_project(template)?;
    let build = ["test", "--quiet", "--no-run", "--message-format=json-render-diagnostics"];
    let built = said(tools.command("cargo", &folder).args(build).args(WINDOWS))?;
    let mut passed = 0;
    for (_, tests) in
        cargo::executables(&built).filter(|(_, file)| file.parent().is_some_and(|dir| dir.ends_with("deps")))
    {
        passed += tools.wine(&tests, &[], &folder)?.matches(" ... ok").count();
    }
    ensure!(passed > 0, "no test has run");
    Ok(())
}

/// The demo with a kill, under Wine.
fn demo(tools: &Tools) -> Result<()> {
    let realm = cargo::executable(&mut tools.command("cargo", &tools.root), "realm", &WINDOWS)?;
    // All sockets go through Wine's one server process. At the demo's own rate, calls come close to their deadline.
    let args = ["demo", "--players=50", "--rate=20", "--seconds=20", "--kill-after=4", "--json"];
    let printed = tools.wine(&realm, &args, &tools.dir)?;
    let report: Value =
        serde_json::from_str(printed.lines().rfind(|line| line.starts_with('{')).context("no report")?)?;
    ensure!(report["acknowledged"].as_u64() > Some(0), "no write was acknowledged");
    ensure!(report["lease_expiry_ms"].is_u64(), "no node's session has ended");
    ensure!(report["lost"] == 0 && report["doubled"] == 0, "writes were lost or doubled");
    Ok(())
}

struct Tools {
    root: PathBuf,
    dir: PathBuf,
    /// `PATH`, with the installed compilers first.
    path: OsString,
}

impl Tools {
    fn install(root: &Path) -> Result<Self> {
        let dir = root.join("target/systems");
        let has_run = succeeds(Command::new(root.join(".ci/install")).arg("systems"))?;
        ensure!(
            has_run && dir.join("rust/bin/cargo").exists() && Path::new(WINE).exists(),
            "`.ci/install systems` has failed; it needs Debian, root, Python and micromamba"
        );
        let inherited = env::var_os("PATH").unwrap_or_default();
        let path = env::join_paths(
            [dir.join("rust/bin"), dir.join("zig/bin")].into_iter().chain(env::split_paths(&inherited)),
        )?;
        Ok(Self { root: root.to_owned(), dir, path })
    }

    fn command(&self, program: impl AsRef<OsStr>, folder: &Path) -> Command {
        let mut command = Command::new(program);
        let places = [
            ("CARGO", "rust/bin/cargo"),
            ("RUSTC", "rust/bin/rustc"),
            ("CARGO_TARGET_DIR", "build"),
            ("WINEPREFIX", "wine"),
            ("WINEPATH", "libraries"),
        ];
        command.envs(places.map(|(variable, place)| (variable, self.dir.join(place)))).envs([
            // Allows `-Zbuild-std`. With it on both targets, they share build scripts and macros.
            ("RUSTC_BOOTSTRAP", "1"),
            ("CARGO_INCREMENTAL", "0"),
            // Wine reports only missing libraries, and sets up no .NET, browser or menu.
            ("WINEDEBUG", "-all,err+module"),
            ("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe="),
        ]);
        // These belong to the toolchain and the package that have started this program.
        for variable in ["RUSTUP_TOOLCHAIN", "LD_LIBRARY_PATH", "CARGO_MANIFEST_DIR"] {
            command.env_remove(variable);
        }
        command.env("PATH", &self.path).current_dir(folder);
        command
    }

    /// Writes a project with `milletctl new`, on the versions of this workspace's lock file.
    fn new_project(&self, template: &str) -> Result<PathBuf> {
        let milletctl = cargo::executable(&mut cargo::command(&self.root), "milletctl", &crate::AS_TESTS)?;
        let folder = self.dir.join(format!("my-{template}"));
        let _from_before = fs::remove_dir_all(&folder);
        said(
            Command::new(milletctl).args(["new", template]).arg(&folder).arg("--millet-path").arg(&self.root),
        )?;
        fs::copy(self.root.join("Cargo.lock"), folder.join("Cargo.lock")).context("Cargo.lock")?;
        Ok(folder)
    }

    /// Runs a Windows program, and prints and returns its output.
    fn wine(&self, program: &Path, args: &[&str], folder: &Path) -> Result<String> {
        let printed =
            Process::start(piped(self.command(WINE, folder).arg(program).args(args)))?.finish_within(LIMIT);
        // Ends the nodes that a failed run has left. It reaches only the processes of our own `WINEPREFIX`.
        let _none_was_left = succeeds(self.command("wineserver", folder).arg("--kill"));
        Ok(printed.inspect(|printed| print!("{printed}"))?)
    }
}
