//! `milletctl data export`: all that is stored as JSON Lines, into a file that is whole or is not there.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
};

use clap::Args;
use millet_proto::admin::{ExportDataRequest, ListKindsRequest};
use serde_json::json;

use super::{
    lines::{BEGIN, END},
    work,
};
use crate::{
    exit::{Exit, Trouble},
    listing::type_and_key,
    new_file::NewFile,
    output::{self, Answer, Done},
    progress::{Progress, patiently},
    session::Session,
    text::{clean, count},
    write::Once,
};

/// Its pages are exported as reminders, not as states.
const REMINDERS: &str = "millet.Reminders";
/// Builds before 0.1.2 export their states with what means nothing in another cluster.
const CLUSTER_TYPES: [&str; 3] = [REMINDERS, "millet.Room", "millet.User"];
const SCOPE: &str = "each state is of one instant, the whole export is not";
const OLD_NODES: &str = "without reminders, messages and users' bans: a node runs 0.1.1 or older";
const WORK_CHANGED: &str = "reminders or messages changed during the export, so a copy may miss or repeat their \
                            effects; for an exact one, export while no node hosts grains";
/// The changed tables that are named. The file marks all of them.
const NAMED: usize = 10;

/// What to export, and where to.
#[derive(Args)]
pub struct Export {
    /// Types or single grains [default: all types].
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
    /// `None` if the cluster cannot export it.
    work: Option<work::Exported>,
    has_work_changed: bool,
    /// The named types and grains of which nothing is stored.
    empty: BTreeSet<String>,
    changed_count: u64,
    changed: Vec<String>,
    skipped_stores: BTreeSet<String>,
}

impl Export {
    /// Exports one type for a file, and fails unless the export has all of it.
    pub(super) async fn whole_type(
        session: &Session,
        ty: &str,
        to: &Path,
        write: work::Sink<'_>,
    ) -> Result<(), Trouble> {
        let answer =
            Self { of: vec![ty.into()], to: Some(to.into()) }.fetch(session, write).await?.answer(to);
        match answer.exit {
            Exit::Done => Ok(()),
            _ => Err(Trouble::new(Exit::Failed, answer.notes.join("; "), "nothing was changed")),
        }
    }

    pub(super) async fn run(&self, session: &Session) -> Result<Done, Trouble> {
        let Some(path) = &self.to else {
            let answer = self.fetch(session, &mut print).await?.answer(Path::new("-"));
            answer.notes.iter().for_each(|note| output::tell(&clean(note)));
            return match answer.exit {
                Exit::Done => Ok(Done::Printed),
                exit => {
                    Err(Trouble::new(exit, "the export may be incomplete", "see above for what it lacks"))
                }
            };
        };
        let disk = |e| NewFile::trouble(path, &e);
        let (part, mut out) = NewFile::create(path).map_err(disk)?;
        let sum = self.fetch(session, &mut |lines| out.write_all(lines.as_bytes()).map_err(disk)).await?;
        out.sync_all().and_then(|()| part.place(path)).map_err(disk)?;
        Ok(sum.answer(path).into())
    }

    async fn fetch(&self, session: &Session, write: work::Sink<'_>) -> Result<Sum, Trouble> {
        let mut progress = (self.to.is_some() || !io::stdout().is_terminal()).then(Progress::begin);
        let mut show = |text: &str| progress.iter_mut().for_each(|progress| progress.show(text));
        let named = self.named();
        // Work that runs between the read of a state and its own read is in neither. Reading it twice shows that.
        let before = work::export(session, &named, &mut |_| Ok(()), &mut show).await?;
        let mut sum = Sum { empty: named.clone(), ..Sum::default() };
        write(&format!("{BEGIN}\n"))?;
        for of in self.with_states(session, before.is_some()).await? {
            sum.add_states(session, &of, write, &mut show).await?;
        }
        if before.is_some() {
            sum.work = work::export(session, &named, write, &mut show).await?;
            sum.has_work_changed = sum.work != before;
        }
        sum.empty.retain(|of| sum.work.as_ref().is_none_or(|work| !work.subjects.contains(of)));
        if sum.lacks_grain() && sum.empty == named && sum.skipped_stores.is_empty() {
            return Err(Trouble::new(
                Exit::NotFound,
                sum.nothing_stored(),
                "see what there is: milletctl data list TYPE",
            ));
        }
        write(&format!("{END}\n"))?;
        Ok(sum)
    }

