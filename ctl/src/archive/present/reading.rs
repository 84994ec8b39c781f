//! The verbs that read an archive: its status, a restore, a check and a fetch.

use std::{
    io::{BufWriter, Write as _},
    path::Path,
    time::Duration,
};

use millet_archive::{Bucket, Error, NewCluster, Restored, Source, Span};
use millet_world::private::{self, Scratch};
use serde_json::json;

use super::{keys, trouble};
use crate::{
    archive::command::{Moment, Restore},
    exit::{Exit, Trouble},
    new_file::NewFile,
    output::{Answer, Column, Grid, col, fields},
    progress::watching,
    text::{clean, count, time},
};

/// The file in the new data directory that lists what the dropped log held.
const REPORT: &str = "dropped.json";
/// A list on the screen has so many lines.
const SHOWN: usize = 20;

const SPANS: &[Column<(String, Span)>] = &[
    col("CLUSTER", |(cluster, _)| cluster.clone()),
    col("FROM", |(_, span)| time(span.from_ms)),
    col("UNTIL", |(_, span)| time(span.until_ms)),
    col("IS", |(_, span)| if span.is_restorable { "restorable" } else { "gap" }.into()),
];

pub(super) async fn status(url: &str) -> Result<Answer, Trouble> {
    let clusters = async { Bucket::open(url)?.clusters().await }.await.map_err(|e| trouble::of(&e, url))?;
    let spans = clusters
        .iter()
        .flat_map(|(name, catalog)| catalog.spans().into_iter().map(|span| (name.clone(), span)));
    let spans = Vec::from_iter(spans);
    let row = |(cluster, span): &(String, Span)| json!({ "cluster": cluster, "from_ms": span.from_ms, "until_ms": span.until_ms, "is_restorable": span.is_restorable });
    let names = clusters.iter().map(|(name, _)| name.clone()).collect();
    let mut answer = Answer::local(spans.iter().map(row).collect(), Grid::of(&spans, SPANS), names);
    for (name, _) in clusters.iter().filter(|(_, catalog)| catalog.base_count() == 0) {
        answer = answer.note(format!("{name} has no base yet, so none of its moments can be restored"));
    }
    Ok(if spans.is_empty() {
        answer.note("nothing can be restored from here").exit(Exit::NotFound)
    } else {
        answer
    })
}

pub(super) async fn restore(restore: &Restore) -> Result<Answer, Trouble> {
    let new = NewCluster {
        dir: restore.data_dir.clone(),
        addr: restore.addr.clone(),
        name: restore.name.clone().unwrap_or_default(),
        ttl: Duration::from_millis(restore.ttl_ms.unwrap_or(0)),
        generation: restore.generation,
        brought_back: restore.bring_back.clone(),
    };
    let (made, report) = (make(&restore.moment, new).await?, restore.data_dir.join(REPORT));
    let next = format!(
        "start a node with node.data_dir = {:?}, then add two members with `milletctl meta add`, the first with --standby",
        restore.data_dir
    );
    let lists = lists(&made);
    let text = format!("{}{lists}", summary(&made, &[("cluster", made.cluster.clone()), ("next", next)]));
    let answer = warned(Answer::value(json!(made), text, vec![made.cluster.clone()]), &made);
    if lists.is_empty() {
        return Ok(answer);
    }
    Ok(match private::create(&report).and_then(|mut file| writeln!(file, "{:#}", json!(made))) {
        Ok(()) => answer
            .note(format!("the whole lists are in {}; act on them before players come in", report.display())),
        Err(e) => answer
            .note(format!("the restore is whole, but {} is not written: {e}", report.display()))
            .exit(Exit::Unknown),
    })
}

pub(super) async fn check(moment: &Moment, scratch: Option<&Path>) -> Result<Answer, Trouble> {
    let parent = scratch.map_or_else(std::env::temp_dir, Path::to_owned);
    let folder = Scratch::new(&parent, "millet-check-").map_err(|e| no_room(&parent, &e))?;
    let (name, ttl, generation, brought_back) = Default::default();
    let new = NewCluster {
        dir: folder.path().into(),
        addr: "127.0.0.1:7400".into(),
        name,
        ttl,
        generation,
        brought_back,
    };
    // A scheduled check follows the cluster that writes now.
    let url = &moment.place.url;
    let clusters = async { Bucket::open(url)?.clusters().await }.await.map_err(|e| trouble::of(&e, url))?;
    let from = moment.from.clone().or(clusters.into_iter().next().map(|(name, _)| name));
    let made = make(&Moment { from, ..moment.clone() }, new).await?;
    let value = json!({ "reached_ms": made.moment.reached_ms, "values": made.values, "passed_over": made.moment.passed_over });
    let answer = Answer::value(value, summary(&made, &[("check", "it was restored".into())]), Vec::new());
    // The next unusable object may have no way around it.
    Ok(warned(answer, &made).exit(if made.moment.passed_over.is_empty() {
        Exit::Done
    } else {
        Exit::Unknown
    }))
}

