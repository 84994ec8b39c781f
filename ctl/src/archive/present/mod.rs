//! Carries out the verbs of `milletctl archive`.

mod archiver;
mod keys;
mod reading;
mod trouble;

pub(crate) use keys::Cipher;

use super::command::Command;
use crate::{exit::Trouble, output::Answer, session::Session};

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::Run(run) => Err(archiver::run(run, session).await),
        Command::Status(place) => reading::status(&place.url).await,
        Command::Restore(restore) => reading::restore(restore).await,
        Command::Check { moment, scratch } => reading::check(moment, scratch.as_deref()).await,
        Command::Fetch { moment, to } => reading::fetch(moment, to).await,
        Command::Keygen { to } => keys::generate(to),
        Command::Decrypt { file, identity, to } => keys::decrypt(file, identity, to),
    }
}
