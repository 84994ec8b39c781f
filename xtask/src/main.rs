//! Project tasks, run as `cargo xtask <task>`; without a task it lists them. `check` is the gate, and runs most of the
//! others. CONTRIBUTING.md says when to use which. Nothing here is linked into what ships.

mod apart;
mod bench;
mod bless;
mod book;
mod cargo;
mod chart;
mod check;
mod commits;
mod control_plane;
mod features;
mod first_hour;
mod fuzz;
mod image;
mod kubernetes;
mod logins;
mod markdown;
mod mutants;
mod new_project;
mod packages;
mod parallel;
mod paths;
mod sim;
mod skew;
mod systems;
mod tables;
mod tasks;
mod tidy;
mod torture;
mod weight;
mod workspace;

use std::{path::PathBuf, process::ExitCode};

// It is there for its features. Without this line, cargo calls it unused.
#[cfg(test)]
use millet_features as _;

const USAGE: [&str; 18] = [
    check::USAGE,
    bless::USAGE,
    "       cargo xtask tidy [--save]
       cargo xtask features
       cargo xtask packages [--save | --build]
       cargo xtask book
       cargo xtask commits
       cargo xtask paths [--save]
       cargo xtask torture [--seconds N] [--only FAULT] [--seed S] [--bank | --all] [--dist] [--json] [--keep]
       cargo xtask torture --live [--seconds N] [--receipts N] [--seed S] [--dist] [--json] [--keep]
       cargo xtask torture --controls [--quick | --bank | --players | --all]
       cargo xtask bank [--accounts N] [--seconds N] [--store URL] [--seed S] [--json] [--keep]
       cargo xtask bad-deploy [--players N] [--store URL | --postgres] [--control NAME] [--seed S] [--json] [--keep]
       cargo xtask disaster [--moments N] [--kills N] [--bucket-away SECONDS [--ballast MIB]] [--seed S] [--json] [--keep]",
    tasks::USAGE,
    weight::USAGE,
    tables::USAGE,
    chart::USAGE,
    image::USAGE,
    kubernetes::USAGE,
    new_project::USAGE,
    skew::USAGE,
    systems::USAGE,
    first_hour::USAGE,
    logins::USAGE,
    fuzz::USAGE,
    sim::USAGE,
    mutants::USAGE,
    bench::USAGE,
];

/// Builds a program with the features that the tests have (`testkit/features`), so that it shares their build.
/// Naming the examples makes cargo count dev-dependencies.
const AS_TESTS: [&str; 2] = ["--workspace", "--examples"];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let passed = match args.as_slice() {
        ["check", options @ ..] => check::run(&root(), options),
        ["bless", options @ ..] => bless::run(&root(), options),
        ["book"] => book::run(&root()),
        ["commits"] => commits::run(&root()),
        ["features"] => features::run(&root()),
        ["packages"] => packages::check(&root()).map(|()| true),
        ["packages", "--save"] => packages::save(&root()).map(|()| true),
        ["packages", "--build"] => packages::build(&root()).map(|()| true),
        ["paths"] => paths::run(&root(), false),
        ["paths", "--save"] => paths::run(&root(), true),
        ["sim", options @ ..] => sim::run(&root(), options),
        ["tidy"] => tidy::report(&root()),
        ["tidy", "--save"] => tidy::write(&root()).and_then(|()| tidy::report(&root())),
        ["torture", options @ ..] => torture::run(&root(), options),
        ["bank", options @ ..] => torture::bank(&root(), options),
        [driver @ ("bad-deploy" | "disaster"), options @ ..] => torture::operate(&root(), driver, options),
        ["tasks", options @ ..] => tasks::run(&root(), options),
        ["bench", options @ ..] => bench::run(&root(), options),
        ["fuzz", options @ ..] => fuzz::run(&root(), options),
        ["chart", options @ ..] => chart::run(&root(), options),
        ["image", options @ ..] => image::run(&root(), options),
        ["kubernetes", options @ ..] => kubernetes::run(&root(), options),
        [apart::INSIDE, words @ ..] => kubernetes::inside(&root(), words),
        ["first-hour", options @ ..] => first_hour::run(&root(), options),
        ["mutants", options @ ..] => mutants::run(&root(), options),
        ["new-project"] => new_project::run(&root()),
        ["skew", options @ ..] => skew::run(&root(), options),
        ["systems", steps @ ..] => systems::run(&root(), steps),
        ["conformance", options @ ..] => tables::conformance(&root(), options),
        ["abuse", options @ ..] => tables::abuse(&root(), options),
        ["logins", options @ ..] => logins::run(&root(), options),
        ["weight", options @ ..] => weight::run(&root(), options),
        _ => Err(anyhow::anyhow!("usage:\n{}", USAGE.join("\n"))),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// The workspace: the parent of this package's folder.
fn root() -> PathBuf {
    let here = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    here.parent().map_or(here.clone(), PathBuf::from)
}