    /// The arguments, without the grains whose type is among them.
    fn named(&self) -> BTreeSet<String> {
        let is_covered =
            |of: &String| of.split_once('/').is_some_and(|(ty, _)| self.of.iter().any(|all| all == ty));
        self.of.iter().filter(|of| !is_covered(of)).cloned().collect()
    }

    /// The types and grains whose states are exported.
    async fn with_states(&self, session: &Session, has_work: bool) -> Result<BTreeSet<String>, Trouble> {
        let mut subjects = self.named();
        if subjects.is_empty() {
            let kinds = session.read(session.grains().await?.list_kinds(ListKindsRequest {})).await?.kinds;
            subjects.extend(kinds.into_iter().map(|kind| kind.r#type));
            subjects.retain(|ty| has_work || !CLUSTER_TYPES.contains(&ty.as_str()));
        }
        subjects.retain(|of| !has_work || type_and_key(of).0 != REMINDERS);
        Ok(subjects)
    }
}

/// Only a terminal gets control characters escaped.
fn print(lines: &str) -> Result<(), Trouble> {
    if io::stdout().is_terminal() { output::print(lines) } else { output::print_exactly(lines) }
}

impl Sum {
    async fn add_states(
        &mut self,
        session: &Session,
        of: &str,
        write: work::Sink<'_>,
        show: &mut dyn FnMut(&str),
    ) -> Result<(), Trouble> {
        let (mut data, (ty, key)) = (session.data().await?, type_and_key(of));
        let operation_id = Once::default().id(session)?;
        let mut ask = ExportDataRequest { r#type: ty, key, token: String::new(), operation_id };
        loop {
            let part = patiently(async || data.export_data(ask.clone()).await).await;
            let part = part.map_err(|status| Trouble::of_read(&status, &session.admin))?;
            write(&part.lines)?;
            if part.states > 0 {
                self.empty.remove(of);
            }
            (self.states, self.rows) = (self.states + part.states, self.rows + part.rows);
            self.changed_count += part.changed_tables.len() as u64;
            self.changed.extend(part.changed_tables.into_iter().take(NAMED - self.changed.len()));
            self.skipped_stores.extend(part.skipped_stores);
            show(&self.text());
            ask.token = part.next_token;
            if ask.token.is_empty() {
                return Ok(());
            }
        }
    }

    /// A type without data is no mistake: the cluster knows its name.
    fn lacks_grain(&self) -> bool {
        self.empty.iter().any(|of| of.contains('/'))
    }

    fn nothing_stored(&self) -> String {
        format!("nothing is stored of {}", Vec::from_iter(self.empty.clone()).join(", "))
    }

    fn text(&self) -> String {
        let work = self.work.as_ref().map(|work| format!(", {}", work.text())).unwrap_or_default();
        format!("{}, {}{work}", count(self.states, "state"), count(self.rows, "row"))
    }

    fn answer(self, path: &Path) -> Answer {
        let (file, skipped) = (path.display().to_string(), Vec::from_iter(self.skipped_stores.clone()));
        let Self { states, rows, changed_count, .. } = self;
        let (reminders, messages) = self.work.as_ref().map(|work| (work.reminders, work.messages)).unzip();
        let value = json!({
            "changedTables": changed_count, "changedWork": self.has_work_changed, "file": file,
            "nothingStored": self.empty, "reminders": reminders, "rows": rows, "skippedStores": skipped,
            "states": states, "waitingMessages": messages,
        });
        let mut answer =
            Answer::value(value, format!("{}: {}\n", clean(&file), self.text()), vec![file]).note(SCOPE);
        if !self.empty.is_empty() {
            answer = answer.note(self.nothing_stored()).exit(if self.lacks_grain() {
                Exit::Unknown
            } else {
                Exit::Done
            });
        }
        if self.work.is_none() {
            answer = answer.note(OLD_NODES).exit(Exit::Unknown);
        } else if self.has_work_changed {
            answer = answer.note(WORK_CHANGED);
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
