//! `milletctl data import`: has a node check a file's lines, store its states, store its work, and then start that.
//! With `--replace` it makes two passes of `replace` instead.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, IsTerminal as _, Seek as _},
    num::NonZeroU32,
    path::PathBuf,
};

use clap::{ArgGroup, Args, ValueEnum};
use millet_proto::admin::{ImportDataRequest, ImportPass, ImportWorkRequest, ReplaceGrainRequest};
use serde_json::json;
use tonic::{Code, Status};

use super::{
    lines::{Grains, Lines, Part, Source, TASKS, consume},
    replace, work,
};
use crate::{
    exit::{Exit, Trouble},
    input::{self, shown},
    output::{Answer, tell},
    progress::{self, Progress},
    session::Session,
    text::{clean, count},
    write::{Confirmation, Once},
};

/// The kept grains that are named.
const NAMED: usize = 10;
const UNTOUCHED: &str = "nothing was written: correct the file, and import it again";
const PARTLY: &str = "a part may be stored: the same command again stores the rest";
const SKIPPED: &str = "skipped reminders and messages may have run here: they are of kept grains, or were exported \
                       from this cluster; --rerun stores them";
const HALF_BACK: &str = "newer states that the file lacks, such as a wallet's debt, stay and may not fit them; \
                         --replace leaves all of these, and --replace --rewind sets all of them back";
const TASKS_BACK: &str = "warning: this sets stored tasks back, so steps that have finished since the export \
    run again; a task whose alarm is gone waits until `milletctl task retry` or `task cancel`";
const PAUSED: &str =
    "a part may be stored, and its reminders and messages may be paused: run the same command again";

/// What to import, and how.
#[derive(Args, Default)]
#[command(group(ArgGroup::new("how").args(["overwrite", "replace"])))]
pub struct Import {
    /// JSON Lines, as `data export` writes them.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Only these types or grains of the file.
    #[arg(value_name = "TYPE[/KEY]")]
    only: Vec<String>,
    /// A file with more of them, one in each line.
    #[arg(long, value_name = "FILE")]
    grains: Option<PathBuf>,
    /// What becomes of a chosen grain that has no state in the file [default: the import is refused].
    #[arg(long, value_name = "WHAT", requires_if("clear", "replace"))]
    missing: Option<Missing>,
    /// Shows the difference, and makes each grain what the file has, in one commit: what the file lacks is removed.
    /// Reminders, messages and tasks stay as they are.
    #[arg(long, conflicts_with = "rerun")]
    replace: bool,
    /// With --replace, also sets back audits, receipts and stored answers. With --overwrite, also lowers counters and
    /// sets back tasks.
    #[arg(long, requires = "how")]
    rewind: bool,
    /// Also replaces states, tables and reminders that are stored with other values.
    #[arg(long)]
    overwrite: bool,
    /// Also stores reminders and messages that may have run in this cluster, so that they run again. They do so once
    /// for each N, which makes a retry safe.
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "1")]
    rerun: Option<NonZeroU32>,
    /// Also stores what a grain does not declare or cannot load.
    #[arg(long)]
    unread: bool,
    /// Only checks the file, and counts what would be written.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Missing {
    /// It stays as it is.
    Keep,
    /// It becomes empty, as a grain that is newer than the file was. Needs --replace.
    Clear,
}

/// Counts grains.
#[derive(Default)]
pub(super) struct Sum {
    written: u64,
    unchanged: u64,
    pub(super) kept: u64,
    overdue: u64,
    pub(super) first_kept: Vec<String>,
    rewound: BTreeSet<String>,
    has_kept_counters: bool,
    has_partitions: bool,
    /// Where the node has ended its last pass.
    token: String,
    missing: BTreeSet<String>,
    /// The kept grains, unless their work is stored all the same. Their other values may be its effect.
    without_work: Grains,
    /// `None` if the file has none.
    work: Option<work::Imported>,
}

impl Sum {
    /// A type whose stored tasks the import would overwrite. Only a dry run tells.
    pub(super) fn type_with_rewound_tasks(&self) -> Option<&str> {
        self.rewound.iter().find_map(|state| state.strip_suffix(TASKS)?.strip_suffix(' '))
    }
}

