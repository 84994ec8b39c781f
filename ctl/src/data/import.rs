//! `milletctl data import`: sends a file's lines to a node twice, first to be checked and then to be stored.

use std::{
    fs::File,
    io::{self, BufReader, Seek as _},
    path::PathBuf,
    time::UNIX_EPOCH,
};

use clap::Args;
use millet_proto::admin::ImportDataRequest;
use serde_json::json;
use tonic::{Code, Status};

use super::lines::Lines;
use crate::{
    exit::{Exit, Trouble},
    input::shown,
    output::{Answer, tell},
    progress::{self, Progress},
    session::Session,
    text::{clean, count, millis, size},
    write::{Confirmation, Once},
};

/// The kept grains that are named.
const NAMED: usize = 10;
const UNTOUCHED: &str = "nothing was written: correct the file, and import it again";
const PARTLY: &str = "a part may be stored: the same command again stores the rest";

/// What to import, and how.
#[derive(Args)]
pub struct Import {
    /// JSON Lines, as `data export` writes them.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Also replaces states and tables that are stored with other values.
    #[arg(long)]
    overwrite: bool,
    /// Also stores what a grain does not declare or cannot load.
    #[arg(long)]
    unread: bool,
    /// Only checks the file, and counts what would be written.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Counts grains.
#[derive(Default)]
struct Sum {
    written: u64,
    unchanged: u64,
    kept: u64,
    overdue: u64,
    first_kept: Vec<String>,
}

impl Import {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let file = File::open(&self.file).map_err(|e| self.unreadable(&e))?;
        let mut sum = self.pass(session, &file, true).await?;
        if sum.overdue > 0 {
            tell(&format!(
                "the expiry of {} in the file has passed: erased an hour after being written",
                count(sum.overdue, "grain")
            ));
        }
        if !self.dry_run {
            let how = if self.overwrite { ", replacing what is stored" } else { "" };
            self.confirmation
                .ask(&Once::default(), &format!("Write {}{how}", count(sum.written, "grain")))?;
            sum = self.pass(session, &file, false).await?;
        }
        Ok(self.answer(sum))
    }

    async fn pass(&self, session: &Session, mut file: &File, dry_run: bool) -> Result<Sum, Trouble> {
        let total = file.rewind().and_then(|()| file.metadata()).map_err(|e| self.unreadable(&e))?.len();
        let (overwrite, unread, operation_id) = (self.overwrite, self.unread, Once::default().id(session)?);
        let mut ask = ImportDataRequest { overwrite, unread, operation_id, dry_run, ..Default::default() };
        let (mut data, mut progress) = (session.data().await?, Progress::begin());
        let (mut source, mut lines, mut done_bytes, mut sum) =
            (BufReader::new(file), Lines::default(), 0, Sum::default());
        let trouble = |status| self.trouble(session, &status, dry_run);
        while !(ask.last && ask.lines.is_empty()) {
            ask.last = lines
                .fill(&mut ask.lines, &mut source, UNIX_EPOCH.elapsed().map_or(0, millis))
                .map_err(Status::invalid_argument)
                .map_err(trouble)?;
            // A repeated write could undo what a grain has saved since the first one.
            let done = match dry_run {
                true => progress::patiently(async || data.import_data(ask.clone()).await).await,
                false => progress::once(data.import_data(ask.clone())).await,
            };
            let done = done.map_err(trouble)?;
            let rest = usize::try_from(done.taken_bytes).ok().and_then(|taken| ask.lines.get(taken..));
            ask.lines = rest
                .ok_or_else(|| trouble(Status::internal("the node has taken more than was sent")))?
                .into();
            ask.token = done.next_token;
            (sum.written, sum.unchanged) = (sum.written + done.written, sum.unchanged + done.unchanged);
            sum.kept += done.kept.len() as u64;
            sum.first_kept
                .extend(done.kept.iter().take(NAMED - sum.first_kept.len()).map(|name| shown(Some(name))));
            done_bytes += done.taken_bytes;
            let verb = if dry_run { "checked" } else { "stored" };
            progress.show(&format!("{verb} {} of {}", size(done_bytes), size(total)));
        }
        Ok(Sum { overdue: lines.overdue_count, ..sum })
    }

    fn answer(&self, Sum { written, unchanged, kept, first_kept, .. }: Sum) -> Answer {
        let file = self.file.display().to_string();
        let value = json!({ "dryRun": self.dry_run, "file": file, "kept": kept, "unchanged": unchanged, "written": written });
        let verb = if self.dry_run { "would be written" } else { "written" };
        let text = format!(
            "{}: {} {verb}, {unchanged} unchanged, {kept} kept\n",
            clean(&file),
            count(written, "grain")
        );
        let mut answer = Answer::value(value, text, vec![file]);
        if self.overwrite {
            answer = answer.note("states that the file does not name stay, and so does a grain's expiry");
        }
        if kept == 0 {
            return answer;
        }
        let note = format!(
            "kept grains have other values stored, which --overwrite replaces; the first: {}",
            first_kept.join(", ")
        );
        answer.note(note).exit(if written == 0 || self.dry_run { Exit::Conflict } else { Exit::Unknown })
    }

    fn trouble(&self, session: &Session, status: &Status, dry_run: bool) -> Trouble {
        let trouble = match status.code() {
            Code::InvalidArgument => {
                Trouble::usage(status.message(), UNTOUCHED).at(self.file.display().to_string())
            }
            _ => Trouble::of_read(status, &session.admin),
        };
        if dry_run { trouble } else { Trouble { exit: Exit::Unknown, next: PARTLY.into(), ..trouble } }
    }

    fn unreadable(&self, error: &io::Error) -> Trouble {
        let next = "name a file that can be read; not a pipe, because it is read twice";
        Trouble::usage(error.to_string(), next).at(self.file.display().to_string())
    }
}
