//! Project tasks, run as `cargo xtask <task>`: `check` is the gate that every change passes, `tidy` the part of it that
//! reads the tree, `chart` what a platform team installs, `image` what that runs, `kubernetes` both on a real cluster,
//! `first-hour` what an operator does on real processes, `new-project` what a beginner does, `torture` runs real processes
//! under faults, `skew` upgrades a cluster from an earlier build, `bench` measures, `sbom` lists what ships, `fuzz` looks
//! for bytes that a decoder does not bear, `mutants` for rules that no test asks for, `logins` lets logins race,
//! `conformance` lists what grains do wherever they are. Nothing here is linked into what ships.

mod abuse;
mod apart;
mod bench;
mod cargo;
mod chart;
mod check;
mod conformance;
mod control_plane;
mod first_hour;
mod fuzz;
mod image;
mod kubernetes;
mod logins;
mod markdown;
mod mutants;
mod new_project;
mod parallel;
mod sbom;
mod sim;
mod skew;
mod tidy;
mod torture;

use std::{path::PathBuf, process::ExitCode};

const USAGE: &str = "usage: cargo xtask check [--fast] [--skip STEP]... [--only STEP]...
       cargo xtask tidy [--save]
       cargo xtask torture [--seconds N] [--only FAULT] [--seed S] [--json] [--keep]
       cargo xtask torture --controls
       cargo xtask conformance [--json]
       cargo xtask abuse [--tls] [--only ROW]
       cargo xtask sbom
steps of check, in order: fmt, tidy, clippy, test, deny
  --fast   fmt, tidy and clippy only";

/// A part of a node that users turn on. Every step builds with it: other features would mean another build.
const OTLP: &str = "--features=millet/otlp";

/// Makes cargo build with the features that the gate's tests use, so that a program and the tests share one
/// build: the whole workspace is looked at, and its dev-dependencies count because a test is named.
const AS_TESTS: [&str; 4] = ["--workspace", OTLP, "--test", "same_seed"];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let passed = match args.as_slice() {
        ["check", options @ ..] => check::Plan::parse(options).and_then(|plan| check::run(&root(), &plan)),
        ["sim", options @ ..] => sim::run(&root(), options),
        ["tidy"] => tidy::report(&root()),
        ["tidy", "--save"] => tidy::save(&root()),
        ["torture", options @ ..] => torture::run(&root(), options),
        ["bench", options @ ..] => bench::run(&root(), options),
        ["fuzz", options @ ..] => fuzz::run(&root(), options),
        ["chart", options @ ..] => chart::run(&root(), options),
        ["image", options @ ..] => image::run(&root(), options),
        ["kubernetes", options @ ..] => kubernetes::run(&root(), options),
        [apart::INSIDE, words @ ..] => kubernetes::inside(&root(), words),
        ["first-hour", options @ ..] => first_hour::run(&root(), options),
        ["mutants", options @ ..] => mutants::run(&root(), options),
        ["new-project"] => new_project::run(&root(), false),
        ["new-project", "--one-build"] => new_project::run(&root(), true),
        ["skew", options @ ..] => skew::run(&root(), options),
        ["conformance", options @ ..] => conformance::run(&root(), options),
        ["abuse", options @ ..] => abuse::run(&root(), options),
        ["logins", options @ ..] => logins::run(&root(), options),
        ["sbom"] => sbom::run(&root()),
        _ => Err(anyhow::anyhow!(
            "{USAGE}\n{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}",
            chart::USAGE,
            image::USAGE,
            kubernetes::USAGE,
            new_project::USAGE,
            skew::USAGE,
            first_hour::USAGE,
            logins::USAGE,
            fuzz::USAGE,
            sim::USAGE,
            mutants::USAGE,
            bench::USAGE
        )),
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