pub(super) async fn fetch(moment: &Moment, to: &Path) -> Result<Answer, Trouble> {
    let disk = |e| NewFile::trouble(to, &e);
    let (part, out) = NewFile::create(to).map_err(disk)?;
    let parent = to.parent().unwrap_or(Path::new("."));
    let scratch = Scratch::new(parent, "millet-fetch-").map_err(|e| no_room(parent, &e))?;
    let (at_ms, folder) = (moment.at, scratch.path().to_owned());
    let fetched = read(moment, move |source| {
        let fetched = source.fetch(at_ms, &folder, BufWriter::new(&out))?;
        Ok(out.sync_all().map(|()| fetched)?)
    });
    let fetched = fetched.await?;
    part.place(to).map_err(disk)?;
    let (file, reached) = (to.display().to_string(), time(fetched.reached_ms));
    let value = json!({ "file": file, "reached_ms": fetched.reached_ms });
    let answer = Answer::value(value, format!("{}: the state of {reached}\n", clean(&file)), vec![file]);
    Ok(fetched.passed_over.iter().fold(answer, |answer, why| answer.note(format!("warning: {why}"))))
}

fn no_room(folder: &Path, error: &std::io::Error) -> Trouble {
    Trouble::new(Exit::Failed, error.to_string(), "name a folder that exists, with room")
        .at(folder.display().to_string())
}

async fn make(moment: &Moment, new: NewCluster) -> Result<Restored, Trouble> {
    // It is removed here, so that an interruption removes it too.
    let scratch =
        new.prepare().map_err(|e| Trouble::new(Exit::Failed, e.to_string(), "nothing was overwritten"))?;
    let (at_ms, folder) = (moment.at, scratch.path().to_owned());
    read(moment, move |source| source.restore(at_ms, new, &folder)).await
}

/// Opens the archive, and does the work on a thread while its progress is shown.
async fn read<T: Send + 'static>(
    moment: &Moment,
    work: impl FnOnce(Source) -> Result<T, Error> + Send + 'static,
) -> Result<T, Trouble> {
    let (url, keys) = (&moment.place.url, keys::identities(moment.identity.as_deref())?);
    let done = async {
        let source = Source::open(&Bucket::open(url)?, moment.from.as_deref(), keys).await?;
        let progress = source.progress.clone();
        let look = || std::future::ready(Some(progress.lock().clone()));
        watching(tokio::task::spawn_blocking(move || work(source)), look)
            .await
            .map_err(std::io::Error::other)?
    };
    done.await.map_err(|e| trouble::of(&e, url))
}

fn summary(made: &Restored, more: &[(&str, String)]) -> String {
    let reached = format!("{}, entry {}", time(made.moment.reached_ms), made.moment.entry);
    let dropped = format!("all after that, until {}", time(made.newest_ms));
    let dropped = if made.moment.reached_ms < made.newest_ms { dropped } else { String::new() };
    fields(
        &[&[("reached", reached), ("dropped", dropped), ("state", count(made.values, "value"))], more]
            .concat(),
    )
}

/// What the dropped log held.
fn lists(Restored { dropped, .. }: &Restored) -> String {
    let pairs =
        |pairs: &[(String, String)]| pairs.iter().map(|(name, what)| format!("{name}: {what}")).collect();
    let bans =
        dropped.bans.iter().map(|(name, ban)| format!("{name} until {}: {}", time(ban.until_ms), ban.reason));
    let lists: [(&str, Vec<String>); _] = [
        ("erased again", dropped.erased.clone()),
        ("users whom the kit erases again at the start", dropped.erased_users.clone()),
        ("erased, but back", pairs(&dropped.not_erased)),
        ("bans that are lost; set them again", bans.collect()),
        ("receipts that are lost with their goods", pairs(&dropped.receipts)),
    ];
    let mut text = String::new();
    for (title, lines) in lists.iter().filter(|(_, lines)| !lines.is_empty()) {
        text += &format!("\n{title} ({}):\n", lines.len());
        text.extend(lines.iter().take(SHOWN).map(|line| format!("  {}\n", clean(line))));
    }
    text
}

fn warned(answer: Answer, made: &Restored) -> Answer {
    let passed = made.moment.passed_over.iter().map(|why| format!("{why}; other objects took its place"));
    let unread = made.unread.iter().map(|span| {
        format!("the log {span} is not in the archive, so its erasures, bans, receipts and ids are not known")
    });
    let moved =
        made.moved_to.iter().map(|database| format!("the state is in {database}, and is not restored here"));
    passed.chain(unread).chain(moved).fold(answer, |answer, why| answer.note(format!("warning: {why}")))
}
