//! `milletctl data`: what the stores have of grains. `export`, `import`, `refusals` and `rename` have files of their own.

pub(crate) mod difference;
mod export;
mod import;
mod lines;
mod losses;
mod refusals;
mod rename;
mod replace;
mod work;

use clap::Subcommand;
use millet_proto::admin::{
    EraseGrainRequest, GrainName, ListStoredRequest, ListStoredResponse, Page, StoredGrain,
};

use crate::{
    exit::Trouble,
    input::{name, shown},
    listing::{Paging, with_token},
    output::{Answer, Column, Done, col},
    session::Session,
    write::{Confirmation, Write},
};

/// Stored data.
#[derive(Subcommand)]
pub enum Command {
    /// The grains of a type that have a stored state, by key. They are not activated.
    List {
        /// The full name of the type.
        #[arg(value_name = "TYPE")]
        of: String,
        /// At most so many grains.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
        limit: u32,
        #[command(flatten)]
        paging: Paging,
    },
    /// Writes states, tables, reminders and messages as JSON Lines. No grain is activated.
    Export(export::Export),
    /// Checks a file of JSON Lines, and then stores it. It may be repeated.
    Import(import::Import),
    /// Moves the grains of a type to its new name, with their reminders and messages. It may be repeated.
    Rename(rename::Rename),
    /// The errors that `#[once]` methods have stored as answers. No grain is activated.
    Refusals(refusals::Choice),
    /// Removes such errors, so that retries of their requests run again. It may be repeated.
    ForgetRefusals(refusals::Forget),
    /// Removes a grain's states, rows, messages and reminders. Its activation ends first.
    Erase {
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        #[command(flatten)]
        write: Write,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

const COLUMNS: &[Column<StoredGrain>] =
    &[col("GRAIN", |grain| shown(grain.name.as_ref())), col("STATES", |grain| grain.states.join(","))];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Done, Trouble> {
    Ok(match command {
        Command::List { of, limit, paging } => list(session, of, *limit, &paging.token).await?.into(),
        Command::Export(export) => export.run(session).await?,
        Command::Import(import) => import.run(session).await?.into(),
        Command::Rename(rename) => rename.run(session).await?.into(),
        Command::Refusals(choice) => choice.list(session).await?.into(),
        Command::ForgetRefusals(forget) => forget.run(session).await?.into(),
        Command::Erase { grain, write, confirmation } => {
            let subject = shown(Some(grain));
            confirmation.ask(&write.once, &format!("Erase {subject:?} for good"))?;
            let options = write.options(session, &confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = EraseGrainRequest { name: Some(grain.clone()), options: Some(options) };
            let answer = write.send(session, &id, session.data().await?.erase_grain(ask)).await?;
            write.answer(&answer, answer.result.as_ref(), &subject).into()
        }
    })
}

async fn list(session: &Session, ty: &str, mut left: u32, token: &str) -> Result<Answer, Trouble> {
    let mut data = session.data().await?;
    let mut all = ListStoredResponse { next_token: token.into(), ..Default::default() };
    while left > 0 {
        let ask =
            ListStoredRequest { r#type: ty.into(), page: Some(Page { size: left, token: all.next_token }) };
        let part = session.read(data.list_stored(ask)).await?;
        left = if part.next_token.is_empty() { 0 } else { left.saturating_sub(part.grains.len() as u32) };
        all.grains.extend(part.grains);
        (all.next_token, all.skipped_stores) = (part.next_token, part.skipped_stores);
    }
    let answer = Answer::list(&all, &all.grains, COLUMNS, |grain| shown(grain.name.as_ref()));
    let answer = export::without(answer, &all.skipped_stores);
    Ok(with_token(answer, &all.next_token))
}
