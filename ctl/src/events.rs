//! `milletctl events`: what happened and happens, printed as it comes. A stream that breaks is taken up again
//! where it was.

use std::time::Duration;

use clap::{Args, ValueEnum};
use millet_proto::admin::{Event, EventKind, WatchEventsRequest, WatchEventsResponse};
use tonic::{Status, Streaming};

use crate::{
    exit::{Trouble, one_line},
    json,
    output::{Column, Done, Grid, Output, col, line, print, wide},
    session::Session,
    text::{some, time},
};

/// Attempts, one after another, to take a broken stream up again. A member that restarts is back by then.
const ATTEMPTS: u32 = 10;
/// Between two of them.
const PAUSE: Duration = Duration::from_secs(1);

/// Which events.
#[derive(Args)]
pub struct Events {
    /// Goes on with what comes, until ctrl-c.
    #[arg(short, long)]
    follow: bool,
    /// Only these kinds; several with commas.
    #[arg(long, value_enum, value_name = "KIND,…", value_delimiter = ',')]
    kind: Vec<Kind>,
    /// How many of those before to begin with [default: 50, with --follow 10].
    #[arg(long, value_name = "N", conflicts_with = "after", value_parser = clap::value_parser!(u32).range(..=10_000))]
    backlog: Option<u32>,
    /// Those after this revision, or behind one event of it (its index in -o json).
    #[arg(long, value_name = "REVISION[.INDEX]", value_parser = place)]
    after: Option<(u64, u32)>,
}

/// A revision, and an event of it; 0: behind all of them.
fn place(text: &str) -> Result<(u64, u32), String> {
    let (revision, index) = text.split_once('.').unwrap_or((text, "0"));
    let both = revision.parse().ok().zip(index.parse().ok());
    both.ok_or_else(|| "write a revision, or a revision and an index, as in 88190.2".into())
}

/// A kind of event.
#[derive(Clone, Copy, ValueEnum)]
pub enum Kind {
    Session,
    Lease,
    Shard,
    Leader,
    Member,
}

impl From<Kind> for EventKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Session => Self::Session,
            Kind::Lease => Self::Lease,
            Kind::Shard => Self::Shard,
            Kind::Leader => Self::Leader,
            Kind::Member => Self::Member,
        }
    }
}

const COLUMNS: &[Column<Event>] = &[
    col("REVISION", |e| e.revision.to_string()),
    col("TIME", |e| time(e.time_ms)),
    col("KIND", kind),
    col("EVENT", |e| e.what.clone()),
    col("NODE", |e| e.node_name.clone()),
    wide("SESSION", |e| some(e.session)),
    wide("GRANT", |e| some(e.grant)),
    col("SUBJECT", |e| e.subject.clone()),
    col("WHY", |e| e.why.clone()),
];
/// Rows come one by one, so that their widths are chosen before.
const WIDTHS: [usize; 9] = [9, 24, 8, 9, 12, 8, 8, 28, 0];

/// As `--kind` takes it.
fn kind(event: &Event) -> String {
    event.kind().as_str_name().trim_start_matches("EVENT_KIND_").to_lowercase()
}

pub(crate) async fn run(events: &Events, session: &Session) -> Result<Done, Trouble> {
    let backlog = events.backlog.unwrap_or(if events.follow { 10 } else { 50 });
    let (after, after_index) = events.after.unwrap_or_default();
    let mut ask = WatchEventsRequest {
        after,
        after_index,
        backlog: if events.after.is_some() { 0 } else { backlog },
        kinds: events.kind.iter().map(|kind| EventKind::from(*kind).into()).collect(),
        once: !events.follow,
    };
    let mut sheet = Sheet::new(session)?;
    let mut failed = 0;
    loop {
        let told = open(&ask, session).await;
        let status = match told {
            Ok(mut told) => follow(&mut told, &mut ask, &mut sheet, &mut failed).await?,
            Err(trouble) if failed == 0 => return Err(trouble),
            Err(trouble) => Some(Status::unavailable(trouble.what)),
        };
        let Some(status) = status else { return Ok(Done::Printed) };
        failed += 1;
        if !events.follow || failed > ATTEMPTS {
            return Err(Trouble::of_read(&status, &session.admin));
        }
        eprintln!("the stream broke ({}); taking it up again", one_line(status.message()));
        tokio::time::sleep(PAUSE).await;
    }
}

async fn open(
    ask: &WatchEventsRequest,
    session: &Session,
) -> Result<Streaming<WatchEventsResponse>, Trouble> {
    let mut cluster = session.cluster().await?;
    session.read(cluster.watch_events(ask.clone())).await
}

/// Prints until the stream ends, in order (`None`) or not.
async fn follow(
    told: &mut Streaming<WatchEventsResponse>,
    ask: &mut WatchEventsRequest,
    sheet: &mut Sheet<'_>,
    failed: &mut u32,
) -> Result<Option<Status>, Trouble> {
    loop {
        match told.message().await {
            Ok(Some(answer)) => {
                // From here on a break is taken up behind what has been printed.
                (*failed, ask.backlog) = (0, 0);
                if let Some(event) = &answer.event {
                    (ask.after, ask.after_index) = (event.revision, event.index);
                }
                if answer.gap {
                    eprintln!("some were lost here: more happened than is kept");
                }
                sheet.print(&answer)?;
            }
            Ok(None) if ask.once => return Ok(None),
            Ok(None) => return Ok(Some(Status::unavailable("it ended"))),
            Err(status) => return Ok(Some(status)),
        }
    }
}

/// Prints one event after another.
struct Sheet<'a> {
    session: &'a Session,
    picked: Vec<usize>,
    headers: bool,
}

impl<'a> Sheet<'a> {
    fn new(session: &'a Session) -> Result<Self, Trouble> {
        let form = &session.form;
        let picked = Grid::of(&[], COLUMNS).pick(&form.columns, form.output == Output::Wide)?;
        Ok(Self { session, picked, headers: form.headers && form.is_table() })
    }

    fn print(&mut self, answer: &WatchEventsResponse) -> Result<(), Trouble> {
        let Some(event) = &answer.event else { return Ok(()) };
        let row = |cells: &[String]| line(self.picked.iter().map(|i| (cells[*i].as_str(), WIDTHS[*i])));
        if std::mem::take(&mut self.headers) {
            let head: Vec<String> = COLUMNS.iter().map(|c| c.name.to_owned()).collect();
            print(&row(&head))?;
        }
        print(&match self.session.form.output {
            Output::Table | Output::Wide => {
                let grid = Grid::of(std::slice::from_ref(event), COLUMNS);
                grid.rows.first().map(|cells| row(cells)).unwrap_or_default()
            }
            // A stream of answers, one after another.
            Output::Json => format!("{:#}\n", json::of(answer)),
            Output::Jsonl => format!("{}\n", json::of(event)),
            Output::Yaml => format!("---\n{}", json::yaml(&json::of(answer))),
            Output::Name => format!("{}\n", event.revision),
        })
    }
}
