//! `milletctl data export`: stored states and tables as JSON Lines, into a file that is whole or is not there.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
};

use clap::Args;
use millet_proto::admin::{ExportDataRequest, ListKindsRequest};
use serde_json::json;

use super::lines::{BEGIN, END};
use crate::{
    exit::{Exit, Trouble},
    inbox,
    new_file::NewFile,
    output::{self, Answer, Done},
    progress::{Progress, patiently},
    session::Session,
    text::{clean, count},
    write::Once,
};

/// Their states name sessions and activations of this cluster, which mean nothing in another.
const CLUSTER_TYPES: [&str; 3] = ["millet.Reminders", "millet.Room", "millet.User"];
const SCOPE: &str =
    "each state is of one instant, the whole export is not; it has no reminders and no waiting messages";
/// The changed tables that are named. The file marks all of them.
const NAMED: usize = 10;

/// What to export, and where to.
#[derive(Args)]
pub struct Export {
    /// Types or single grains [default: all types but Millet's reminders, rooms and users].
    #[arg(value_name = "TYPE[/KEY]")]
    of: Vec<String>,
    /// A new file, for its owner only [default: standard output].
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

#[derive(Default)]
struct Sum {
    states: u64,
    rows: u64,
    message_count: u64,
    changed_count: u64,
    changed: Vec<String>,
    skipped_stores: BTreeSet<String>,
}

impl Export {
    pub(super) async fn run(&self, session: &Session) -> Result<Done, Trouble> {
        let Some(path) = &self.to else {
            let answer = self.fetch(session, &mut print).await?.answer(Path::new("-"));
            answer.notes.iter().for_each(|note| output::tell(&clean(note)));
            return match answer.exit {
                Exit::Done => Ok(Done::Printed),
                exit => Err(Trouble::new(
                    exit,
                    "the export may be incomplete",
                    "copy those stores with their own tools",
                )),
            };
        };
        let disk = |e| NewFile::trouble(path, &e);
        let (part, mut out) = NewFile::create(path).map_err(disk)?;
        let sum = self.fetch(session, &mut |lines| out.write_all(lines.as_bytes()).map_err(disk)).await?;
        out.sync_all().and_then(|()| part.place(path)).map_err(disk)?;
        Ok(sum.answer(path).into())
    }

    async fn fetch(
        &self,
        session: &Session,
        write: &mut dyn FnMut(&str) -> Result<(), Trouble>,
    ) -> Result<Sum, Trouble> {
        let (mut data, mut sum) = (session.data().await?, Sum::default());
        let mut progress = (self.to.is_some() || !io::stdout().is_terminal()).then(Progress::begin);
        write(&format!("{BEGIN}\n"))?;
        let subjects = self.subjects(session).await?;
        for of in &subjects {
            let (ty, key) =
                of.split_once('/').map_or((&of[..], None), |(ty, key)| (ty, Some(key.to_owned())));
            let operation_id = Once::default().id(session)?;
            let mut ask = ExportDataRequest { r#type: ty.into(), key, token: String::new(), operation_id };
            loop {
                let part = patiently(async || data.export_data(ask.clone()).await).await;
                let part = part.map_err(|status| Trouble::of_read(&status, &session.admin))?;
                write(&part.lines)?;
                (sum.states, sum.rows) = (sum.states + part.states, sum.rows + part.rows);
                sum.changed_count += part.changed_tables.len() as u64;
                sum.changed.extend(part.changed_tables.into_iter().take(NAMED - sum.changed.len()));
                sum.skipped_stores.extend(part.skipped_stores);
                progress.iter_mut().for_each(|progress| progress.show(&sum.text()));
                ask.token = part.next_token;
                if ask.token.is_empty() {
                    break;
                }
            }
        }
        for of in if self.of.is_empty() { [String::new()].into() } else { subjects } {
            sum.message_count += inbox::message_count(session, &of).await?;
        }
        write(&format!("{END}\n"))?;
        Ok(sum)
    }

    async fn subjects(&self, session: &Session) -> Result<BTreeSet<String>, Trouble> {
        if !self.of.is_empty() {
            let is_covered =
                |of: &String| of.split_once('/').is_some_and(|(ty, _)| self.of.iter().any(|all| all == ty));
            return Ok(self.of.iter().filter(|of| !is_covered(of)).cloned().collect());
        }
        let kinds = session.read(session.grains().await?.list_kinds(ListKindsRequest {})).await?.kinds;
        Ok(kinds
            .into_iter()
            .map(|kind| kind.r#type)
            .filter(|ty| !CLUSTER_TYPES.contains(&ty.as_str()))
            .collect())
    }
}

/// Only a terminal gets control characters escaped.
fn print(lines: &str) -> Result<(), Trouble> {
    if io::stdout().is_terminal() { output::print(lines) } else { output::print_exactly(lines) }
}

impl Sum {
    fn text(&self) -> String {
        format!("{}, {}", count(self.states, "state"), count(self.rows, "row"))
    }

    fn answer(self, path: &Path) -> Answer {
        let (file, skipped) = (path.display().to_string(), Vec::from_iter(self.skipped_stores.clone()));
        let Self { states, rows, changed_count, message_count, .. } = self;
        let value = json!({ "changedTables": changed_count, "file": file, "rows": rows, "skippedStores": skipped, "states": states, "waitingMessages": message_count });
        let mut answer =
            Answer::value(value, format!("{}: {}\n", clean(&file), self.text()), vec![file]).note(SCOPE);
        if message_count > 0 {
            let messages = count(message_count, "waiting message");
            answer = answer
                .note(format!("without {messages}, whose effects it may lack: see milletctl inbox list"));
        }
        if changed_count > 0 {
            let (tables, first) = (count(changed_count, "table"), self.changed.join(", "));
            answer = answer.note(format!(
                "{tables} changed while being read, marked \"changed\":true; the first: {first}"
            ));
        }
        without(answer, &skipped)
    }
}

/// Says which stores are not in an answer.
pub(super) fn without(answer: Answer, stores: &[String]) -> Answer {
    let note = |store| format!("without the store {store:?}: it does not implement `scan`");
    stores.iter().fold(answer, |answer, store| answer.note(note(store)).exit(Exit::Unknown))
}
