//! `cargo xtask bench`: builds the benchmarks' program, runs every row's sides in turn, as many times as
//! asked, and prints medians, spread and ratios with the goal beside each. With `--smoke` every side runs
//! once in small form, in the profile that tests share, and nothing is judged but whether it ends well.
//! The small form of everything is one: of rows and sweeps, and the counts.
//!
//! `rows`: what the program says it has; `passes`: the alternation; `figures`: medians and ratios; `report`: the
//! result of a run; `machine`: where figures come from, and how programs are run; `quiet`: refuses a busy machine.
//!
//! With `--sweeps` it runs those in their place: how cost grows. `sweeps`: their points and runs; `growth`:
//! their result.
//!
//! With `--save` the results go into one report (`saved`), and some of its figures into the README (`readme`).
//!
//! With `--counts` it counts instructions instead of time. `counts`: of single operations.

mod counts;
mod figures;
mod growth;
mod machine;
mod passes;
mod quiet;
mod readme;
mod report;
mod rows;
mod saved;
mod sweeps;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use serde::Serialize;

use crate::cargo;

/// How `xtask bench` is called.
pub const USAGE: &str =
    "       cargo xtask bench [FILTER]... [--runs N] [--profile P] [--no-peers] [--json] [--save]
       cargo xtask bench --sweeps [FILTER]... [--runs N] [--profile P] [--json] [--save]
       cargo xtask bench --readme [--runs N] [--profile P] [--save]
       cargo xtask bench --render
       cargo xtask bench --counts [FILTER]... [--profile P] [--smoke] [--save]
       cargo xtask bench [--sweeps] --smoke [FILTER]...
       cargo xtask bench [--sweeps | --counts] --list [FILTER]...
  FILTER     rows (or sweeps, operations) whose name contains it; all without one
  --sweeps   how cost grows, in place of the rows: every point of every sweep
  --readme   the rows and sweeps of the README's table
  --render   measures nothing: writes that table, and the report's table of runs, from the saved figures
  --counts   instructions of single operations, under valgrind, beside those that were landed last;
             --save lands them, --smoke counts fewer, in the profile that tests share
  --runs     passes over the chosen rows, sides alternating (5); over the points of the sweeps (3)
  --profile  dist, as shipped, or release, which builds faster (dist; with --counts: release)
  --mimalloc, --system-allocator  for the peers too (mimalloc, as shipped; with --counts: the system's)
  --no-peers neither builds nor runs benches/peers
  --save     replaces what it has measured in benches/results/report.md and in the README's table.
             It refuses a busy machine
  --binary   runs this build of millet-benches, and builds none
  --callers, --seconds  of the rows commit-*, fair-* and edge-* and the sweeps rank-* and data-large, which run for a time
  --point    runs the chosen sweeps at this size only
  --smoke    every row and the smallest points of every sweep once in small form: shows that they run,
             measures nothing; and the counts";

/// What the command line asks for.
#[derive(Default, PartialEq, Eq, Debug)]
struct Options {
    filters: Vec<String>,
    sweeps: bool,
    /// Only what the README's table shows, rows and sweeps alike.
    readme: bool,
    /// The number of runs, if the command line gives one.
    runs: Option<usize>,
    /// The cargo profile, if the command line gives one.
    profile: Option<String>,
    /// A program that is already built.
    binary: Option<PathBuf>,
    /// Options that are passed on to every side.
    size: Vec<String>,
    /// The one size at which sweeps run, if the command line gives one.
    point: Option<u64>,
    /// The choice of allocator, if the command line makes one.
    mimalloc: Option<bool>,
    no_peers: bool,
    json: bool,
    save: bool,
    smoke: bool,
    counts: bool,
    list: bool,
}

/// What there is to run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Rows,
    Sweeps,
    Counts,
}

/// Passes where none are asked for.
const RUNS: usize = 5;
const SWEEP_RUNS: usize = 3;

/// Operations counted, and in the small form.
const OPS: u64 = 10_000;
const SMOKE_OPS: u64 = 1_000;

