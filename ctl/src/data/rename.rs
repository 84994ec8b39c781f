//! `milletctl data rename`: exports a type under its new name, imports that, and removes the old grains (D4).
//!
//! The imported work starts last, so nothing runs under both names. Each try exports what is left under the old name.
//! The files of earlier tries are only needed to start their work.

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use millet_proto::admin::{GrainName, ImportPass, RenameTypeRequest};
use serde_json::json;

use super::{
    export::Export,
    import::Import,
    lines::{Grains, Head, TASKS},
    losses::{Accepted, Renamed, end_subscriptions, is_tried_step},
};
use crate::{
    exit::{Exit, Trouble},
    new_file::NewFile,
    output::Answer,
    progress::{Progress, patiently},
    session::Session,
    text::{clean, count},
    write::{Confirmation, Once},
};

/// The grains that one request removes.
const REMOVALS: usize = 64;
const UNREAD: &str = "add --unread, then mend it under the new name with `milletctl grain state set`";
const AGAIN: &str = "run the same command again: it does the rest, and starts the reminders and messages";

/// Which type gets which name.
#[derive(Args)]
pub struct Rename {
    /// The former name. No node may host it.
    old: String,
    /// The new name. The node that is asked must host it.
    new: String,
    /// A folder for the exported data. It is needed until the command has succeeded.
    #[arg(long, value_name = "DIR")]
    via: PathBuf,
    /// Whose states count if a grain has other values under the new name [default: the rename is refused].
    #[arg(long, value_name = "NAME")]
    prefer: Option<Side>,
    /// Also moves what the new type does not declare or cannot load.
    #[arg(long)]
    unread: bool,
    #[command(flatten)]
    accepted: Accepted,
    /// Only exports, checks and counts.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Side {
    Old,
    New,
}

/// What an export has had so far.
#[derive(Default)]
struct Seen {
    keys: BTreeSet<String>,
    /// Of `#[once]` methods.
    has_answers: bool,
    /// The key of a grain with a task whose step may have taken effect.
    tried_step: Option<String>,
    /// The highest era of reminders, with its origin as the file has it.
    era: Option<(u64, String)>,
}

