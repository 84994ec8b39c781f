//! What every write takes, and how its outcome is told.

use std::{
    collections::hash_map::RandomState,
    future::Future,
    hash::BuildHasher as _,
    io::{self, BufRead as _, IsTerminal as _},
    time::Duration,
};

use clap::{ArgAction, Args};
use millet_proto::admin::{WriteOptions, WriteResult};
use prost::{Message, Name};
use tonic::{Response, Status};

use crate::{
    exit::{Exit, Trouble},
    output::Answer,
    session::Session,
    text::{clean, millis, parse_span},
};

/// For the end of a write that was given no limit: as long as a node takes for the slowest one.
pub const LIMIT: Duration = Duration::from_secs(600);
/// What is left for the answer to arrive after the node's own limit.
const SLACK: Duration = Duration::from_secs(5);

/// What every write takes, whatever it is about.
#[derive(Args, Clone, Default)]
pub struct Once {
    /// Only the plan: what would be done, and what would refuse it.
    #[arg(long)]
    pub dry_run: bool,
    /// The same id again is answered with what the first one gave, and nothing happens twice.
    #[arg(long, value_name = "ID", value_parser = operation)]
    pub operation_id: Option<String>,
}

/// What every write to nodes, grains and shards takes.
#[derive(Args, Clone, Default)]
pub struct Write {
    #[command(flatten)]
    pub once: Once,
    /// Wait for the end; with --wait=false it goes on by itself.
    #[arg(
        long,
        value_name = "BOOL",
        default_value_t = true,
        action = ArgAction::Set,
        num_args = 0..=1,
        default_missing_value = "true",
        require_equals = true
    )]
    pub wait: bool,
    /// Wait at most this long, as in 90s or 5m; the write goes on by itself.
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    pub timeout: Option<Duration>,
    /// Refused if what it concerns has changed since this metadata revision.
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    pub if_revision: u64,
}

/// Of writes that can lose work or redundancy.
#[derive(Args, Clone, Default)]
pub struct Confirmation {
    /// Does not ask; without it, a terminal is asked.
    #[arg(long)]
    pub yes: bool,
    /// The cluster's name, where the write asks for it.
    #[arg(long, value_name = "CLUSTER", default_value = "", hide_default_value = true)]
    pub confirm: String,
}

/// As the contract wants it.
fn operation(text: &str) -> Result<String, String> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || c == '-';
    match (1..=64).contains(&text.len()) && text.chars().all(is_good) {
        true => Ok(text.to_owned()),
        false => Err("write 1 to 64 letters, digits and dashes".into()),
    }
}

impl Once {
    /// The id as sent. Without one of the caller's, one is made up here: an answer that is lost can be asked for
    /// again.
    pub fn id(&self, session: &Session) -> Result<String, Trouble> {
        if !session.form.columns.is_empty() {
            return Err(Trouble::usage("a write's answer has no columns", "leave --columns out"));
        }
        Ok(self.operation_id.clone().unwrap_or_else(fresh_id))
    }
}

/// An operation id that no other command has.
pub fn fresh_id() -> String {
    // std seeds its hashers from the system's entropy, and makes each differ.
    format!("ctl-{:016x}", RandomState::new().hash_one(std::process::id()))
}

impl Write {
    /// The options as sent.
    pub fn options(&self, session: &Session, confirm: &str) -> Result<WriteOptions, Trouble> {
        // Before anything is sent: what cannot be meant together.
        if !self.wait && self.timeout.is_some() {
            let what = "--timeout says how long to wait, and --wait=false not to";
            return Err(Trouble::usage(what, "leave one of them out"));
        }
        Ok(WriteOptions {
            operation_id: self.once.id(session)?,
            dry_run: self.once.dry_run,
            if_revision: self.if_revision,
            // 0 is the method's own limit.
            timeout_ms: if self.wait { self.timeout.map_or(0, |t| millis(t).max(1)) } else { 1 },
            confirm: confirm.to_owned(),
        })
    }

    /// How long to wait for the answer.
    pub fn limit(&self) -> Duration {
        self.timeout.unwrap_or(LIMIT) + SLACK
    }

    /// Sends a write and waits for its answer.
    pub(crate) async fn send<T>(
        &self,
        session: &Session,
        operation: &str,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Trouble> {
        let status = match tokio::time::timeout(self.limit(), answer).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => status,
            Err(_) => Status::deadline_exceeded("no answer"),
        };
        Err(Trouble::of_write(&status, &session.admin, &again(operation)))
    }

    /// The outcome: its steps; what is not done, and was to be waited for, is exit code 7.
    pub fn answer<M: Message + Name>(
        &self,
        message: &M,
        result: Option<&WriteResult>,
        subject: &str,
    ) -> Answer {
        let unknown = WriteResult::default();
        let result = result.unwrap_or(&unknown);
        let names = vec![result.operation_id.clone()];
        if self.once.dry_run {
            return Answer::one(message, planned(&result.steps, subject, result.revision), names);
        }
        let mut text: String = result.steps.iter().map(|step| format!("{}\n", clean(step))).collect();
        let end = if result.done { "done" } else { "under way" };
        text.push_str(&format!("{}: {end}\n", clean(subject)));
        let answer = Answer::one(message, text, names);
        if result.done {
            return answer;
        }
        let exit = if self.wait { Exit::Unknown } else { Exit::Done };
        answer.exit(exit).note(again(&result.operation_id))
    }
}

/// A dry run's answer.
pub fn planned(steps: &[String], subject: &str, revision: u64) -> String {
    let steps: String = steps.iter().map(|step| format!("would: {}\n", clean(step))).collect();
    format!("{steps}{}: nothing was done (dry run at revision {revision})\n", clean(subject))
}

impl Confirmation {
    /// Asks on a terminal. A script has said what it wants.
    pub fn ask(&self, once: &Once, what: &str) -> Result<(), Trouble> {
        if self.yes || once.dry_run || !io::stdin().is_terminal() {
            return Ok(());
        }
        eprint!("{what}? Write yes: ");
        let mut line = String::new();
        let read = io::stdin().lock().read_line(&mut line);
        match read {
            Ok(_) if matches!(line.trim(), "yes" | "y") => Ok(()),
            _ => {
                Err(Trouble::new(Exit::Failed, "not confirmed; nothing was done", "write yes, or take --yes"))
            }
        }
    }
}

/// What to do when the end was not seen.
pub fn again(operation: &str) -> String {
    format!("the same command with --operation-id {operation} waits on, and does nothing twice")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_id_is_what_the_contract_takes() {
        assert!(operation("drain-7").is_ok() && operation(&"x".repeat(64)).is_ok());
        for bad in ["", "a b", "ä", &"x".repeat(65)] {
            assert!(operation(bad).is_err(), "{bad}");
        }
    }
}
