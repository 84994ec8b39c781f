//! The tests of one crate, each run in a process of its own: which changes it reaches, and whether it sees one.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use millet_process::{Process, said};

use super::weave::{REACHED, SWITCH};

/// A test hangs if it takes ten times as long as without a change, and this much more.
const SPARE: Duration = Duration::from_secs(3);

/// The tests of one crate.
pub struct Suite {
    /// The crate's folder, and one for what killed tests leave behind.
    folder: PathBuf,
    scratch: PathBuf,
    /// The quickest first.
    tests: Vec<Test>,
}

#[derive(Default)]
struct Test {
    program: PathBuf,
    name: String,
    took: Duration,
    reaches: BTreeSet<usize>,
}

enum Ran {
    Passed(String),
    Failed(String),
    TooLong,
}

impl Suite {
    /// Runs every test of these programs without a change. One that takes longer than `slow` is left out.
    pub fn survey(programs: &[PathBuf], folder: &Path, scratch: &Path, slow: Duration) -> Result<Self> {
        let mut suite = Self { folder: folder.into(), scratch: scratch.into(), tests: Vec::new() };
        for program in programs {
            let list = said(Command::new(program).arg("--list"))?;
            for name in list.lines().filter_map(|line| line.strip_suffix(": test")) {
                let test = Test { program: program.clone(), name: name.into(), ..Test::default() };
                let start = Instant::now();
                match suite.run(&test, None, slow)? {
                    Ran::Passed(said) => {
                        let reaches =
                            said.lines().filter_map(|line| line.split_once(REACHED)?.1.parse().ok());
                        suite.tests.push(Test { took: start.elapsed(), reaches: reaches.collect(), ..test });
                    }
                    Ran::Failed(said) => {
                        let said: Vec<_> = said.lines().filter(|line| !line.contains(REACHED)).collect();
                        bail!("{name} fails without any change:\n{}", said.join("\n"))
                    }
                    Ran::TooLong => println!("left out, slower than {slow:?}: {name}"),
                }
            }
        }
        ensure!(!suite.tests.is_empty(), "no test has passed in {}", folder.display());
        suite.tests.sort_by_key(|test| test.took);
        Ok(suite)
    }

    /// The first test that fails or hangs twice with that switch on. Without a switch: as the programs are built now.
    pub fn sees(&self, switch: Option<usize>) -> Result<Option<String>> {
        for test in self.tests.iter().filter(|test| switch.is_none_or(|n| test.reaches.contains(&n))) {
            let run = || self.run(test, switch, 10 * test.took + SPARE);
            if matches!(run()?, Ran::Passed(_)) {
                continue;
            }
            match run()? {
                Ran::TooLong => return Ok(Some(format!("{} (hangs)", test.name))),
                Ran::Failed(_) => return Ok(Some(test.name.clone())),
                Ran::Passed(_) => {}
            }
        }
        Ok(None)
    }

    fn run(&self, test: &Test, switch: Option<usize>, limit: Duration) -> Result<Ran> {
        let mut command = Command::new(&test.program);
        command
            .args(["--exact", &test.name, "--nocapture"])
            .current_dir(&self.folder)
            .envs(switch.map(|n| (SWITCH, n.to_string())))
            .envs([("PROPTEST_RNG_SEED", "1"), ("PROPTEST_MAX_SHRINK_ITERS", "0"), ("RUST_BACKTRACE", "0")])
            .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
            .env("TMPDIR", &self.scratch);
        let mut process = Process::start(command.stdout(Stdio::null()).stderr(Stdio::piped()))?;
        let Some(ended) = process.wait(limit) else { return Ok(Ran::TooLong) };
        let [_, said] = process.output_within(limit);
        Ok(if ended.success() { Ran::Passed(said) } else { Ran::Failed(said) })
    }
}
