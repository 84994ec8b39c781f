//! `cargo xtask chart`: the Helm chart from its values to what a real API server and its controllers make of them, one line
//! a step. `render` asks helm, `values` writes the table of values, `names` looks up what objects name; `server` installs
//! every set of values (`sets`) and lets releases live (`lives`); `release` is one installation.
//! `boards` and `alerts` check the monitoring, and `queries` looks up what their PromQL names.
//! `cargo xtask kubernetes` runs the pods.

mod alerts;
mod boards;
mod lives;
mod names;
mod queries;
mod release;
pub mod render;
pub mod server;
mod sets;
pub mod values;

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Context, Result, bail, ensure};
use millet_process::{said, succeeds};

pub use queries::ARCHIVER_SERIES;
use render::Helm;

use crate::{
    apart::{self, Rights},
    control_plane,
};

/// How it is called.
pub const USAGE: &str = "       cargo xtask chart [--save | --quick | --only STEP]
  --quick the API server gets every fifth set of values, and each life by one version of helm
  --save  renders become helm/golden, and the table of values that of helm/millet/README.md";

/// Versions of Kubernetes whose schemas the objects must fit: the oldest that is supported with them, and the newest
/// that they are known for.
const KUBERNETES: [&str; 3] = ["1.27", "1.31", "1.37"];

/// What a step needs.
struct Chart {
    root: PathBuf,
    helm: Helm,
    /// The folder for rendered charts.
    dir: PathBuf,
    save: bool,
}

impl Chart {
    /// A file of the project.
    fn read(&self, path: &str) -> Result<String> {
        std::fs::read_to_string(self.root.join(path)).with_context(|| path.to_owned())
    }

    /// Writes a file among the renders, and has promtool `check` or `test` it. Returns the words for the step's line.
    fn promtool(&self, verb: &str, name: &str, content: &serde_json::Value) -> Result<&'static str> {
        std::fs::write(self.dir.join(name), format!("{content:#}"))?;
        if Command::new("promtool").arg("--version").output().is_err() {
            ensure!(apart::skipped(name, "promtool"), "promtool is needed");
            return Ok("promtool has not run");
        }
        said(Command::new("promtool").args([verb, "rules", name]).current_dir(&self.dir))?;
        Ok("promtool passes them")
    }
}

/// A step's name and what it does; it returns what it has seen.
type Step = (&'static str, fn(&Chart) -> Result<String>);

const STEPS: [Step; 8] = [
    ("lint", |c| c.helm.run(&["lint", "--strict", "helm/millet"]).map(|_| "helm finds nothing".into())),
    ("values", values_table),
    ("refusals", |c| render::refusals(&c.helm)),
    ("renders", renders),
    ("schemas", schemas),
    ("names", |c| names::check(&c.root)),
    ("boards", boards::check),
    ("alerts", alerts::check),
];
/// What comes after them, apart from the machine.
const SERVER: &str = "server";

/// Runs all steps, or one; true if all passed.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let (save, only) = match options {
        [] | ["--quick"] => (false, None),
        ["--save"] => (true, None),
        ["--only", step] => (false, Some(*step)),
        _ => bail!("usage:\n{USAGE}"),
    };
    let names = STEPS.map(|(name, _)| name);
    let is_known = |name| names.contains(&name) || name == SERVER;
    ensure!(only.is_none_or(is_known), "steps are {} and {SERVER}", names.join(", "));
    let dir = root.join("target").join("chart");
    std::fs::create_dir_all(&dir).context("a folder for renders")?;
    let chart = Chart { root: root.to_owned(), helm: Helm::find(root)?, dir, save };
    let mut passed = true;
    for (name, step) in STEPS.iter().filter(|(name, _)| only.is_none_or(|only| only == *name)) {
        passed &= report(name, || step(&chart));
    }
    if !save && only.is_none_or(|only| only == SERVER) {
        passed &= match apart::missing(root, Rights::Namespaces, &control_plane::PROGRAMS) {
            Some(lacks) => apart::skipped("chart: server", &lacks),
            None if options == ["--quick"] => apart::run(root, &["chart", "--quick"])?,
            None => apart::run(root, &["chart"])?,
        };
    }
    Ok(passed)
}