/// Runs it; whether every side ended well. Goals that are missed are told, and are no failure.
pub fn run(root: &Path, words: &[&str]) -> Result<bool> {
    if words == ["--render"] {
        return save(root, "").map(|()| true);
    }
    let mut options = parse(words)?;
    check_before_the_build(&options)?;
    let commit = if options.binary.is_some() { "unknown".into() } else { machine::commit(root) };
    let binary = build(root, &options)?;
    // Filters that name no row mean sweeps.
    let rows: Vec<rows::Row> = rows::read(&binary, "list")?;
    options.sweeps |= !options.takes(Kind::Counts) && !rows.iter().any(|row| options.wants(&row.name));
    let chosen = Chosen::read(&binary, &options)?;
    if options.list {
        chosen.list();
        Ok(true)
    } else if options.smoke {
        chosen.smoke(root, &binary, &options)
    } else if options.counts {
        count(root, &options, &binary, &chosen.counts)
    } else {
        let rows = chosen.rows.is_empty() || compare(root, &options, &binary, &commit, &chosen.rows)?;
        options.sweeps = true;
        let sweeps = chosen.sweeps.is_empty() || grow(root, &options, &binary, &commit, &chosen.sweeps)?;
        Ok(rows && sweeps)
    }
}

/// Refuses at once what could not be saved after a long build.
fn check_before_the_build(options: &Options) -> Result<()> {
    if options.readme && options.saves_times() {
        let absent: Vec<_> = readme::PROGRAMS.into_iter().filter(|it| !rows::is_installed(it)).collect();
        ensure!(absent.is_empty(), "the README's table needs the programs {absent:?}; see benches/README.md");
    }
    options.check_idle()
}

/// What there is of what was asked for.
struct Chosen {
    rows: Vec<rows::Row>,
    sweeps: Vec<sweeps::Sweep>,
    counts: Vec<counts::Count>,
}

impl Chosen {
    fn read(binary: &Path, options: &Options) -> Result<Self> {
        let mut chosen = Self {
            rows: rows::read(binary, "list")?,
            sweeps: rows::read(binary, "sweeps")?,
            counts: rows::read(binary, "counts")?,
        };
        chosen.rows.retain(|row| options.takes(Kind::Rows) && options.wants(&row.name));
        if options.no_peers || options.smoke {
            chosen.rows.iter_mut().for_each(|row| row.sides.retain(|side| !side.is_peer));
        }
        chosen.sweeps.retain(|sweep| options.takes(Kind::Sweeps) && options.wants(&sweep.name));
        if let Some(point) = options.point {
            chosen.sweeps.iter_mut().for_each(|sweep| sweep.points = vec![point]);
        }
        chosen.counts.retain(|count| options.takes(Kind::Counts) && options.wants(&count.name));
        let Self { rows, sweeps, counts } = &chosen;
        let none = rows.is_empty() && sweeps.is_empty() && counts.is_empty();
        ensure!(!none, "no name contains one of {:?}", options.filters);
        Ok(chosen)
    }

    fn list(&self) {
        let lines = |title: &str, lines: Vec<(&String, &String)>| {
            if !lines.is_empty() {
                println!("{title}:");
                lines.iter().for_each(|(name, work)| println!("  {name:<14} {work}"));
            }
        };
        lines("rows", self.rows.iter().map(|row| (&row.name, &row.work)).collect());
        lines("sweeps", self.sweeps.iter().map(|sweep| (&sweep.name, &sweep.work)).collect());
        lines("counts", self.counts.iter().map(|count| (&count.name, &count.work)).collect());
    }

    /// All in small form, each also where one before has failed.
    fn smoke(&self, root: &Path, binary: &Path, options: &Options) -> Result<bool> {
        let rows = self.rows.is_empty() || passes::smoke(binary, &self.rows);
        let sweeps = self.sweeps.is_empty() || sweeps::smoke(binary, &self.sweeps);
        let counts = self.counts.is_empty() || count(root, options, binary, &self.counts)?;
        Ok(rows && sweeps && counts)
    }
}

