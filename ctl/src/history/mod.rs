//! `milletctl history`: `search` lists and finds changes; `past` shows and compares. `restore` puts grains back, and
//! `sides` is its guard.

mod past;
mod restore;
mod search;
mod sides;

use clap::Subcommand;

use crate::{exit::Trouble, output::Answer, session::Session};

/// The history of grains.
#[derive(Subcommand)]
pub enum Command {
    /// A grain's changes with their causes, the newest first.
    List(search::List),
    /// The grains of a type that a method or a build has changed.
    Find(search::Find),
    /// A grain's states and rows as they were.
    Show(past::Show),
    /// What has changed in a grain between two times, or by one change.
    Diff(past::Diff),
    /// Shows the difference, and puts grains back, each in one commit. That can be undone too.
    Restore(restore::Restore),
}

impl Command {
    pub fn is_read(&self) -> bool {
        !matches!(self, Self::Restore(_))
    }
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::List(list) => list.run(session).await,
        Command::Find(find) => find.run(session).await,
        Command::Show(show) => show.run(session).await,
        Command::Diff(diff) => diff.run(session).await,
        Command::Restore(restore) => restore.run(session).await,
    }
}
