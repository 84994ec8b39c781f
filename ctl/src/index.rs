//! `milletctl index`: lists, queries, counts, refills and drops indexes. `index_keys` has the flags that choose keys.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand, value_parser};
use millet_codec::manifest::Manifest;
use millet_proto::admin::{
    ChangeIndexRequest, ChangeIndexResponse, IndexEntry, IndexName, IndexPhase, IndexStatus,
    ListIndexesRequest, ListIndexesResponse, ListManifestsRequest, QueryIndexRequest, QueryIndexResponse,
};
use tonic::Code;

use crate::{
    exit::{Exit, Trouble},
    index_keys::{Keys, PAGE_ENTRIES, about_index},
    output::{Answer, Column, Grid, col, wide},
    progress::{Progress, once, patiently},
    session::Session,
    text::{clean, millis, parse_span, span, time, yes},
    write::{Confirmation, Once},
};

/// The most entries of one answer, which is held in memory.
const ENTRIES: u32 = 100_000;
/// Between two looks at a fill.
const POLL: Duration = Duration::from_millis(500);

/// Indexes.
#[derive(Subcommand)]
pub enum Command {
    /// The indexes of a type or of all, and how far they are filled.
    List {
        /// The full name of a type.
        #[arg(value_name = "TYPE", default_value = "", hide_default_value = true)]
        of: String,
        /// Waits until every index that a running build declares is ready.
        #[arg(long)]
        wait: bool,
        /// Waits at most this long, as in 90s or 5m, and then exits with 7.
        #[arg(long, value_name = "SPAN", value_parser = parse_span, default_value = "1h", requires = "wait")]
        timeout: Duration,
    },
    /// Entries in the order of their keys. No grain is activated.
    Query(Query),
    /// The number of entries, up to a million.
    Count {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        keys: Keys,
    },
    /// Has an index filled again. Its queries are refused until that is done.
    Refill {
        #[command(flatten)]
        which: Which,
        /// This version of the index, instead of the highest.
        #[arg(long, value_name = "N")]
        version: Option<u32>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Removes one version of an index. A node whose build has that version fills it again.
    Drop {
        #[command(flatten)]
        which: Which,
        /// Its version in `index list`.
        #[arg(long, value_name = "N")]
        version: u32,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

/// One index.
#[derive(Args)]
pub struct Which {
    /// The full name of its type.
    #[arg(value_name = "TYPE")]
    of: String,
    /// Its name in `index list`.
    name: String,
}

/// A query, and how much of it to show.
#[derive(Args)]
pub struct Query {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    keys: Keys,
    /// Begins with the highest key.
    #[arg(long)]
    reverse: bool,
    /// At most so many entries, up to 100000.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..=i64::from(ENTRIES)))]
    limit: u32,
    /// All entries. After 100000 it prints a cursor, and exits with 7.
    #[arg(long, conflicts_with = "limit")]
    all: bool,
    /// Goes on where the same query has ended.
    #[arg(
        long,
        value_name = "CURSOR",
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    cursor: String,
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. } | Self::Query(_) | Self::Count { .. })
    }
}

/// The type, name and version of an index.
type Name = (String, String, u32);

const INDEXES: &[Column<IndexStatus>] = &[
    col("TYPE", |index| name(index).0),
    col("NAME", |index| name(index).1),
    col("VERSION", |index| name(index).2.to_string()),
    col("STATE", |index| index.state.clone()),
    col("UNIQUE", |index| yes(index.is_unique)),
    col("PHASE", phase),
    wide("USED", |index| time(index.used_ms)),
    col("PROGRESS", progress),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let answer = match command {
        Command::List { of, wait: false, .. } => list(session, of).await.map(|all| listed(&all)),
        Command::List { of, wait: true, timeout } => wait(session, of, *timeout).await,
        Command::Query(command) => query(session, command).await,
        Command::Count { which, keys } => count(session, keys.request(&which.of, &which.name)).await,
        Command::Refill { which, version, confirmation } => {
            refill(session, which, *version, confirmation).await
        }
        Command::Drop { which, version, confirmation } => {
            remove(session, which, *version, confirmation).await
        }
    };
    answer.map_err(about_index)
}