/// The rows: sides beside each other.
fn compare(root: &Path, options: &Options, binary: &Path, commit: &str, rows: &[rows::Row]) -> Result<bool> {
    let has_peers = !options.no_peers && rows.iter().any(|row| !row.peers.is_empty());
    let peers = has_peers.then(|| build_peers(root, options)).transpose()?;
    let machine = options.machine(root, commit)?;
    let measured = passes::measure(binary, rows, peers.as_deref(), options)?;
    let result = report::Report::new(machine, rows, &measured, options.runs());
    tell(root, options, &result, || result.print(), &result.sections())?;
    Ok(measured.failures == 0)
}

/// The sweeps: one side at rising sizes.
fn grow(
    root: &Path,
    options: &Options,
    binary: &Path,
    commit: &str,
    sweeps: &[sweeps::Sweep],
) -> Result<bool> {
    let machine = options.machine(root, commit)?;
    let measured = sweeps::measure(binary, sweeps, options)?;
    let result = growth::Growth::new(machine, sweeps, &measured, options.runs());
    tell(root, options, &result, || result.print(), &result.sections())?;
    Ok(measured.failures == 0)
}

/// The operations: their instructions.
fn count(root: &Path, options: &Options, binary: &Path, counts: &[counts::Count]) -> Result<bool> {
    let ops = if options.smoke { SMOKE_OPS } else { OPS };
    counts::run(root, binary, counts, options.profile(), ops, options.save && options.counts)
}

/// Says what came out in the way that was asked for.
fn tell<R: Serialize>(
    root: &Path,
    options: &Options,
    result: &R,
    print: impl FnOnce(),
    sections: &str,
) -> Result<()> {
    if options.json {
        println!("{}", serde_json::to_string(result)?);
    } else {
        print();
    }
    if options.save {
        save(root, sections)?;
        eprintln!("saved: {}", root.join(saved::REPORT).display());
    }
    Ok(())
}

/// Puts new sections into the report, and renders its head and the README's table.
fn save(root: &Path, new: &str) -> Result<()> {
    let (report, readme) = (root.join(saved::REPORT), root.join("README.md"));
    let old =
        if report.exists() { fs::read_to_string(&report).context(saved::REPORT)? } else { String::new() };
    let text = old + new;
    let sections = saved::read(&text)?;
    fs::write(report, saved::render(&sections)).context(saved::REPORT)?;
    let page = readme::render(&fs::read_to_string(&readme).context("README.md")?, &sections)?;
    fs::write(readme, page).context("README.md")
}

impl Options {
    /// Whether it is of these: rows where nothing is said; their list and small form are of everything.
    fn takes(&self, kind: Kind) -> bool {
        let all = self.list || self.smoke;
        match kind {
            Kind::Rows => !self.sweeps && !self.counts,
            Kind::Sweeps => self.sweeps || self.readme || all && !self.counts,
            Kind::Counts => self.counts || all && !self.sweeps,
        }
    }

    /// Whether it saves figures that other work would distort. It does not distort counts.
    fn saves_times(&self) -> bool {
        self.save && !(self.counts || self.smoke || self.list)
    }

    /// Fails if times are to be saved, and other programs are at work.
    fn check_idle(&self) -> Result<()> {
        if self.saves_times() { quiet::check_idle() } else { Ok(()) }
    }

    fn machine(&self, root: &Path, commit: &str) -> Result<machine::Machine> {
        let load = if self.saves_times() { quiet::wait_for_low_load()? } else { quiet::load()? };
        Ok(machine::Machine::look(root, commit, self.profile(), self.allocator(), load))
    }

    fn runs(&self) -> usize {
        self.runs.unwrap_or(if self.sweeps { SWEEP_RUNS } else { RUNS })
    }

    /// The profile that is built.
    fn profile(&self) -> &str {
        match &self.profile {
            _ if self.smoke => "dev",
            Some(profile) => profile,
            None if self.counts => "release",
            None => "dist",
        }
    }

    /// mimalloc purges by the clock, which would make counts depend on the machine's load.
    fn has_mimalloc(&self) -> bool {
        self.mimalloc.unwrap_or(!self.counts)
    }

    fn allocator(&self) -> &'static str {
        if self.has_mimalloc() { "mimalloc" } else { "the system's" }
    }

    fn wants(&self, row: &str) -> bool {
        let is_named =
            self.filters.is_empty() || self.filters.iter().any(|filter| row.contains(filter.as_str()));
        is_named && (!self.readme || readme::shows(row))
    }
}