impl Import {
    /// An import of a whole file, which replaces any other value if it `prevails`.
    pub(super) fn of(file: PathBuf, prevails: bool, unread: bool) -> Self {
        Self { file, overwrite: prevails, unread, ..Self::default() }
    }

    pub(super) fn open(&self) -> Result<Source, Trouble> {
        let file = File::open(&self.file)
            .and_then(|mut file| file.rewind().map(|()| file))
            .map_err(|e| self.unreadable(&e))?;
        let listed = self.grains.as_deref().map(input::list).transpose()?.unwrap_or_default();
        Ok(Source {
            file,
            needs_types: self.missing == Some(Missing::Keep),
            chosen: listed.into_iter().map(|(_, name)| name).chain(self.only.clone()).collect(),
        })
    }

    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let file = self.open()?;
        if self.replace {
            return self.replace(session, &file).await;
        }
        let mut sum = self.states(session, &file, true).await?;
        self.refuse_missing(&sum.missing)?;
        if let Some(work) = &mut sum.work {
            *work = self.work(session, &file, ImportPass::Check, &sum.without_work).await?;
            if self.overwrite && sum.written > 0 && work.finished + work.skipped > 0 {
                let what = "reminders or messages of this file have run in this cluster, and --overwrite would undo their effects";
                let rerun = self.rerun().saturating_add(1);
                let next = format!(
                    "leave --overwrite out to finish an import, or use --rerun={rerun} to run them again"
                );
                return Err(Trouble::new(Exit::Conflict, what, next));
            }
        }
        self.guard_tasks(&sum)?;
        if !sum.rewound.is_empty() {
            let states = clean(&Vec::from_iter(sum.rewound.iter().cloned()).join(", "));
            tell(&format!("warning: this sets back what should never go back: {states}"));
            tell(HALF_BACK);
        }
        if sum.overdue > 0 {
            tell(&format!(
                "the expiry of {} in the file has passed: erased an hour after being written",
                count(sum.overdue, "grain")
            ));
        }
        if !self.dry_run {
            let how = if self.overwrite { ", replacing what is stored" } else { "" };
            let work = sum
                .work
                .map(|work| format!(" and {} of reminders and messages", count(work.written, "line")));
            let question = format!("Write {}{}{how}", count(sum.written, "grain"), work.unwrap_or_default());
            self.confirmation.ask(&Once::default(), &question)?;
            sum = match sum.has_partitions {
                // The other grains' changes must not fill the topics that the file brings.
                true => {
                    let first = self.pass((session, &file), Part::Partitions, false, Sum::default()).await?;
                    self.pass((session, &file), Part::StatesExceptPartitions, false, first).await?
                }
                false => self.states(session, &file, false).await?,
            };
            if let Some(work) = &mut sum.work {
                *work = self.work(session, &file, ImportPass::Store, &sum.without_work).await?;
                // An interrupted import may have paused the work of a grain that is kept now.
                self.work(session, &file, ImportPass::Start, &Grains::new()).await?;
            }
        }
        Ok(self.answer(sum))
    }

    async fn replace(&self, session: &Session, file: &Source) -> Result<Answer, Trouble> {
        let pass = async |dry_run: bool| {
            let (rewind, unread, operation_id) = (self.rewind, self.unread, Once::default().id(session)?);
            let ask = ReplaceGrainRequest { rewind, unread, operation_id, dry_run, ..Default::default() };
            let done = replace::Pass::new(session.data().await?, ask)
                .run(file, self.missing == Some(Missing::Clear));
            done.await.map_err(|status| self.trouble(session, &status, (!dry_run).then_some(PARTLY)))
        };
        let mut sum = pass(true).await?;
        self.refuse_missing(&sum.missing)?;
        if !self.dry_run {
            if !self.confirmation.yes && io::stdin().is_terminal() {
                sum.differences().lines().for_each(tell);
            }
            self.confirmation
                .ask(&Once::default(), &format!("Replace {}", count(sum.names.len() as u64, "grain")))?;
            sum = pass(false).await?;
        }
        Ok(sum.answer(&self.file.display().to_string(), self.dry_run))
    }

    /// A finished step runs again only if the operator has asked for that (W11).
    fn guard_tasks(&self, sum: &Sum) -> Result<(), Trouble> {
        let Some(ty) = sum.type_with_rewound_tasks() else { return Ok(()) };
        if !self.rewind {
            let what =
                format!("--overwrite would set tasks of {ty} back, and their finished steps would run again");
            return Err(Trouble::new(
                Exit::Conflict,
                what,
                "use --replace, which leaves tasks, or add --rewind",
            ));
        }
        tell(TASKS_BACK);
        Ok(())
    }

    /// `--missing` excuses only grains. A type without a line is a mistake.
    fn refuse_missing(&self, missing: &BTreeSet<String>) -> Result<(), Trouble> {
        let missing = missing.iter().filter(|name| self.missing.is_none() || input::name(name).is_err());
        let first = Vec::from_iter(missing.take(NAMED).cloned());
        let next = match first.iter().all(|name| input::name(name).is_ok()) {
            true => "for grains that are newer than the file, add --missing keep or --missing clear",
            false => "write a TYPE of the file, or TYPE/KEY as `history find -o name` prints it",
        };
        let first = first.join(", ");
        match first.is_empty() {
            true => Ok(()),
            false => Err(Trouble::new(Exit::NotFound, format!("the file has no state of {first}"), next)),
        }
    }

    fn rerun(&self) -> u32 {
        self.rerun.map_or(0, NonZeroU32::get)
    }

    /// The work of `kept` grains is only counted.
    pub(super) async fn work(
        &self,
        session: &Session,
        file: &Source,
        pass: ImportPass,
        kept: &Grains,
    ) -> Result<work::Imported, Trouble> {
        let (overwrite, rerun) = (self.overwrite, self.rerun());
        let ask = ImportWorkRequest { pass: pass.into(), overwrite, rerun, ..Default::default() };
        let trouble = |status| self.trouble(session, &status, (pass != ImportPass::Check).then_some(PAUSED));
        let mut sum = work::import(session, file, ask, Part::WorkExcept(kept), &trouble).await?;
        if !kept.is_empty() {
            let ask = ImportWorkRequest { pass: ImportPass::Check.into(), ..Default::default() };
            let left = work::import(session, file, ask, Part::WorkOf(kept), &trouble).await?;
            (sum.unchanged, sum.finished) = (sum.unchanged + left.unchanged, sum.finished + left.finished);
            sum.skipped += left.written + left.skipped;
        }
        Ok(sum)
    }

    pub(super) async fn states(
        &self,
        session: &Session,
        file: &Source,
        dry_run: bool,
    ) -> Result<Sum, Trouble> {
        self.pass((session, file), Part::States, dry_run, Sum::default()).await
    }

    /// Sends a part of the file's states, and adds to the `sum` of the earlier parts.
    async fn pass(
        &self,
        (session, file): (&Session, &Source),
        part: Part<'_>,
        dry_run: bool,
        mut sum: Sum,
    ) -> Result<Sum, Trouble> {
        let (overwrite, unread, operation_id) = (self.overwrite, self.unread, Once::default().id(session)?);
        let mut ask = ImportDataRequest { overwrite, unread, operation_id, dry_run, ..Default::default() };
        (ask.rewind, ask.token) = (self.rewind, std::mem::take(&mut sum.token));
        let (mut data, mut progress) = (session.data().await?, Progress::begin());
        let trouble = |status| self.trouble(session, &status, (!dry_run).then_some(PARTLY));
        let mut lines = Lines::new(file, part).map_err(trouble)?;
        while !(ask.last && ask.lines.is_empty()) {
            ask.last = lines.fill(&mut ask.lines).map_err(trouble)?;
            // A repeated write could undo what a grain has saved since the first one.
            let done = match dry_run {
                true => progress::patiently(async || data.import_data(ask.clone()).await).await,
                false => progress::once(data.import_data(ask.clone())).await,
            };
            let done = done.map_err(trouble)?;
            consume(&mut ask.lines, done.taken_bytes).map_err(trouble)?;
            ask.token = done.next_token;
            (sum.written, sum.unchanged) = (sum.written + done.written, sum.unchanged + done.unchanged);
            sum.rewound.extend(done.rewound);
            sum.has_kept_counters |= done.counters_kept;
            sum.kept += done.kept.len() as u64;
            sum.first_kept
                .extend(done.kept.iter().take(NAMED - sum.first_kept.len()).map(|name| shown(Some(name))));
            sum.without_work.extend(
                done.kept.into_iter().filter(|_| self.rerun.is_none()).map(|name| (name.r#type, name.key)),
            );
            let verb = if dry_run { "checked" } else { "stored" };
            progress.show(&format!("{verb} {}", lines.progress()));
        }
        Ok(Sum {
            missing: lines.unseen,
            has_partitions: lines.has_partitions,
            token: ask.token,
            overdue: lines.overdue_count,
            work: (lines.omitted_count > 0).then(Default::default),
            ..sum
        })
    }

    fn answer(
        &self,
        Sum { written, unchanged, kept, first_kept, work, has_kept_counters, .. }: Sum,
    ) -> Answer {
        let file = self.file.display().to_string();
        let mut value = json!({ "dryRun": self.dry_run, "file": file, "kept": kept, "unchanged": unchanged, "written": written });
        let verb = if self.dry_run { "would be written" } else { "written" };
        let mut text = format!(
            "{}: {} {verb}, {unchanged} unchanged, {kept} kept\n",
            clean(&file),
            count(written, "grain")
        );
        if let Some(work @ work::Imported { written, unchanged, finished, skipped }) = &work {
            text += &format!(
                "reminders and messages: {written} {verb}, {unchanged} unchanged, {finished} finished, {skipped} skipped\n"
            );
            value["work"] = json!(work);
        }
        let (mut answer, work) = (Answer::value(value, text, vec![file]), work.unwrap_or_default());
        let incomplete =
            if written + work.written == 0 || self.dry_run { Exit::Conflict } else { Exit::Unknown };
        if work.skipped > 0 {
            answer = answer.note(SKIPPED).exit(incomplete);
        }
        if self.overwrite && written > 0 && work.finished + work.skipped > 0 {
            let rerun = self.rerun().saturating_add(1);
            let note = format!(
                "reminders or messages ran during the import, which may have undone their effects; repeat it with --rerun={rerun}"
            );
            answer = answer.note(note).exit(Exit::Unknown);
        }
        if self.overwrite {
            answer = answer.note("states that the file does not name stay, and so does a grain's expiry");
        }
        if has_kept_counters {
            answer = answer
                .note("counters and sequences of ids go down only with --rewind, so some stay")
                .exit(incomplete);
        }
        if kept == 0 {
            return answer;
        }
        let note = format!(
            "kept grains have other values stored, which --overwrite replaces; the first: {}",
            first_kept.join(", ")
        );
        answer.note(note).exit(incomplete)
    }

    /// `after_writes` is the advice in a pass that writes.
    fn trouble(&self, session: &Session, status: &Status, after_writes: Option<&str>) -> Trouble {
        let trouble = match status.code() {
            Code::InvalidArgument => {
                Trouble::usage(status.message(), UNTOUCHED).at(self.file.display().to_string())
            }
            Code::Unimplemented => Trouble {
                next: "upgrade all nodes, and name the admin listener of one".into(),
                ..Trouble::of_read(status, &session.admin)
            },
            _ => Trouble::of_read(status, &session.admin),
        };
        match after_writes {
            Some(next) => Trouble { exit: Exit::Unknown, next: next.into(), ..trouble },
            None => trouble,
        }
    }

    fn unreadable(&self, error: &io::Error) -> Trouble {
        let next = "name a file that can be read; not a pipe, because it is read more than once";
        Trouble::usage(error.to_string(), next).at(self.file.display().to_string())
    }
}
