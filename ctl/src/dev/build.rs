//! Runs `cargo build`, finds the program that it made, and asks the program for its manifest.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use millet_codec::manifest::Manifest;
use serde::Deserialize;
use tokio::{process::Command, time::timeout};

use super::at;

/// A program that ignores its arguments may run for ever.
const MANIFEST_WITHIN: Duration = Duration::from_secs(30);

/// All that is needed to start a build, and to start it again.
#[derive(Clone)]
pub struct Build {
    pub program: PathBuf,
    pub manifest: Manifest,
    variables: BTreeMap<String, String>,
}

impl Build {
    /// Runs `PROGRAM manifest`. `variables` are the defaults and the project's.
    pub async fn describe(
        root: &Path,
        program: PathBuf,
        variables: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let printed =
            timeout(MANIFEST_WITHIN, output(command(&program, root, &variables).arg("manifest"))).await;
        let manifest = printed
            .unwrap_or_else(|_| Err(format!("no end within {MANIFEST_WITHIN:?}")))
            .and_then(|text| Manifest::from_json(last_object(&text)).map_err(|e| e.to_string()))
            .map_err(|why| {
                format!("the program must print its manifest for the argument `manifest`: {why}")
            })?;
        Ok(Self { program, manifest, variables })
    }

    /// Whether the project or the shell gives the program this variable.
    pub fn sets(&self, variable: &str) -> bool {
        self.variables.contains_key(variable) || env::var_os(variable).is_some()
    }

    pub fn command(&self, root: &Path) -> Command {
        command(&self.program, root, &self.variables)
    }
}

/// Returns the program's path. Cargo's progress and errors go straight to standard error.
pub async fn compile(root: &Path, arguments: &[String]) -> Result<PathBuf, String> {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--message-format=json-render-diagnostics"]).args(arguments).current_dir(root);
    program(&output(&mut cargo).await.map_err(|why| format!("cargo build failed: {why}"))?)
}

/// The environment overrides `variables`.
fn command(program: &Path, root: &Path, variables: &BTreeMap<String, String>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root).envs(variables).envs(env::vars_os());
    command
}

async fn output(command: &mut Command) -> Result<String, String> {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let child = child.map_err(|e| at(Path::new(command.as_std().get_program()), e))?;
    let output = child.wait_with_output().await.map_err(|e| e.to_string())?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(output.status.to_string()),
    }
}

/// Skips what a `println!` in `main` or `create` has put before the manifest.
fn last_object(printed: &str) -> &str {
    &printed[printed.rfind("\n{").unwrap_or(0)..]
}

/// The one executable in cargo's messages.
fn program(messages: &str) -> Result<PathBuf, String> {
    #[derive(Deserialize)]
    struct Artifact {
        executable: PathBuf,
    }
    let artifacts: Vec<Artifact> =
        messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    match &artifacts[..] {
        [one] => Ok(one.executable.clone()),
        all => Err(format!("cargo built {} programs; name one: milletctl dev -- --bin NAME", all.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_must_build_exactly_one_program() {
        let (others, game) = ("{\"executable\":null}\na macro prints\n", "{\"executable\":\"game\"}\n");
        assert_eq!(program(&[others, game].concat()), Ok(PathBuf::from("game")));
        assert!(program(others).unwrap_err().contains("0 programs"));
        assert!(program(&game.repeat(2)).unwrap_err().contains("--bin"));
    }

    #[test]
    fn debug_output_before_the_manifest_is_skipped() {
        let manifest = Manifest::new("one");
        for before in ["", "creating\n{1, 2}\n"] {
            let printed = format!("{before}{}\n", manifest.to_json());
            assert_eq!(Manifest::from_json(last_object(&printed)).unwrap(), manifest);
        }
    }
}