fn parse(words: &[&str]) -> Result<Options> {
    let mut options = Options::default();
    let mut words = words.iter();
    while let Some(&word) = words.next() {
        let mut value = || words.next().copied().with_context(|| format!("{word} needs a value"));
        match word {
            "--runs" => {
                let runs = value()?.parse().ok().filter(|n| *n > 0);
                options.runs = Some(runs.context("--runs needs a number from 1")?);
            }
            "--profile" => options.profile = Some(value()?.into()),
            "--binary" => options.binary = Some(std::path::absolute(value()?)?),
            "--callers" | "--seconds" => options.size.extend([word.into(), value()?.into()]),
            "--point" => options.point = Some(value()?.parse().context("--point needs a number")?),
            "--sweeps" => options.sweeps = true,
            "--readme" => options.readme = true,
            "--mimalloc" => options.mimalloc = Some(true),
            "--system-allocator" => options.mimalloc = Some(false),
            "--no-peers" => options.no_peers = true,
            "--json" => options.json = true,
            "--save" => options.save = true,
            "--smoke" => options.smoke = true,
            "--counts" => options.counts = true,
            "--list" => options.list = true,
            _ if word.starts_with('-') => bail!("unknown option {word}\n{USAGE}"),
            filter => options.filters.push(filter.into()),
        }
    }
    if let Some(profile) = &options.profile {
        ensure!(
            matches!(profile.as_str(), "dist" | "release"),
            "--profile is dist or release, not {profile:?}: others measure the compiler's checks"
        );
        ensure!(!options.smoke, "--smoke has a profile of its own, the one that tests share");
    }
    ensure!(!(options.sweeps && options.counts), "--sweeps and --counts are built and run apart");
    ensure!(!(options.readme && options.counts), "the README shows no counts");
    if options.saves_times() {
        ensure!(options.binary.is_none(), "--save names the program's commit, so it takes no --binary");
        ensure!(
            options.size.is_empty() && options.point.is_none(),
            "the report describes the default sizes, so --save takes no --callers, --seconds or --point"
        );
    }
    if options.save {
        ensure!(!(options.counts && options.has_mimalloc()), "counts are saved with the system's allocator");
        ensure!(!options.no_peers, "--save overwrites whole rows, so it takes no --no-peers");
        ensure!(
            !options.counts || options.filters.is_empty(),
            "--save overwrites all counts, so it takes no filter"
        );
    }
    Ok(options)
}

/// Builds the program as `--profile release` does, and returns its file.
pub fn build_release(root: &Path) -> Result<PathBuf> {
    build(root, &Options { profile: Some("release".into()), ..Options::default() })
}

/// Builds the program; where it is.
fn build(root: &Path, options: &Options) -> Result<PathBuf> {
    if let Some(binary) = &options.binary {
        return Ok(binary.clone());
    }
    let mut cargo = cargo::command(root);
    if options.smoke {
        return cargo::executable(&mut cargo, "millet-benches", &crate::AS_TESTS);
    }
    let profile = if options.list { "dev" } else { options.profile() };
    // Alone: no feature of a test tool may get into what is measured.
    let mut alone = vec!["-p", "millet-benches", "--profile", profile];
    alone.extend((!options.has_mimalloc()).then_some("--no-default-features"));
    // Otherwise rustix asks the kernel for the vDSO, which valgrind has unmapped.
    alone.push("--features=rustix/use-libc-auxv");
    // Whatever the shell says: split for incremental builds, code is inlined less.
    cargo::executable(cargo.env("CARGO_INCREMENTAL", "0"), "millet-benches", &alone)
}

