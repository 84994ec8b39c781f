//! Shows a grain as it was, and compares two points of its history.

use clap::Args;
use millet_proto::admin::{
    DiffPastRequest, GrainName, HistoryPoint, PastValue, ShowPastRequest, ShowPastResponse,
    history_point::Point,
};

use crate::{
    data::difference,
    exit::Trouble,
    input::name,
    output::{Answer, Column, col},
    session::Session,
    when::parse_time,
    write::fresh_id,
};

/// An answer ends after about so many states and rows.
const VALUES: usize = 10_000;

/// An instant in a grain's history.
#[derive(Args)]
#[group(required = true, multiple = false)]
pub(super) struct At {
    /// At this time: 2026-03-01T14:30:00Z, or 15m for so long ago.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(super) at: Option<u64>,
    /// Just before the change with this number in `history list`.
    #[arg(long, value_name = "CHANGE")]
    pub(super) before: Option<u64>,
}

#[derive(Args)]
pub struct Show {
    /// Type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    #[command(flatten)]
    at: At,
    /// Only this state or table.
    #[arg(long)]
    state: Option<String>,
    /// Goes on where an answer has ended.
    #[arg(long, value_name = "TOKEN", default_value = "", hide_default_value = true)]
    token: String,
}

#[derive(Args)]
pub struct Diff {
    /// Type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    /// From this time: 2026-03-01T14:30:00Z, or 15m for so long ago.
    #[arg(long, value_name = "TIME", value_parser = parse_time, required_unless_present = "change")]
    from: Option<u64>,
    /// To this time, instead of now.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    to: Option<u64>,
    /// What the change with this number in `history list` has done.
    #[arg(long, conflicts_with_all = ["from", "to"])]
    change: Option<u64>,
    /// Only this state or table.
    #[arg(long)]
    state: Option<String>,
}

const COLUMNS: &[Column<PastValue>] = &[
    col("STATE", |value| value.state.clone()),
    col("ROW", |value| value.row.clone()),
    col("VALUE", |value| value.json.clone()),
];

impl Show {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let (mut history, at) = (session.history().await?, point(self.at.at, self.at.before));
        let (name, state, token) = (Some(self.grain.clone()), self.state.clone(), self.token.clone());
        let (mut ask, mut values) =
            (ShowPastRequest { name, at, state, token, operation_id: fresh_id() }, Vec::new());
        loop {
            let page = session.read(history.show_past(ask.clone())).await?;
            values.extend(page.values);
            ask.token = page.next_token;
            if ask.token.is_empty() || values.len() >= VALUES {
                break;
            }
        }
        let all = ShowPastResponse { values, next_token: ask.token };
        let answer =
            Answer::list(&all, &all.values, COLUMNS, |value| format!("{}{}", value.state, value.row));
        // A span before now would be another time by then.
        let at = self.at.at.map(|ms| format!("--at {ms} ")).unwrap_or_default();
        Ok(match all.next_token.as_str() {
            "" => answer,
            token => answer.note(format!("there may be more: go on with {at}--token {token}")),
        })
    }
}

impl Diff {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let (from, to) = (
            point(self.from, self.change),
            point(self.to, self.change.map(|number| number.saturating_add(1))),
        );
        let ask = DiffPastRequest { name: Some(self.grain.clone()), from, to, state: self.state.clone() };
        let found = session.read(session.history().await?.diff_past(ask)).await?;
        let names =
            found.differences.iter().map(|one| format!("{}{}{}", one.state, one.row, one.path)).collect();
        let answer = Answer::one(&found, difference::text(&found.differences, found.omitted), names)
            .rows(&found.differences);
        Ok(if found.differences.is_empty() { answer.note("nothing differs") } else { answer })
    }
}

pub(super) fn point(time_ms: Option<u64>, before: Option<u64>) -> Option<HistoryPoint> {
    time_ms.map(Point::TimeMs).or(before.map(Point::Before)).map(|point| HistoryPoint { point: Some(point) })
}
