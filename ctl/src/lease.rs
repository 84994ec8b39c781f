//! `milletctl lease`: who holds how many, what one has gone through, and whether table and nodes agree.

use clap::Subcommand;
use millet_proto::admin::{
    CheckLeasesRequest, CheckLeasesResponse, GetLeaseHistoryRequest, GrainName, LeaseCount, LeaseEvent,
    LeaseFinding, ListLeasesRequest,
};

use crate::{
    exit::{Exit, Trouble},
    input,
    output::{Answer, Column, Grid, col},
    session::Session,
    text::{count, some, time},
};

/// Leases.
#[derive(Subcommand)]
pub enum Command {
    /// How many leases each node holds, by type.
    List,
    /// What a grain's lease has gone through, the oldest first.
    History {
        #[arg(value_name = "TYPE/KEY", value_parser = input::name)]
        grain: GrainName,
    },
    /// Compares the table with what nodes have active. Exits with 1 if a grain is active where the table does
    /// not say so, and with 7 if not every node answered.
    Check,
}

const COUNTS: &[Column<LeaseCount>] = &[
    col("NODE", holder),
    col("SESSION", |c| some(c.session)),
    col("TYPE", |c| c.r#type.clone()),
    col("LEASES", |c| c.leases.to_string()),
];
/// Rows of an ended session count for nobody.
fn holder(count: &LeaseCount) -> String {
    if count.node == 0 { "(ended)".into() } else { count.node_name.clone() }
}

const EVENTS: &[Column<LeaseEvent>] = &[
    col("REVISION", |e| e.revision.to_string()),
    col("TIME", |e| time(e.time_ms)),
    col("EVENT", |e| e.what.clone()),
    col("NODE", |e| e.node_name.clone()),
    col("SESSION", |e| some(e.session)),
    col("GRANT", |e| some(e.grant)),
    col("WHY", |e| e.why.clone()),
];
const FINDINGS: &[Column<LeaseFinding>] = &[
    col("GRAIN", |f| input::shown(f.name.as_ref())),
    col("NODE", |f| f.node_name.clone()),
    col("FINDING", |f| f.what.clone()),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::List => {
            let mut placement = session.placement().await?;
            let list = session.read(placement.list_leases(ListLeasesRequest {})).await?;
            let answer = Answer::list(&list, &list.counts, COUNTS, holder);
            Ok(match list.dead_rows {
                0 => answer,
                n => answer.note(format!(
                    "{} of ended sessions not swept yet: they count for nobody",
                    count(n, "row")
                )),
            })
        }
        Command::History { grain } => {
            let mut placement = session.placement().await?;
            let ask = GetLeaseHistoryRequest { name: Some(grain.clone()) };
            let history = session.read(placement.get_lease_history(ask)).await?;
            let answer = Answer::list(&history, &history.events, EVENTS, |e| e.revision.to_string());
            let known =
                format!("as member {} knows it, from revision {} on", history.member, history.known_from);
            Ok(answer.note(known))
        }
        Command::Check => {
            let found = check(session).await?;
            let names = found.strangers.iter().map(|f| input::shown(f.name.as_ref())).collect();
            let mut text = format!(
                "{} checked, {}, {} without activation\n",
                found.checked,
                count(found.strangers.len() as u64, "stranger"),
                count(found.unused, "row"),
            );
            text.push_str(&Grid::of(&found.strangers, FINDINGS).plain());
            let answer = Answer::one(&found, text, names).rows(&found.strangers);
            let answer = if found.strangers.is_empty() { answer } else { answer.exit(Exit::Failed) };
            Ok(answer.missing(&found.missing))
        }
    }
}

pub(crate) async fn check(session: &Session) -> Result<CheckLeasesResponse, Trouble> {
    let mut placement = session.placement().await?;
    session.read(placement.check_leases(CheckLeasesRequest {})).await
}