/// Builds the peers' program with the same profile and allocator as Millet's, and returns its file.
fn build_peers(root: &Path, options: &Options) -> Result<PathBuf> {
    let mut cargo = cargo::command(&root.join("benches/peers"));
    cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_TARGET_DIR", cargo::target(root).join("peers"));
    let mut flags = vec!["--locked", "--profile", options.profile()];
    flags.extend((!options.has_mimalloc()).then_some("--no-default-features"));
    cargo::executable(&mut cargo, "millet-peers", &flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_filters_and_options_have_defaults() {
        let options = parse(&["ask", "--runs", "3", "tell"]).unwrap();
        assert_eq!((options.runs(), options.profile(), options.sweeps), (3, "dist", false));
        assert!(options.wants("ask-key") && options.wants("tell") && !options.wants("activate"));
    }

    #[test]
    fn the_report_and_the_readme_are_as_rendered() {
        let [report, page] =
            [saved::REPORT, "README.md"].map(|file| fs::read_to_string(crate::root().join(file)).unwrap());
        let sections = saved::read(&report).unwrap();
        let is_current =
            saved::render(&sections) == report && readme::render(&page, &sections).unwrap() == page;
        assert!(is_current, "run `cargo xtask bench --render`");
        assert!(!page.contains("not measured |"), "a figure of the README is not saved");
    }

    #[test]
    fn the_readme_takes_its_own_rows_and_sweeps() {
        let options = parse(&["--readme", "--save"]).unwrap();
        assert!(options.takes(Kind::Rows) && options.takes(Kind::Sweeps) && options.saves_times());
        assert!(options.wants("failover") && options.wants("rank-built-in") && !options.wants("tell"));
    }

    /// Counts are compared within a profile; each form has its own.
    #[test]
    fn counts_are_of_release_unless_told_and_the_small_form_is_as_tests_are() {
        let profile = |words: &[&str]| parse(words).unwrap().profile().to_owned();
        assert_eq!(profile(&["--counts"]), "release");
        assert_eq!(profile(&["--counts", "--profile", "dist"]), "dist");
        assert_eq!(profile(&["--counts", "--smoke"]), "dev");
        assert_eq!(profile(&["--smoke"]), "dev");
    }

    #[test]
    fn times_are_taken_with_mimalloc_and_counts_without_unless_told() {
        let has = |words: &[&str]| parse(words).unwrap().has_mimalloc();
        assert!(has(&[]) && has(&["--counts", "--mimalloc"]));
        assert!(!has(&["--counts"]) && !has(&["--system-allocator"]));
    }

    #[test]
    fn sweeps_have_fewer_passes_and_the_profile_of_rows() {
        let asked = |words: &[&str]| parse(words).map(|o| (o.runs(), o.profile().to_owned())).unwrap();
        assert_eq!(asked(&[]), (5, "dist".into()));
        assert_eq!(asked(&["--sweeps"]), (3, "dist".into()));
        assert_eq!(asked(&["--sweeps", "--runs", "5", "--profile", "release"]), (5, "release".into()));
    }

    /// The gate's small form leaves nothing out.
    #[test]
    fn the_list_and_the_small_form_are_of_everything_unless_told() {
        use Kind::{Counts, Rows, Sweeps};
        let taken = |words: &[&str]| {
            let options = parse(words).unwrap();
            let kinds = [Rows, Sweeps, Counts].into_iter();
            kinds.filter(|kind| options.takes(*kind)).collect::<Vec<_>>()
        };
        assert_eq!(taken(&[]), [Rows]);
        for all in ["--smoke", "--list"] {
            assert_eq!(taken(&[all]), [Rows, Sweeps, Counts]);
            assert_eq!(taken(&[all, "--sweeps"]), [Sweeps]);
            assert_eq!(taken(&[all, "--counts"]), [Counts]);
        }
        assert_eq!(taken(&["--sweeps"]), [Sweeps]);
        assert_eq!(taken(&["--counts"]), [Counts]);
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        for words in [
            &["--runs", "0"][..],
            &["--runs"],
            &["--fast"],
            &["--profile", "dev"],
            &["--smoke", "--profile", "release"],
            &["--counts", "--save", "ask"],
            &["--counts", "--save", "--mimalloc"],
            &["--callers"],
            &["--save", "--no-peers"],
            &["--save", "--binary", "older"],
            &["--save", "--callers", "1"],
            &["--counts", "--sweeps"],
        ] {
            assert!(parse(words).is_err(), "{words:?}");
        }
    }
}
