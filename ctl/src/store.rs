//! `milletctl store`: the database that holds the cluster's state, and the move into it.

use std::collections::{BTreeMap, BTreeSet};

use clap::Subcommand;
use millet_proto::admin::{
    AdoptStoreRequest, DatabaseState, GetStoreStatusRequest, GetStoreStatusResponse, MoveStoreRequest,
    NodeStore, StoreFinding, StorePhase, StoreProgress, StoreVerdict,
};
use tonic::{Code, Status};

use crate::{
    exit::{Exit, Trouble},
    output::{Answer, Column, col, wide},
    progress::{Progress, patiently},
    session::Session,
    text::{clean, count, size},
    write::{Confirmation, Once, Write},
};

/// The store.
#[derive(Subcommand)]
pub enum Command {
    /// Each node's database, how far a move has come, and what is wrong with the server.
    Status,
    /// Makes this cluster the owner of a database that another cluster has used. That one can then no longer use it.
    Adopt {
        /// The cluster that owns the data now, as `store status` shows it.
        #[arg(value_name = "OWNER")]
        owner: String,
        #[command(flatten)]
        write: Write,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Moves all state from the built-in store to the database, while the cluster serves. It cannot be undone.
    Move {
        /// A grain type that has stored states, and that the cluster does not know any more.
        #[arg(long = "type", value_name = "TYPE")]
        types: Vec<String>,
        /// Only checks that every node has the same database.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

const COLUMNS: &[Column<NodeStore>] = &[
    col("NODE", |node| node.node_name.clone()),
    col("STORE", |node| serving(node).into()),
    col("DATABASE", |node| of_database(node, |database| database.name.clone())),
    col("OWNER", |node| of_database(node, |database| database.owner.clone())),
    wide("ID", |node| of_database(node, |database| database.id.clone())),
    wide("MOVED", |node| of_database(node, |database| moved(database.progress.unwrap_or_default()))),
    wide("OTHERS", |node| node.own_stores.join(",")),
];

fn of_database(node: &NodeStore, field: fn(&DatabaseState) -> String) -> String {
    node.database.as_ref().map(field).unwrap_or_default()
}

fn serving(node: &NodeStore) -> &'static str {
    let Some(database) = &node.database else {
        return if node.problem.is_empty() { "built-in" } else { "unknown" };
    };
    match database.progress.unwrap_or_default().phase() {
        StorePhase::Waiting if !database.id.is_empty() => "built-in",
        StorePhase::Waiting | StorePhase::Unspecified => "unknown",
        StorePhase::Moving => "moving",
        StorePhase::Done => "database",
    }
}

fn moved(progress: StoreProgress) -> String {
    format!("{}, {}, {}", count(progress.states, "state"), count(progress.rows, "row"), size(progress.bytes))
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::Status => {
            let status = ask(session).await?;
            let mut answer = Answer::list(&status, &status.nodes, COLUMNS, |node| node.node_name.clone());
            for finding in
                findings(&status).into_iter().filter(|finding| finding.verdict() != StoreVerdict::Good)
            {
                let exit = if finding.verdict() == StoreVerdict::Error { Exit::Failed } else { answer.exit };
                answer = answer.note(format!("{}: {}", finding.subject, finding.text)).exit(exit);
            }
            let silent = status.nodes.into_iter().filter(|node| !node.problem.is_empty());
            Ok(answer.missing(&silent.map(|node| node.node_name).collect::<Vec<_>>()))
        }
        Command::Adopt { owner, write, confirmation } => {
            confirmation.ask(&write.once, &format!("Take the database away from the cluster {owner:?}"))?;
            let options = write.options(session, &confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = AdoptStoreRequest { owner: owner.clone(), options: Some(options) };
            let answer = write.send(session, &id, session.store().await?.adopt_store(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), "adoption"))
        }
        Command::Move { types, dry_run, confirmation } => {
            move_all(session, types, *dry_run, confirmation).await
        }
    }
}

async fn move_all(
    session: &Session,
    types: &[String],
    dry_run: bool,
    confirmation: &Confirmation,
) -> Result<Answer, Trouble> {
    let mut ask =
        MoveStoreRequest { operation_id: Once::default().id(session)?, dry_run: true, types: types.into() };
    let plan = session.read(session.store().await?.move_store(ask.clone())).await?;
    let (name, names) = (clean(&plan.database), vec![plan.database.clone()]);
    if dry_run {
        return Ok(Answer::one(
            &plan,
            format!("{name}: every node has it; nothing was done (dry run)\n"),
            names,
        ));
    }
    confirmation.ask(&Once::default(), &format!("Move all state to {name} for good"))?;
    ask.dry_run = false;
    let mut line = Progress::begin();
    loop {
        // A new connection each time: if a node goes, the next of `--admin` takes over.
        let step = patiently(async || {
            let mut store = session.store().await.map_err(|trouble| Status::unavailable(trouble.what))?;
            store.move_store(ask.clone()).await
        });
        let step = step.await.map_err(|status| stopped(session, &status))?;
        let progress = step.progress.unwrap_or_default();
        if progress.phase() == StorePhase::Done {
            let answer =
                Answer::one(&step, format!("{name}: has all state; moved {}\n", moved(progress)), names);
            return Ok(answer.note("`milletctl meta backup` no longer holds the state: back up the database"));
        }
        line.show(&format!("moved {}", moved(progress)));
    }
}

fn stopped(session: &Session, status: &Status) -> Trouble {
    let next = match status.code() {
        Code::InvalidArgument => {
            "the same command goes on where this one has stopped; name former types with --type"
        }
        _ => "the same command goes on where this one has stopped",
    };
    Trouble { exit: Exit::Unknown, next: next.into(), ..Trouble::of_read(status, &session.admin) }
}

pub(crate) async fn ask(session: &Session) -> Result<GetStoreStatusResponse, Trouble> {
    session.read(session.store().await?.get_store_status(GetStoreStatusRequest {})).await
}

/// What the nodes have found, each finding once, and how they disagree. A finding of some nodes only names them.
pub(crate) fn findings(status: &GetStoreStatusResponse) -> Vec<StoreFinding> {
    let (mut all, mut found_by) = (Vec::new(), BTreeMap::<_, Vec<&str>>::new());
    let of_nodes =
        |verdict: StoreVerdict, text| StoreFinding { subject: "nodes".into(), verdict: verdict.into(), text };
    if !status.disagreements.is_empty() {
        let text =
            format!("they differ ({}): give all the same node.state_store", status.disagreements.join("; "));
        all.push(of_nodes(StoreVerdict::Error, text));
    }
    for node in &status.nodes {
        all.extend((!node.problem.is_empty()).then(|| of_nodes(StoreVerdict::Warning, node.problem.clone())));
        for found in node.database.iter().flat_map(|database| &database.findings) {
            found_by.entry((&found.subject, found.verdict, &found.text)).or_default().push(&node.node_name);
        }
    }
    for ((subject, verdict, text), nodes) in found_by {
        let text = if nodes.len() < status.nodes.len() {
            format!("{text} (at {})", nodes.join(", "))
        } else {
            text.clone()
        };
        all.push(StoreFinding { subject: subject.clone(), verdict, text });
    }
    all
}

/// The stores with state that a backup of the members does not hold, as far as the nodes tell.
pub(crate) async fn outside_backups(session: &Session) -> BTreeSet<String> {
    let nodes = ask(session).await.map(|status| status.nodes).unwrap_or_default();
    let databases =
        nodes.iter().filter(|node| serving(node) != "built-in").filter_map(|node| node.database.as_ref());
    let own = nodes.iter().flat_map(|node| &node.own_stores).map(|name| format!("the store {name}"));
    databases.map(|database| database.name.clone()).chain(own).collect()
}
