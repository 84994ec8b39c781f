//! Shows a grain as it was, compares two points of its history, and restores it.

use std::io::{IsTerminal as _, stdin};

use clap::Args;
use millet_proto::admin::{
    DiffPastRequest, GrainName, HistoryPoint, PastValue, RestoreGrainRequest, RestoreGrainResponse,
    ShowPastRequest, ShowPastResponse, WriteOptions, history_point::Point,
};

use super::when::parse_time;
use crate::{
    data::difference,
    exit::{Exit, Trouble},
    input::{name, shown},
    output::{Answer, Column, col, fields, tell},
    session::Session,
    write::{Confirmation, Write, fresh_id},
};

/// An answer ends after about so many states and rows.
const VALUES: usize = 10_000;

/// An instant in a grain's history.
#[derive(Args)]
#[group(required = true, multiple = false)]
struct At {
    /// At this time: 2026-03-01T14:30:00Z, or 15m for so long ago.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<u64>,
    /// Just before the change with this number in `history list`.
    #[arg(long, value_name = "CHANGE")]
    before: Option<u64>,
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

#[derive(Args)]
pub struct Restore {
    /// Type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    #[command(flatten)]
    at: At,
    /// Also undoes this grain's side of trades, sends and receipts. Goods may then exist twice, or be lost.
    #[arg(long)]
    one_sided: bool,
    /// Refused unless this is the number of the grain's last change.
    #[arg(long, value_name = "CHANGE")]
    if_change: Option<u64>,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    confirmation: Confirmation,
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

impl Restore {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let Self { grain, at, one_sided, write, confirmation, .. } = self;
        let (mut history, options) =
            (session.history().await?, write.options(session, &confirmation.confirm)?);
        let ask = |dry_run, if_change| RestoreGrainRequest {
            name: Some(grain.clone()),
            at: point(at.at, at.before),
            options: Some(WriteOptions { dry_run, ..options.clone() }),
            one_sided: *one_sided,
            if_change,
        };
        let (dry_run, subject) = (options.dry_run, shown(Some(grain)));
        let mut plan =
            session.read(history.restore_grain(ask(true, self.if_change.filter(|_| dry_run)))).await?;
        tell(preview(&plan).trim_end());
        let has_other_side = plan.others.len() + plan.with_receipts.len() > 0;
        if dry_run && has_other_side && !plan.differences.is_empty() && !one_sided {
            return Err(Trouble::new(
                Exit::Failed,
                "this undoes one side of a trade, a send, a receipt or a #[once] method, and could double or lose goods",
                "repair it with a method instead, or add --one-sided",
            ));
        }
        if !dry_run {
            confirmation.ask(&write.once, &format!("Restore {subject:?}"))?;
            // A person has agreed to this very difference.
            let seen = (!confirmation.yes && stdin().is_terminal()).then_some(plan.last_change);
            let sent = history.restore_grain(ask(false, self.if_change.or(seen)));
            plan.result = write.send(session, &options.operation_id, sent).await?.result;
        }
        Ok(write.answer(&plan, plan.result.as_ref(), &subject))
    }
}

fn preview(plan: &RestoreGrainResponse) -> String {
    let receipts = Vec::from_iter(plan.with_receipts.iter().map(u64::to_string));
    let facts = fields(&[
        ("last change", plan.last_change.to_string()),
        ("states that stay", plan.kept.join(", ")),
        ("changes whose receipts stay", receipts.join(", ")),
        ("shared a transaction or send", plan.others.join(", ")),
    ]);
    difference::text(&plan.differences, plan.omitted) + &facts
}

fn point(time_ms: Option<u64>, before: Option<u64>) -> Option<HistoryPoint> {
    time_ms.map(Point::TimeMs).or(before.map(Point::Before)).map(|point| HistoryPoint { point: Some(point) })
}
