//! Decides whether a step must run, from its last pass and the files that have changed since. Nothing here does I/O.

use std::{collections::BTreeSet, fmt};

use super::{code::Code, record::Pass};

/// Why a step must run.
#[derive(PartialEq, Eq, Debug)]
pub enum Due {
    NoPass,
    UnknownCommit,
    OtherCommand,
    OtherEnvironment,
    /// Files of its code have changed: the first of them, and how many more.
    Changed(String, usize),
}

/// A step as it would run now.
pub struct Now<'a> {
    pub command: &'a str,
    pub environment: &'a str,
    pub code: &'a Code<'a>,
}

/// `None` if the pass still holds. `changed` has the files that differ from the commit of the pass, if that is known.
pub fn decide(now: &Now, pass: Option<&Pass>, changed: Option<&BTreeSet<String>>) -> Option<Due> {
    let Some(pass) = pass else { return Some(Due::NoPass) };
    let Some(changed) = changed else { return Some(Due::UnknownCommit) };
    if pass.command != now.command {
        return Some(Due::OtherCommand);
    }
    if pass.environment != now.environment {
        return Some(Due::OtherEnvironment);
    }
    let mut files = changed.iter().filter(|file| now.code.has(file));
    Some(Due::Changed(files.next()?.clone(), files.count()))
}

impl fmt::Display for Due {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoPass => f.write_str("no pass is recorded"),
            Self::UnknownCommit => f.write_str("this clone does not have that commit"),
            Self::OtherCommand => f.write_str("its command has changed"),
            Self::OtherEnvironment => {
                f.write_str("the compiler, RUSTFLAGS or a variable MILLET_* has changed")
            }
            Self::Changed(file, 0) => write!(f, "{file} has changed"),
            Self::Changed(file, more) => write!(f, "{file} and {more} more have changed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_holds_only_while_code_command_and_environment_are_the_same() {
        let pass = Pass { commit: "c".into(), command: "true".into(), environment: "e".into() };
        let now = Now { command: "true", environment: "e", code: &Code::All };
        let (none, two) = (BTreeSet::new(), ["a".to_owned(), "b".to_owned()].into());
        let due = |now: &Now, changed| decide(now, Some(&pass), changed);
        assert_eq!(due(&now, Some(&none)), None);
        assert_eq!(due(&now, Some(&two)), Some(Due::Changed("a".into(), 1)));
        assert_eq!(due(&now, None), Some(Due::UnknownCommit));
        assert_eq!(due(&Now { command: "false", ..now }, Some(&none)), Some(Due::OtherCommand));
        assert_eq!(due(&Now { environment: "f", ..now }, Some(&none)), Some(Due::OtherEnvironment));
        assert_eq!(decide(&now, None, Some(&none)), Some(Due::NoPass));
    }
}
