//! `milletctl data import`: sends a file's lines to a node twice, first to be checked and then to be stored.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read as _, Seek as _},
    path::PathBuf,
};

use clap::Args;
use millet_core::{
    limits,
    text::{self, NotText},
};
use millet_proto::admin::ImportDataRequest;
use serde_json::json;
use tonic::{Code, Status};

use crate::{
    exit::{Exit, Trouble},
    input::shown,
    output::Answer,
    progress::{self, Progress},
    session::Session,
    text::{clean, count, size},
    write::{Confirmation, Once},
};

/// A request takes no further line after so many bytes.
const BATCH_BYTES: usize = 1024 * 1024;
/// The largest value in base64, with the rest of its line.
const LINE_BYTES: usize = limits::STATE_BYTES * 3 / 2;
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
    first_kept: Vec<String>,
}

impl Import {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let file = File::open(&self.file).map_err(|e| self.unreadable(&e))?;
        let mut sum = self.pass(session, &file, true).await?;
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
        let (mut source, mut line_count, mut done_bytes, mut sum) =
            (BufReader::new(file), 0, 0, Sum::default());
        let trouble = |status| self.trouble(session, &status, dry_run);
        while !(ask.last && ask.lines.is_empty()) {
            ask.last = fill(&mut ask.lines, &mut source, &mut line_count)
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
        Ok(sum)
    }

    fn answer(&self, Sum { written, unchanged, kept, first_kept }: Sum) -> Answer {
        let file = self.file.display().to_string();
        let value = json!({ "dryRun": self.dry_run, "file": file, "kept": kept, "unchanged": unchanged, "written": written });
        let verb = if self.dry_run { "would be written" } else { "written" };
        let text = format!(
            "{}: {} {verb}, {unchanged} unchanged, {kept} kept\n",
            clean(&file),
            count(written, "grain")
        );
        let answer = Answer::value(value, text, vec![file]);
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

/// Adds whole lines until they make a batch. True at the end of the file.
fn fill(lines: &mut String, source: &mut impl BufRead, line_count: &mut u64) -> Result<bool, String> {
    while lines.len() < BATCH_BYTES {
        let mut line = Vec::new();
        if source.take(LINE_BYTES as u64).read_until(b'\n', &mut line).map_err(|e| e.to_string())? == 0 {
            return Ok(true);
        }
        *line_count += 1;
        let why = match text::read(&line) {
            _ if line.len() == LINE_BYTES => "it is too long; write one state or row in each line",
            Err(NotText::Utf16) => "it is saved as UTF-16; save the file as UTF-8",
            Err(_) => "it is not UTF-8; unpack the file, or save it as UTF-8",
            Ok(text) => {
                lines.push_str(&text);
                continue;
            }
        };
        return Err(format!("line {line_count}: {why}"));
    }
    Ok(false)
}
