//! `milletctl node`: who is there, labels, and taking one out of service.

use clap::{Args, Subcommand};
use millet_proto::admin::{
    DrainNodeRequest, DrainNodeResponse, EvictNodeRequest, GetNodeRequest, GetNodeResponse, LabelChange,
    LabelNodeRequest, ListNodesRequest, NodeState, UndrainNodeRequest,
};
use tonic::Status;

use crate::{
    exit::Trouble,
    label::{self, Wanted},
    output::{Answer, Column, col, fields, tell, wide},
    session::Session,
    status::{BUILD, files, node_columns, said, state, types},
    text::{count, millis, size, some, span, yes},
    write::{Confirmation, LIMIT, Write},
};

/// Who is there.
#[derive(Subcommand)]
pub enum Command {
    /// All nodes: state, how far behind, how old, how much they hold.
    List {
        /// Only nodes with these labels: KEY=VALUE, or KEY for any value.
        #[arg(short = 'l', long = "label", value_name = "KEY=VALUE,…", value_delimiter = ',', value_parser = label::wanted)]
        labels: Vec<Wanted>,
    },
    /// One node: addresses, session, types, shards, figures.
    Show {
        /// Its name or id.
        node: String,
    },
    /// Moves everything off a node, which goes on running and is chosen for nothing. Tells how far it is; the
    /// same command again goes on watching.
    Drain(Target),
    /// Takes a drained node into service again.
    Undrain(Target),
    /// Sets labels of a node, or takes them off: for people and their scripts, who select nodes by them (`node list
    /// -l`). They stay with the node's name, also past restarts.
    Label {
        /// Its name or id; the name where it is away.
        node: String,
        /// KEY- takes a label off. Keys and values are as in Kubernetes.
        #[arg(value_name = "KEY=VALUE|KEY-", required = true, value_parser = label::change)]
        changes: Vec<LabelChange>,
        #[command(flatten)]
        write: Write,
    },
    /// Ends a node's session: for one that is stuck and cannot be drained. Within its time to live it stops
    /// answering, and everything it holds goes to others.
    Evict {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

/// Which node, and how.
#[derive(Args, Clone)]
pub struct Target {
    /// Its name or id.
    node: String,
    #[command(flatten)]
    write: Write,
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. } | Self::Show { .. })
    }
}

const COLUMNS: &[Column<NodeState>] = &[
    col("NODE", |n| n.name.clone()),
    col("ID", |n| n.id.to_string()),
    col("STATE", state),
    col("LAG", |n| said(n, n.lag.to_string())),
    col("AGE", |n| said(n, span(n.session_age_ms))),
    col("ACTIVE", |n| said(n, n.activations.to_string())),
    col("VERSION", |n| n.version.clone()),
    wide("SESSION", |n| some(n.session)),
    wide("VALID", |n| said(n, span(n.valid_for_ms))),
    wide("READY", |n| said(n, yes(n.ready))),
    wide("UPTIME", |n| said(n, span(n.uptime_ms))),
    wide("TURNS", |n| said(n, n.turns.to_string())),
    wide("QUARANTINED", |n| said(n, n.quarantined.to_string())),
    wide("MEMORY", |n| if n.memory_bytes == 0 { String::new() } else { size(n.memory_bytes) }),
    wide("MEMBER", |n| some(n.member)),
    wide("PEER", |n| n.peer_addr.clone()),
    wide("API", |n| n.api_addr.clone()),
    wide("TYPES", |n| n.types.join(",")),
    wide("LABELS", label::shown),
    BUILD,
];