async fn list(session: &Session, ty: &str) -> Result<ListIndexesResponse, Trouble> {
    session.read(session.indexes().await?.list_indexes(ListIndexesRequest { r#type: ty.into() })).await
}

fn listed(all: &ListIndexesResponse) -> Answer {
    Answer::list(all, &all.indexes, INDEXES, |index| arguments(&name(index)))
}

/// An index that no running build has never becomes ready, and a new one may not be listed yet. So the builds say what
/// to wait for.
async fn wait(session: &Session, ty: &str, limit: Duration) -> Result<Answer, Trouble> {
    let (began, mut shown) = (Instant::now(), Progress::begin());
    loop {
        let (declared, all) = (declared(session, ty).await?, list(session, ty).await?);
        let stored =
            |wanted: &Name| Vec::from_iter(all.indexes.iter().filter(|index| name(index) == *wanted));
        let is_ready = |wanted: &Name| stored(wanted).iter().any(|index| index.phase() == IndexPhase::Ready);
        let Some(first) = declared.iter().find(|wanted| !is_ready(wanted)) else { return Ok(listed(&all)) };
        let now = stored(first).pop().map(|index| format!("{}: {}", phase(index), progress(index)));
        let line =
            format!("{} is {}", arguments(first), now.as_deref().unwrap_or("not registered by a host yet"));
        if began.elapsed() >= limit {
            let waited = span(millis(limit));
            return Ok(listed(&all).note(format!("after {waited}, {line}")).exit(Exit::Unknown));
        }
        shown.show(&line);
        tokio::time::sleep(POLL).await;
    }
}

/// The indexes in the manifests of all nodes.
async fn declared(session: &Session, only: &str) -> Result<BTreeSet<Name>, Trouble> {
    let (mut builds, mut all) = (session.manifests().await?, BTreeSet::new());
    let answer = patiently(async || builds.list_manifests(ListManifestsRequest {}).await).await;
    for json in answer.map_err(|status| Trouble::of_read(&status, &session.admin))?.manifests {
        let build = Manifest::from_json(&json);
        let build = build.map_err(|why| {
            Trouble::new(Exit::Failed, why.to_string(), "use the nodes' version of milletctl")
        })?;
        for (ty, grain) in build.types.into_iter().filter(|(ty, _)| only.is_empty() || ty == only) {
            all.extend(grain.indexes.into_iter().map(|(name, index)| (ty.clone(), name, index.version)));
        }
    }
    Ok(all)
}

async fn query(session: &Session, command: &Query) -> Result<Answer, Trouble> {
    let Query { which, keys, reverse, limit, all: wants_all, cursor } = command;
    let first = QueryIndexRequest { is_reverse: *reverse, ..keys.request(&which.of, &which.name) };
    let (mut indexes, mut left) = (session.indexes().await?, if *wants_all { ENTRIES } else { *limit });
    let mut all = QueryIndexResponse { entries: Vec::new(), next_cursor: cursor.clone() };
    loop {
        let ask =
            QueryIndexRequest { cursor: all.next_cursor, limit: left.min(PAGE_ENTRIES), ..first.clone() };
        let page = session.read(indexes.query_index(ask)).await?;
        left = left.saturating_sub(page.entries.len() as u32);
        all.entries.extend(page.entries);
        all.next_cursor = page.next_cursor;
        if left == 0 || all.next_cursor.is_empty() {
            break;
        }
    }
    let rows =
        Vec::from_iter(all.entries.iter().map(|entry| (format!("{}/{}", which.of, entry.grain_key), entry)));
    let columns: [Column<(String, &IndexEntry)>; 4] = [
        col("KEY", |(_, entry)| entry.key_json.clone()),
        col("GRAIN", |(grain, _)| grain.clone()),
        col("ROW", |(_, entry)| entry.row_json.clone().unwrap_or_default()),
        col(
            "SHOWN",
            |(_, entry)| if entry.shown_json == "null" { String::new() } else { entry.shown_json.clone() },
        ),
    ];
    let names = rows.iter().map(|(grain, _)| grain.clone()).collect();
    let answer = Answer::local(Vec::new(), Grid::of(&rows, &columns), names).whole(&all).rows(&all.entries);
    Ok(match &*all.next_cursor {
        "" if rows.is_empty() => answer.note("nothing found"),
        "" => answer,
        next => {
            let exit = if *wants_all { Exit::Unknown } else { Exit::Done };
            answer.note(format!("there may be more: go on with --cursor {next}")).exit(exit)
        }
    })
}

/// It may take longer than other reads, because the node reads every entry.
async fn count(session: &Session, ask: QueryIndexRequest) -> Result<Answer, Trouble> {
    let counted = once(session.indexes().await?.count_index(ask)).await;
    let counted = counted.map_err(|status| Trouble::of_read(&status, &session.admin))?;
    let answer = Answer::one(&counted, format!("{}\n", counted.count), vec![counted.count.to_string()]);
    Ok(match counted.is_cut {
        true => answer.note("the count has stopped here; count smaller ranges of keys").exit(Exit::Unknown),
        false => answer,
    })
}

async fn refill(
    session: &Session,
    which: &Which,
    version: Option<u32>,
    confirmation: &Confirmation,
) -> Result<Answer, Trouble> {
    let (ask, subject) = which.change(session, version)?;
    confirmation
        .ask(&Once::default(), &format!("Refuse the queries of {subject} until it is filled again"))?;
    let answer = once(session.indexes().await?.refill_index(ask)).await;
    let answer =
        answer.map_err(|status| Trouble::of_write(&status, &session.admin, "see milletctl index list"))?;
    let answer = Answer::one(&answer, format!("{subject}: being filled\n"), vec![which.name.clone()]);
    Ok(answer.note(format!("`milletctl index list {} --wait` waits for the end", which.of)))
}

async fn remove(
    session: &Session,
    which: &Which,
    version: u32,
    confirmation: &Confirmation,
) -> Result<Answer, Trouble> {
    let (ask, subject) = which.change(session, Some(version))?;
    confirmation.ask(&Once::default(), &format!("Drop {subject}, and refuse its queries"))?;
    let (mut indexes, mut shown, mut has_begun) = (session.indexes().await?, Progress::begin(), false);
    loop {
        match once(indexes.drop_index(ask.clone())).await {
            Ok(ChangeIndexResponse { is_done: false }) => has_begun = true,
            Ok(ChangeIndexResponse { is_done: true }) => break,
            // A host of the type has removed the rest.
            Err(status) if has_begun && status.code() == Code::NotFound => break,
            Err(status) => {
                return Err(Trouble::of_write(&status, &session.admin, "run the same command again"));
            }
        }
        shown.show(&format!("{subject} is being dropped"));
    }
    Ok(Answer::one(
        &ChangeIndexResponse { is_done: true },
        format!("{subject}: dropped\n"),
        vec![which.name.clone()],
    ))
}

impl Which {
    /// The request of a write, and the index's name for people.
    fn change(
        &self,
        session: &Session,
        version: Option<u32>,
    ) -> Result<(ChangeIndexRequest, String), Trouble> {
        // These requests have no operation id. This only refuses the flags that no write takes.
        Once::default().id(session)?;
        let index = Some(IndexName { r#type: self.of.clone(), name: self.name.clone(), version });
        let version = version.map(|version| format!(" (version {version})")).unwrap_or_default();
        Ok((ChangeIndexRequest { index }, clean(&format!("index {}{version} of {}", self.name, self.of))))
    }
}

fn name(index: &IndexStatus) -> Name {
    let IndexName { r#type, name, version } = index.index.clone().unwrap_or_default();
    (r#type, name, version.unwrap_or_default())
}

/// The arguments that name an index in another command.
fn arguments((ty, name, version): &Name) -> String {
    format!("{ty} {name} --version {version}")
}

fn phase(index: &IndexStatus) -> String {
    index.phase().as_str_name().trim_start_matches("INDEX_PHASE_").to_lowercase()
}

fn progress(index: &IndexStatus) -> String {
    let ty = name(index).0;
    match (index.phase(), &index.reached_key, &index.marked_keys[..]) {
        (IndexPhase::Filling, Some(key), _) => format!("{} values read, up to {ty}/{key}", index.read_count),
        (IndexPhase::Filling, None, _) => format!("{} values read", index.read_count),
        (IndexPhase::Repairing, _, [only]) => format!("lacks {ty}/{only}"),
        (IndexPhase::Repairing, _, [first, ..]) => format!("lacks {ty}/{first} and others"),
        _ => String::new(),
    }
}