impl Rename {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let (old, new, operation_id) = (self.old.clone(), self.new.clone(), Once::default().id(session)?);
        let ask = RenameTypeRequest { old, new, operation_id, ..Default::default() };
        let checked = session.read(session.data().await?.rename_type(ask.clone())).await?;
        let (roots, ask) = (checked.reminder_roots, RenameTypeRequest { revision: checked.revision, ..ask });
        let file_of = |number: usize| self.via.join(format!("{}.{number}.jsonl", self.new));
        let number = 1 + (1..).take_while(|number| file_of(*number).exists()).count();
        let Seen { keys, has_answers, tried_step, era } =
            self.export(session, &file_of(number), &roots).await?;
        let renamed = Renamed {
            old: &self.old,
            new: &self.new,
            has_history: checked.has_history,
            has_answers,
            tried_step,
            has_reminders: era.is_some(),
        };
        let (keys, feeds) = (Vec::from_iter(keys), self.accepted.check(session, &renamed).await?);
        let import = Import::of(file_of(number), self.prefer == Some(Side::Old), self.unread);
        let work_count = self.import(session, &import, true).await.map_err(|trouble| match trouble.exit {
            // An edit of the file would not help, because each try exports again.
            Exit::Usage => Trouble {
                next: format!("the line in {} names the grain; {UNREAD}", file_of(number).display()),
                ..trouble
            },
            _ => trouble,
        })?;
        let what = clean(&format!("{} from {} to {}", count(keys.len() as u64, "grain"), self.old, self.new));
        if !self.dry_run {
            self.confirmation.ask(&Once::default(), &format!("Move {what}"))?;
            // First, or the changes that the import publishes would be sent to subscribers under the old name.
            end_subscriptions(session, feeds).await?;
            self.import(session, &import, false).await?;
            remove(session, ask, &keys).await?;
            for import in (1..=number).map(|number| Import::of(file_of(number), false, false)) {
                import.work(session, &import.open()?, ImportPass::Start, &Grains::new()).await?;
            }
        }
        let verb = if self.dry_run { "would move" } else { "moved" };
        let value = json!({ "dryRun": self.dry_run, "grains": keys.len(), "work": work_count });
        Ok(Answer::value(
            value,
            format!("{verb} {what}; reminders and messages: {work_count}\n"),
            vec![self.new.clone()],
        ))
    }

    /// Returns what is under the old name.
    async fn export(&self, session: &Session, path: &Path, roots: &[GrainName]) -> Result<Seen, Trouble> {
        let disk = |e| NewFile::trouble(path, &e);
        let (part, mut out) =
            fs::create_dir_all(&self.via).and_then(|()| NewFile::create(path)).map_err(disk)?;
        let mut seen = Seen::default();
        let mut write = |lines: &str| {
            let renamed: Result<String, _> =
                lines.lines().map(|line| self.renamed(line, &mut seen)).collect();
            out.write_all(renamed?.as_bytes()).map_err(disk)
        };
        Export::whole_type(session, &self.old, path, &mut write).await?;
        // A reminder comes to another root, whose new series must be above the one that it keeps.
        for (GrainName { r#type, key }, (era, origin)) in roots.iter().zip(seen.era.iter().cycle()) {
            writeln!(out, "{}", json!({ "type": r#type, "key": key, "era": era, "origin": origin }))
                .map_err(disk)?;
        }
        out.sync_all().and_then(|()| part.place(path)).map_err(disk)?;
        Ok(seen)
    }

    /// A line of the export as it is imported, with its line break; or nothing.
    fn renamed(&self, line: &str, seen: &mut Seen) -> Result<String, Trouble> {
        let unreadable = || {
            Trouble::new(
                Exit::Failed,
                "a line of the export cannot be read",
                "use the nodes' version of milletctl",
            )
        };
        if line.starts_with(r#"{"export":"#) {
            return Ok(format!("{line}\n"));
        }
        let head = Head::of(line).ok_or_else(unreadable)?;
        // With another origin the import takes the work for new, and keeps a receipt of it.
        let origin = head.origin.as_ref().map(|cluster| format!("{cluster}/{}", self.old));
        if head.era.is_some() {
            seen.era = seen.era.take().max(head.era.zip(origin));
            return Ok(String::new());
        }
        if head.of.is_some() {
            let next = "wait until `milletctl inbox list` shows none for millet.Reminders";
            return Err(Trouble::new(
                Exit::Conflict,
                "a message that changes a reminder is still under way",
                next,
            ));
        }
        seen.has_answers |= head.table.as_deref() == Some("millet.requests") && head.rows != Some(0);
        if seen.tried_step.is_none() && head.table.as_deref() == Some(TASKS) && is_tried_step(line) {
            seen.tried_step = Some(head.grain().1);
        }
        seen.keys.insert(head.grain().1);
        let rest = line.strip_prefix(&format!(r#"{{"type":"{}""#, self.old)).ok_or_else(unreadable)?;
        let rest = match origin.zip(rest.rsplit_once(r#","origin":"#)) {
            Some((origin, (rest, _))) => format!(r#"{rest},"origin":{}}}"#, json!(origin)),
            None => rest.into(),
        };
        // A table whose removal was interrupted is empty, and must not replace its copy.
        Ok(if head.rows == Some(0) { String::new() } else { format!("{{\"type\":\"{}\"{rest}\n", self.new) })
    }

    /// Leaves the work paused. Returns how many reminders and messages it stores.
    async fn import(&self, session: &Session, import: &Import, dry_run: bool) -> Result<u64, Trouble> {
        let file = import.open()?;
        let sum = import.states(session, &file, dry_run).await?;
        if let Some(ty) = sum.type_with_rewound_tasks() {
            let what = format!(
                "--prefer old would set tasks of {ty} back, and their finished steps would run again"
            );
            let next = format!(
                "use --prefer new; or, if `milletctl task list {ty}` shows no copies of the old tasks, let those end and \
                 remove them with `milletctl grain state clear {ty}/KEY {TASKS} --any-version`"
            );
            return Err(Trouble::new(Exit::Conflict, what, next));
        }
        if sum.kept > 0 && self.prefer.is_none() {
            let what = format!(
                "other values are stored for {} under the new name; the first: {}",
                count(sum.kept, "grain"),
                sum.first_kept.join(", ")
            );
            let next =
                "keep calls away, compare with `milletctl data export`, and add --prefer old or --prefer new";
            return Err(Trouble::new(if dry_run { Exit::Conflict } else { Exit::Unknown }, what, next));
        }
        let pass = if dry_run { ImportPass::Check } else { ImportPass::Store };
        Ok(import.work(session, &file, pass, &Grains::new()).await?.written)
    }
}

async fn remove(session: &Session, mut ask: RenameTypeRequest, keys: &[String]) -> Result<(), Trouble> {
    let (mut data, mut progress) = (session.data().await?, Progress::begin());
    for (part, some) in keys.chunks(REMOVALS).enumerate() {
        progress.show(&format!("removed {} of {} under the old name", part * REMOVALS, keys.len()));
        ask.remove = some.into();
        patiently(async || data.rename_type(ask.clone()).await).await.map_err(|status| Trouble {
            exit: Exit::Unknown,
            next: AGAIN.into(),
            ..Trouble::of_read(&status, &session.admin)
        })?;
    }
    Ok(())
}
