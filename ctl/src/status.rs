//! `milletctl status`: the cluster on one screen.

use std::collections::BTreeMap;

use millet_proto::admin::{
    FailingLink, GetStatusRequest, GetStatusResponse, GroupState, Health, MemberState, NodeState, TypeCount,
};

use crate::{
    exit::Trouble,
    output::{Answer, Column, Grid, col},
    session::Session,
    text::{clean, span, yes},
};

/// As every view of nodes begins.
const NODES: &[Column<NodeState>] = &[
    col("NODE", |n| n.name.clone()),
    col("STATE", state),
    col("LAG", |n| said(n, n.lag.to_string())),
    col("AGE", |n| said(n, span(n.session_age_ms))),
    col("ACTIVE", |n| said(n, n.activations.to_string())),
    col("QUARANTINED", |n| said(n, n.quarantined.to_string())),
    col("VERSION", |n| n.version.clone()),
    BUILD,
];
/// The last column of a table of nodes; see [`node_columns`].
pub const BUILD: Column<NodeState> = col("BUILD", |n| n.build.clone());
/// The digits of a hash that a table shows.
const HASH_DIGITS: usize = 12;
const GROUPS: &[Column<GroupState>] = &[
    col("GROUP", |g| g.name.clone()),
    col("LEADER", |g| if g.leader == 0 { "none".into() } else { format!("member {}", g.leader) }),
    col("TERM", |g| g.term.to_string()),
    col("COMMITTED", |g| g.committed.to_string()),
    col("APPLIED", |g| g.applied.to_string()),
];
const MEMBERS: &[Column<MemberState>] = &[
    col("MEMBER", |m| m.id.to_string()),
    col("ADDR", |m| m.addr.clone()),
    col("ROLE", |m| if m.voter { "voter" } else { "learner" }.into()),
    col("ANSWERS", |m| yes(m.answers)),
    col("LAG", |m| m.lag.iter().map(u64::to_string).collect::<Vec<_>>().join(",")),
];
const LINKS: &[Column<FailingLink>] =
    &[col("FROM", |l| l.from.clone()), col("CANNOT REACH", |l| l.to.clone())];
const TYPES: &[Column<TypeCount>] = &[
    col("TYPE", |t| t.r#type.clone()),
    col("OWNERSHIP", |t| t.ownership.clone()),
    col("SHARDS", |t| crate::text::some(t.shards.into())),
    col("ACTIVE", |t| t.active.to_string()),
];

/// One word for a node: what the table of sessions says, unless the node itself is worse.
pub fn state(node: &NodeState) -> String {
    match node {
        n if n.is_set_aside => "set-aside".into(),
        n if !n.answers => "silent".into(),
        n if n.valid_for_ms == 0 && n.state == "alive" => "frozen".into(),
        n if !n.ready && n.state == "alive" => "not-ready".into(),
        n => n.state.clone(),
    }
}

/// What a node says of itself; nothing if it does not answer.
pub fn said(node: &NodeState, text: String) -> String {
    if node.answers { text } else { String::new() }
}

pub(crate) async fn ask(session: &Session) -> Result<GetStatusResponse, Trouble> {
    let mut cluster = session.cluster().await?;
    session.read(cluster.get_status(GetStatusRequest {})).await
}

pub(crate) async fn run(session: &Session) -> Result<Answer, Trouble> {
    let status = ask(session).await?;
    let text = screen(&status, session.form.colour.0);
    Ok(Answer::one(&status, text, vec![status.cluster.clone()]))
}

/// One line for all of it.
pub fn headline(status: &GetStatusResponse, colour: bool) -> String {
    let (word, code) = match status.health() {
        Health::Ok => ("OK", 32),
        Health::Degraded => ("DEGRADED", 33),
        Health::Down => ("DOWN", 31),
        Health::Unspecified => ("UNKNOWN", 33),
    };
    let word = if colour { format!("\x1b[1;{code}m{word}\x1b[0m") } else { word.to_owned() };
    let answering = status.nodes.iter().filter(|n| n.answers).count();
    let active: u64 = status.types.iter().map(|t| t.active).sum();
    let leases = status.leases.map_or_else(|| "unknown".into(), |n| n.to_string());
    format!(
        "cluster {}  {}  {word}  revision {}\nnodes {answering} of {} answer, grains active {active}, leases {leases}\n",
        clean(&status.cluster),
        clean(&status.version),
        status.revision,
        status.nodes.len(),
    )
}

fn screen(status: &GetStatusResponse, colour: bool) -> String {
    let parts = [
        headline(status, colour),
        warnings(status, colour),
        Grid::of(&status.groups, GROUPS).plain(),
        Grid::of(&status.members, MEMBERS).plain(),
        nodes(status),
        Grid::of(&status.failing_links, LINKS).plain(),
        files(&status.nodes),
        Grid::of(&status.types, TYPES).plain(),
    ];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("\n")
}

pub fn nodes(status: &GetStatusResponse) -> String {
    Grid::of(&status.nodes, node_columns(&status.nodes, NODES)).plain()
}

/// Leaves out the last column, [`BUILD`], if no node names its build.
pub fn node_columns<'a>(nodes: &[NodeState], all: &'a [Column<NodeState>]) -> &'a [Column<NodeState>] {
    &all[..all.len() - usize::from(nodes.iter().all(|node| node.build.is_empty()))]
}

/// A line for each content of a data file, with the nodes on which it is in force.
pub fn files(nodes: &[NodeState]) -> String {
    let mut contents = BTreeMap::<_, Vec<&str>>::new();
    for node in nodes {
        for file in &node.files {
            contents.entry((&file.path, &file.sha256, file.problem.is_some())).or_default().push(&node.name);
        }
    }
    let rows = contents.into_iter().map(|((path, sha256, is_refused), nodes)| {
        let on_disk = if is_refused { "refused" } else { "same" };
        [path.clone(), sha256.chars().take(HASH_DIGITS).collect(), on_disk.into(), nodes.join(",")]
    });
    const COLUMNS: &[Column<[String; 4]>] = &[
        col("FILE", |row| row[0].clone()),
        col("SHA256", |row| row[1].clone()),
        col("DISK", |row| row[2].clone()),
        col("NODES", |row| row[3].clone()),
    ];
    Grid::of(&rows.collect::<Vec<_>>(), COLUMNS).plain()
}

/// A finding that names the first of the failing links, if there are any.
pub fn failing_links(status: &GetStatusResponse) -> Option<String> {
    let (FailingLink { from, to }, count) = (status.failing_links.first()?, status.failing_links.len());
    Some(format!("{from} cannot reach {to}; milletctl status lists all failing links ({count})"))
}

pub fn types(types: &[TypeCount]) -> String {
    Grid::of(types, TYPES).plain()
}

pub fn warnings(status: &GetStatusResponse, colour: bool) -> String {
    let (begin, end) = if colour { ("\x1b[33m", "\x1b[0m") } else { ("", "") };
    status.warnings.iter().map(|w| format!("{begin}! {}{end}\n", clean(w))).collect()
}