/// A node as other commands take it.
fn name(node: &NodeState) -> String {
    if node.name.is_empty() { node.id.to_string() } else { node.name.clone() }
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::List { labels } => {
            let mut nodes = session.nodes().await?;
            let mut list = session.read(nodes.list_nodes(ListNodesRequest {})).await?;
            label::select(&mut list, labels)?;
            let answer = Answer::list(&list, &list.nodes, node_columns(&list.nodes, COLUMNS), name);
            Ok(list.notes.iter().fold(answer, |answer, note| answer.note(note)))
        }
        Command::Show { node } => {
            let mut nodes = session.nodes().await?;
            let shown = session.read(nodes.get_node(GetNodeRequest { node: node.clone() })).await?;
            let answer = Answer::one(&shown, show(&shown), shown.node.iter().map(name).collect());
            Ok(shown.notes.iter().fold(answer, |answer, note| answer.note(note)))
        }
        Command::Drain(target) => drain(target, session).await,
        Command::Undrain(Target { node, write }) => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let mut nodes = session.nodes().await?;
            let ask = UndrainNodeRequest { node: node.clone(), options: Some(options) };
            let answer = write.send(session, &id, nodes.undrain_node(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), node))
        }
        Command::Label { node, changes, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let mut nodes = session.nodes().await?;
            let ask =
                LabelNodeRequest { node: node.clone(), changes: changes.clone(), options: Some(options) };
            let answer = write.send(session, &id, nodes.label_node(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), node))
        }
        Command::Evict { target: Target { node, write }, confirmation } => {
            let options = write.options(session, &confirmation.confirm)?;
            let id = options.operation_id.clone();
            confirmation
                .ask(&write.once, &format!("evict {node}: what it runs is cut off, and goes to others"))?;
            let mut nodes = session.nodes().await?;
            let ask = EvictNodeRequest { node: node.clone(), options: Some(options) };
            let answer = write.send(session, &id, nodes.evict_node(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), node))
        }
    }
}

/// Progress goes to standard error as it comes; the last word is the answer.
async fn drain(Target { node, write }: &Target, session: &Session) -> Result<Answer, Trouble> {
    let mut options = write.options(session, "")?;
    if options.timeout_ms == 0 {
        // A node answers a write after half a minute; people wait for a drain to its end.
        options.timeout_ms = millis(LIMIT);
    }
    let id = options.operation_id.clone();
    let mut nodes = session.nodes().await?;
    let ask = DrainNodeRequest { node: node.clone(), options: Some(options) };
    let mut told = write.send(session, &id, nodes.drain_node(ask)).await?;
    let mut last: Option<DrainNodeResponse> = None;
    let watch = async {
        while let Some(progress) = told.message().await? {
            let is_new = last
                .as_ref()
                .is_none_or(|l| (l.activations, l.shards) != (progress.activations, progress.shards));
            if is_new && !write.once.dry_run {
                let left = (count(progress.activations, "activation"), count(progress.shards, "shard"));
                tell(&format!("{node}: {} and {} left", left.0, left.1));
            }
            last = Some(progress);
        }
        Ok::<_, Status>(tonic::Response::new(()))
    };
    write.send(session, &id, watch).await?;
    let last = last.unwrap_or_default();
    Ok(write.answer(&last, last.result.as_ref(), node))
}

fn session_of(node: &NodeState) -> String {
    let (age, valid) = (span(node.session_age_ms), span(node.valid_for_ms));
    if node.answers {
        format!("{}, {age} old, valid for {valid}", node.session)
    } else {
        node.session.to_string()
    }
}

fn show(shown: &GetNodeResponse) -> String {
    let Some(n) = &shown.node else { return String::new() };
    let mut text = fields(&[
        ("node", n.name.clone()),
        ("id", n.id.to_string()),
        ("state", state(n)),
        ("version", n.version.clone()),
        ("build", n.build.clone()),
        ("session", session_of(n)),
        ("metadata lag", said(n, n.lag.to_string())),
        ("member", some(n.member)),
        ("peer", n.peer_addr.clone()),
        ("api", n.api_addr.clone()),
        ("uptime", said(n, span(n.uptime_ms))),
        ("memory", if n.memory_bytes == 0 { String::new() } else { size(n.memory_bytes) }),
        ("active", said(n, n.activations.to_string())),
        ("turns", said(n, n.turns.to_string())),
        ("quarantined", said(n, n.quarantined.to_string())),
        ("labels", label::shown(n)),
        ("shards", shown.shards.join(" ")),
    ]);
    for table in [files(std::slice::from_ref(n)), types(&shown.types)].iter().filter(|it| !it.is_empty()) {
        text.push('\n');
        text.push_str(table);
    }
    let mut figures: Vec<(&str, String)> =
        shown.figures.iter().map(|(name, value)| (name.as_str(), value.to_string())).collect();
    figures.sort();
    if !figures.is_empty() {
        text.push('\n');
        text.push_str(&fields(&figures));
    }
    text
}
