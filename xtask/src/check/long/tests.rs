//! Runs of `long` in a real git repository, with steps that are only noted and never started.

use std::fs;

use super::*;
use crate::check::steps::{Action, PARTS};

const fn step(name: &'static str, runs: Runs) -> Step {
    Step { name, action: Action::Shell("true"), runs }
}

const BUILD: Step = step("build", Runs::AsPreparation);
const SIM: Step = step("sim", Runs::WhenChanged { packages: &["sim"], needs_programs: false });
const WHOLE: Step = step("whole", Runs::WhenChanged { packages: &[], needs_programs: true });
const STEPS: [&Step; 3] = [&BUILD, &SIM, &WHOLE];
const ALL: [&str; 3] = ["build", "sim", "whole"];
const NONE: [&str; 0] = [];

/// A repository with one commit, and a record beside it.
struct Repository(PathBuf);

impl Repository {
    fn new(name: &str) -> Self {
        let repository =
            Self(std::env::temp_dir().join(format!("millet-long-{name}-{}", std::process::id())));
        repository.write("sim/lib.rs", "");
        repository.git(&["init", "--quiet"]);
        repository.commit();
        repository
    }

    fn git(&self, args: &[&str]) {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]);
        said(git.args(args).current_dir(self.0.join("clone"))).unwrap();
    }

    fn write(&self, file: &str, text: &str) {
        let file = self.0.join("clone").join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    fn commit(&self) {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--no-verify", "--message=test"]);
    }

    fn record(&self) -> PathBuf {
        self.0.join("state/long.json")
    }

    fn open(&self, is_again: bool) -> Progress {
        let members = [Member::of("sim", "sim", &[], &[])];
        Progress::of(&self.0.join("clone"), self.record(), (&members, &Tree::new()), &STEPS, is_again)
            .unwrap()
    }

    /// Lets every due step pass, and returns their names.
    fn run(&self) -> Vec<&'static str> {
        let mut progress = self.open(false);
        let due: Vec<_> = STEPS.into_iter().filter(|step| progress.why_skipped(step).is_none()).collect();
        due.iter().for_each(|step| drop(progress.note(step, true)));
        due.iter().map(|step| step.name).collect()
    }
}

impl Drop for Repository {
    fn drop(&mut self) {
        let _may_be_gone = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn a_run_goes_on_where_the_last_one_stopped_and_repeats_what_has_changed() {
    let repository = Repository::new("goes-on");
    repository.open(false).note(&SIM, true).unwrap();
    assert_eq!(repository.run(), ["build", "whole"]);
    assert_eq!(repository.run(), NONE);
    repository.write("docs/page.md", "");
    repository.commit();
    assert_eq!(repository.run(), ["build", "whole"]);
    repository.git(&["mv", "sim/lib.rs", "docs/lib.rs"]);
    repository.commit();
    assert!(repository.open(false).describe(&SIM).unwrap().ends_with("  due: sim/lib.rs has changed"));
    assert_eq!(repository.run(), ALL);
}

#[test]
fn uncommitted_changes_make_steps_due_and_their_passes_are_not_recorded() {
    for (name, file) in [("edited", "sim/lib.rs"), ("added", "sim/new.rs")] {
        let repository = Repository::new(name);
        repository.write(file, "new");
        assert_eq!(repository.run(), ALL);
        assert!(!repository.record().exists());
        repository.commit();
        assert_eq!(repository.run(), ALL);
        repository.write(&file.replace("new", "newer"), "newer");
        assert_eq!(repository.run(), ALL);
    }
}

#[test]
fn nothing_is_recorded_once_the_checkout_has_changed_during_the_run() {
    let repository = Repository::new("moved");
    let mut progress = repository.open(false);
    repository.write("sim/lib.rs", "new");
    repository.commit();
    progress.note(&BUILD, true).unwrap();
    repository.git(&["checkout", "--quiet", "HEAD~"]);
    assert!(progress.note(&WHOLE, true).unwrap_err().to_string().contains("has changed during this run"));
}

#[test]
fn a_failure_removes_the_pass_and_a_failed_build_allows_no_new_one() {
    let repository = Repository::new("failed");
    repository.run();
    let mut again = repository.open(true);
    assert!(STEPS.iter().all(|step| again.why_skipped(step).is_none()));
    again.note(&BUILD, false).unwrap();
    again.note(&SIM, false).unwrap();
    assert!(again.note(&WHOLE, true).is_err());
    assert_eq!(repository.run(), ["sim"]);
}

#[test]
fn a_damaged_record_or_an_unknown_commit_makes_steps_due() {
    let repository = Repository::new("damaged");
    repository.run();
    let (text, commit) =
        (fs::read_to_string(repository.record()).unwrap(), repository.open(false).start.commit);
    for damaged in
        [text[..20].to_owned(), text.replace(&commit, &"1".repeat(40)), text.replace(&commit, "HEAD")]
    {
        fs::write(repository.record(), damaged).unwrap();
        assert_eq!(repository.run(), ALL);
        assert_eq!(repository.run(), NONE);
    }
}

#[test]
fn every_step_of_long_is_recorded_and_names_only_packages_that_exist() {
    let members = workspace::members(&workspace::metadata(&crate::root()).unwrap());
    let (_, steps) = PARTS.iter().find(|(part, _)| *part == "long").unwrap();
    for step in &steps[1..] {
        let Runs::WhenChanged { packages, .. } = step.runs else { panic!("{} is not recorded", step.name) };
        assert!(packages.iter().all(|name| members.iter().any(|m| m.name == *name)), "{}", step.name);
    }
}
