//! `milletctl grain state`: what is stored of a grain, whether or not the grain can load it.

use std::{
    io::{self, IsTerminal as _},
    path::PathBuf,
};

use clap::{Args, Subcommand};
use millet_core::limits;
use millet_proto::admin::{
    ClearStateRequest, GetStateRequest, GetStateResponse, GrainName, SetStateRequest, StoredState,
};

use crate::{
    exit::{Exit, Trouble},
    input::{json, name, shown},
    output::{Answer, Column, col},
    session::Session,
    text::clean,
    write::{Confirmation, Write},
};

/// What concerns stored states.
#[derive(Subcommand)]
pub enum Command {
    /// The states of a grain with version and size, or one of them as it is stored.
    Get {
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        /// The state to print whole.
        #[arg(value_name = "STATE", default_value = "", hide_default_value = true)]
        state: String,
        /// Into a new file instead, byte by byte.
        #[arg(long, value_name = "FILE", requires = "state")]
        to: Option<PathBuf>,
    },
    /// Replaces a state. The grain's activation ends first, and the next one loads what is written.
    Set {
        #[command(flatten)]
        target: Target,
        /// The state as JSON; @FILE: from a file; -: from standard input.
        #[arg(value_name = "JSON")]
        value: String,
        /// Also if the grain cannot load it.
        #[arg(long)]
        unread: bool,
    },
    /// Clears a state: the grain begins anew with its default.
    Clear(Target),
}

/// Which state, and how.
#[derive(Args, Clone)]
pub struct Target {
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    #[arg(value_name = "STATE")]
    state: String,
    /// The version to replace, as `grain state get` shows it; refused if another one is stored.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<u64>,
    /// Whatever is stored, also what was saved since you looked.
    #[arg(long, conflicts_with = "if_version")]
    any_version: bool,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    confirmation: Confirmation,
}

const STATES: &[Column<StoredState>] = &[
    col("STATE", |s| s.name.clone()),
    col("VERSION", |s| s.version.to_string()),
    col("BYTES", |s| if s.stored { s.bytes.to_string() } else { String::new() }),
    col("PROBLEM", |s| s.problem.clone()),
];

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Get { .. })
    }
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::Get { grain, state, to } => {
            let mut grains = session.grains().await?;
            let ask = GetStateRequest { name: Some(grain.clone()), state: state.clone() };
            let found = session.read(grains.get_state(ask)).await?;
            if state.is_empty() {
                return Ok(Answer::list(&found, &found.states, STATES, |s| s.name.clone()));
            }
            one(&found, &format!("{} {state}", shown(Some(grain))), to.as_ref())
        }
        Command::Set { target, value, unread } => {
            target.meant()?;
            let value = json(value, limits::STATE_BYTES)?.into_owned();
            target.confirm(&format!("Replace {} with {} bytes", target.subject(), value.len()))?;
            let options = target.write.options(session, &target.confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = SetStateRequest {
                name: Some(target.grain.clone()),
                state: target.state.clone(),
                value: value.into(),
                if_version: target.if_version,
                unread: *unread,
                options: Some(options),
                any_version: target.any_version,
            };
            let mut grains = session.grains().await?;
            let answer = target.write.send(session, &id, grains.set_state(ask)).await?;
            Ok(target.write.answer(&answer, answer.result.as_ref(), &target.subject()))
        }
        Command::Clear(target) => {
            target.meant()?;
            target.confirm(&format!("Clear {}", target.subject()))?;
            let options = target.write.options(session, &target.confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = ClearStateRequest {
                name: Some(target.grain.clone()),
                state: target.state.clone(),
                if_version: target.if_version,
                options: Some(options),
                any_version: target.any_version,
            };
            let mut grains = session.grains().await?;
            let answer = target.write.send(session, &id, grains.clear_state(ask)).await?;
            Ok(target.write.answer(&answer, answer.result.as_ref(), &target.subject()))
        }
    }
}

impl Target {
    fn subject(&self) -> String {
        format!("{} {}", shown(Some(&self.grain)), self.state)
    }
    /// Before anybody is asked: which version may go.
    fn meant(&self) -> Result<(), Trouble> {
        if self.if_version.is_some() || self.any_version {
            return Ok(());
        }
        let next = format!(
            "see it with: milletctl grain state get {}; then add --if-version VERSION, or --any-version",
            shown(Some(&self.grain))
        );
        Err(Trouble::usage("which version is to be replaced was not said", next))
    }
    fn confirm(&self, what: &str) -> Result<(), Trouble> {
        self.confirmation.ask(&self.write.once, what)
    }
}

/// One state, whole.
fn one(found: &GetStateResponse, subject: &str, to: Option<&PathBuf>) -> Result<Answer, Trouble> {
    let state = found.states.first().cloned().unwrap_or_default();
    let Some(value) = &state.value else {
        let answer = Answer::one(found, String::new(), vec![state.name.clone()]);
        return Ok(answer.note(format!("{subject}: nothing is stored")).exit(Exit::NotFound));
    };
    let mut text = String::from_utf8_lossy(value).into_owned() + "\n";
    if let Some(path) = to {
        write_new(path, value)?;
        text = String::new();
    } else if io::stdout().is_terminal() {
        text = clean(text.trim_end()) + "\n";
    }
    let mut answer = Answer::one(found, text, vec![state.name.clone()]);
    if let Some(path) = to {
        answer = answer.note(format!("{}: {} bytes, version {}", path.display(), value.len(), state.version));
    }
    Ok(if state.problem.is_empty() {
        answer
    } else {
        answer.note(format!("its grain cannot load it: {}", state.problem))
    })
}

fn write_new(path: &PathBuf, value: &[u8]) -> Result<(), Trouble> {
    let made = std::fs::File::create_new(path).and_then(|mut file| io::Write::write_all(&mut file, value));
    made.map_err(|e| {
        Trouble::usage(format!("{}: {e}", path.display()), "name a new file that can be written")
    })
}
