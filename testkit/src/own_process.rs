//! A crate has one test program, so its tests share a process. A test that measures the process, or sets something
//! for all of it (a subscriber, a panic hook, a limit), runs again in a process of its own.

use std::{env, process::Command, thread};

use millet_process::{Process, piped};

/// Names the test that this process was started for.
const STARTED_FOR: &str = "MILLET_TEST_ALONE";

/// The full name of the calling test. The test harness names each test's thread after it.
///
/// # Panics
/// On a thread without a name.
pub fn test_name() -> String {
    thread::current().name().expect("called on the test's own thread").to_owned()
}

/// The command that runs one test of this program, with its output shown.
///
/// # Panics
/// If the system does not say which file this program is.
pub fn test_command(test: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("a running test has a program"));
    // With one thread the harness would begin the line that the test's first output goes to.
    command.args(["--exact", test, "--nocapture", "--test-threads=2"]).env(STARTED_FOR, test);
    command
}

/// Runs the calling test in a new process and returns true; in that process it returns false.
/// A test begins with `if ran_in_own_process() { return; }`.
///
/// # Panics
/// If the test fails there. The message has all that it printed.
#[must_use = "the test must return if it has run"]
pub fn ran_in_own_process() -> bool {
    let test = test_name();
    if env::var(STARTED_FOR).is_ok_and(|started_for| started_for == test) {
        return false;
    }
    let printed = Process::start(piped(&mut test_command(&test))).and_then(|mut process| process.finish());
    let printed = printed.unwrap_or_else(|failure| panic!("{failure}"));
    let (own, _) = printed.rsplit_once("test result: ok. 1 passed").expect("one test has this thread's name");
    print!("{own}");
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_runs_in_a_process_that_has_no_other_test() {
        if ran_in_own_process() {
            return;
        }
        assert_eq!(env::args().skip(1).take(2).collect::<Vec<_>>(), ["--exact", &test_name()]);
    }

    #[test]
    fn a_failure_there_fails_the_test() {
        match std::panic::catch_unwind(ran_in_own_process) {
            Ok(has_run) => assert!(has_run, "the body has failed"),
            Err(panic) => {
                assert!(panic.downcast_ref::<String>().unwrap().contains("the body has failed"));
                return;
            }
        }
        panic!("the failure was not seen");
    }
}