/// Runs a step and prints its line; true if it passed.
fn report(name: &str, step: impl FnOnce() -> Result<String>) -> bool {
    let start = Instant::now();
    let done = step();
    let took = start.elapsed().as_secs_f64();
    match &done {
        Ok(seen) => println!("chart: {name:<9} ok      {took:>5.1} s  {seen}"),
        Err(e) => println!("chart: {name:<9} FAILED  {took:>5.1} s  {e:#}"),
    }
    done.is_ok()
}

fn values_table(chart: &Chart) -> Result<String> {
    let (page, rows) = (chart.read(values::PAGE)?, values::rows(&chart.read(values::VALUES)?));
    let silent: Vec<&str> = values::unexplained(&rows).collect();
    ensure!(silent.is_empty(), "{} has no comment for {}", values::VALUES, silent.join(", "));
    let written = values::page(&page, &rows).context("helm/millet/README.md has no place for the table")?;
    if chart.save {
        std::fs::write(chart.root.join(values::PAGE), &written)?;
    }
    ensure!(chart.save || written == page, "the table in {} is old; run this with --save", values::PAGE);
    Ok(format!("{} values, each documented", rows.len()))
}

/// Every render of the matrix is the landed one.
fn renders(chart: &Chart) -> Result<String> {
    let mut differ = Vec::new();
    for (name, set) in render::MATRIX {
        let text = chart.helm.template(set)?;
        std::fs::write(chart.dir.join(format!("{name}.yaml")), &text)?;
        let path = chart.root.join(format!("helm/golden/{name}.yaml"));
        if chart.save {
            std::fs::write(&path, &text).with_context(|| path.display().to_string())?;
        } else if std::fs::read_to_string(&path).ok().as_ref() != Some(&text) {
            differ.push(*name);
        }
    }
    ensure!(
        differ.is_empty(),
        "{} differ from helm/golden; compare with target/chart, and save them with --save",
        differ.join(", ")
    );
    Ok(format!("{} sets of values", render::MATRIX.len()))
}

fn matrix(chart: &Chart) -> Vec<PathBuf> {
    render::MATRIX.iter().map(|(name, _)| chart.root.join(format!("helm/golden/{name}.yaml"))).collect()
}

/// The objects fit the schemas of Kubernetes, where an unknown field is an error. What operators bring has none there.
fn schemas(chart: &Chart) -> Result<String> {
    let tools = chart.root.join("target/chart-tools/python");
    if !tools.exists() {
        let pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--target"];
        let mut install = Command::new("python3");
        install.args(pip).arg(&tools).arg("kubernetes-validate==1.37.0");
        ensure!(succeeds(install.env("PIP_ROOT_USER_ACTION", "ignore"))?, "kubernetes-validate is not there");
    }
    let mut checked = 0;
    for version in KUBERNETES {
        let mut command = Command::new("python3");
        command.args(["-m", "kubernetes_validate", "--strict", "-k", version]).args(matrix(chart));
        let output = command.env("PYTHONPATH", &tools).output().context("kubernetes-validate")?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        let custom = ["monitoring.coreos.com", "cert-manager.io"];
        let is_fine =
            |line: &&str| line.starts_with("INFO") || custom.iter().any(|group| line.contains(group));
        let wrong: Vec<&str> = said.lines().filter(|line| !is_fine(line)).collect();
        ensure!(wrong.is_empty() && output.status.success(), "{}", wrong.join("\n"));
        checked += said.lines().filter(|line| line.starts_with("INFO")).count();
    }
    Ok(format!("{checked} objects, Kubernetes {}", KUBERNETES.join(", ")))
}
