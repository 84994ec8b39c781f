//! `milletctl check`: one verdict for monitoring. The rules are plain functions of what the cluster says; exit
//! codes and the forms are those of Nagios plugins and of the Prometheus text format.

use std::{
    str::FromStr,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand, ValueEnum};
use millet_proto::admin::{
    CheckLeasesResponse, GetStateHashesRequest, GetStateHashesResponse, GetStatusResponse, Health,
    UnownedShards,
};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble, one_line},
    lease,
    output::{Answer, Output},
    session::Session,
    status,
    text::{count, span},
};

/// What to look at.
#[derive(Subcommand)]
pub enum Command {
    /// Nodes, members, leaders and shards: critical if something does not answer its calls.
    Cluster {
        #[command(flatten)]
        look: Look,
        /// Sharded types, separated by commas, that the program no longer has: their shards need no owner.
        #[arg(long, value_name = "TYPE", value_delimiter = ',')]
        retired: Vec<String>,
    },
    /// The metadata store: leaders, voters, lag, and whether members at one revision have one state.
    Meta {
        #[command(flatten)]
        look: Look,
        /// A member that is more entries behind is a warning.
        #[arg(long, value_name = "ENTRIES", default_value_t = 10_000)]
        lag: u64,
        /// Peer addresses, separated by commas, that are about to go for good: critical if one of them still votes.
        /// Else those of MILLET_CHECK_LEAVING.
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
        leaving: Vec<String>,
    },
    /// Leases: critical if a grain is active where the table names another holder.
    Leases(Look),
}

/// Between two tries to reach a node.
const AGAIN: Duration = Duration::from_secs(1);

/// Shards get their owners within a metadata failover, so they are looked at again for at least this long.
const UNTIL_OWNED: Duration = Duration::from_secs(3);

/// In which form, and how patiently.
#[derive(Args)]
pub struct Look {
    #[arg(long, value_enum, default_value = "text")]
    format: Format,
    /// Tries again for so many seconds where no node can be reached or a shard has no owner; else for those of MILLET_CHECK_WAIT_SECONDS, or none.
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u64>,
}

/// A form of a verdict.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Nagios,
    Json,
    Prometheus,
}

/// As Nagios counts them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Level {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl Level {
    fn name(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Warning => "WARNING",
            Self::Critical => "CRITICAL",
            Self::Unknown => "UNKNOWN",
        }
    }

    fn exit(self) -> Exit {
        match self {
            Self::Ok => Exit::Done,
            Self::Warning => Exit::Failed,
            Self::Critical => Exit::Usage,
            Self::Unknown => Exit::NotFound,
        }
    }
}

/// What was found, the worst first, and the figures it comes from.
struct Verdict {
    level: Level,
    findings: Vec<(Level, String)>,
    figures: Vec<(&'static str, u64)>,
}

impl Verdict {
    fn of(findings: Vec<(Level, String)>, figures: Vec<(&'static str, u64)>) -> Self {
        // A line break would end Nagios' one line, and names come from elsewhere.
        let mut findings: Vec<_> =
            findings.into_iter().map(|(level, text)| (level, one_line(&text))).collect();
        findings.sort_by_key(|(level, _)| std::cmp::Reverse(*level));
        let level = findings.first().map_or(Level::Ok, |(level, _)| *level);
        Self { level, findings, figures }
    }
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let (name, look) = match command {
        Command::Cluster { look, .. } => ("cluster", look),
        Command::Meta { look, .. } => ("meta", look),
        Command::Leases(look) => ("leases", look),
    };
    let limit = Duration::from_secs(match look.wait {
        Some(seconds) => seconds,
        None => variable("MILLET_CHECK_WAIT_SECONDS")?.unwrap_or(0),
    });
    let start = Instant::now();
    let found = loop {
        let found = verdict(command, session, limit.saturating_sub(start.elapsed())).await;
        let is_nobody_there = found.as_ref().is_err_and(|trouble| trouble.exit == Exit::Unreachable);
        if !is_nobody_there || start.elapsed() + AGAIN > limit {
            break found;
        }
        tokio::time::sleep(AGAIN).await;
    };
    // Not to know is a verdict as well, whosever fault it is.
    let verdict =
        found.unwrap_or_else(|trouble| Verdict::of(vec![(Level::Unknown, trouble.what)], Vec::new()));
    let format = match session.form.output {
        Output::Json | Output::Jsonl if look.format == Format::Text => Format::Json,
        _ => look.format,
    };
    Ok(show(name, &verdict, format, &session.form.output))
}

async fn verdict(command: &Command, session: &Session, wait: Duration) -> Result<Verdict, Trouble> {
    match command {
        Command::Cluster { retired, .. } => {
            let start = Instant::now();
            loop {
                let mut status = status::ask(session).await?;
                status.unowned.retain(|of| of.is_hosted || !retired.contains(&of.r#type));
                if status.unowned.is_empty() || start.elapsed() >= wait.max(UNTIL_OWNED) {
                    return Ok(cluster(&status));
                }
                tokio::time::sleep(AGAIN).await;
            }
        }
        Command::Meta { lag, leaving, .. } => {
            let named = variable::<String>("MILLET_CHECK_LEAVING")?.unwrap_or_default();
            let named = named.split(',').map(str::to_owned).filter(|addr| !addr.is_empty());
            let leaving = if leaving.is_empty() { named.collect() } else { leaving.clone() };
            meta(session, *lag, &leaving).await
        }
        Command::Leases(_) => lease::check(session).await.map(|found| leases(&found)),
    }
}

/// What a variable says, if it is set.
fn variable<T: FromStr>(name: &str) -> Result<Option<T>, Trouble> {
    let Some(text) = std::env::var(name).ok().filter(|text| !text.is_empty()) else { return Ok(None) };
    let read = text.parse().map(Some);
    read.map_err(|_| Trouble::usage(format!("{name} is {text:?}"), "set it to a whole number, or unset it"))
}

fn cluster(status: &GetStatusResponse) -> Verdict {
    let mut found = Vec::new();
    for node in &status.nodes {
        match status::state(node).as_str() {
            "alive" | "draining" | "opened" => {}
            state => found.push((Level::Warning, format!("node {} is {state}", node.name))),
        }
        if node.quarantined > 0 {
            found.push((
                Level::Warning,
                format!("node {} has {} in quarantine", node.name, count(node.quarantined, "grain")),
            ));
        }
    }
    for (node, ms) in status.nodes.iter().filter_map(|n| Some((n, n.certificate_ends_in_ms?))) {
        let text = format!(
            "node {}: its certificate expires in {}, or what signed it does; renew it",
            node.name,
            span(ms)
        );
        found.push((if ms == 0 { Level::Critical } else { Level::Warning }, text));
    }
    let silent = status.nodes.iter().filter(|n| !n.answers).count();
    if !status.nodes.is_empty() && silent == status.nodes.len() {
        found.push((Level::Critical, "no node answers".into()));
    }
    found.extend(members(status));
    found.extend(status.unowned.iter().map(unowned));
    match status.health() {
        Health::Ok => {}
        Health::Degraded => found.push((Level::Warning, "the cluster is degraded".into())),
        Health::Down => found.push((Level::Critical, "the cluster is down".into())),
        Health::Unspecified => found.push((Level::Unknown, "the cluster does not say how it is".into())),
    }
    let active = status.types.iter().map(|t| t.active).sum();
    let figures = vec![
        ("nodes", status.nodes.len() as u64),
        ("nodes_silent", silent as u64),
        ("activations", active),
        ("leases", status.leases.unwrap_or(0)),
        ("revision", status.revision),
    ];
    Verdict::of(found, figures)
}

fn unowned(UnownedShards { r#type: ty, count, shards, is_hosted }: &UnownedShards) -> (Level, String) {
    match is_hosted {
        true => (
            Level::Critical,
            format!("{ty} has no owner for {count} of {shards} shards; milletctl stub list {ty}"),
        ),
        false if *shards == 0 => (
            Level::Warning,
            format!("no node hosts {ty}, so its messages wait; start one, or see milletctl inbox list {ty}"),
        ),
        false => (
            Level::Warning,
            format!("no node hosts {ty}, so its shards have no owner; start one, or add --retired {ty}"),
        ),
    }
}

/// Leaders, voters, their zones, and failing links.
fn members(status: &GetStatusResponse) -> Vec<(Level, String)> {
    let mut found = Vec::new();
    for group in status.groups.iter().filter(|g| g.leader == 0) {
        found.push((Level::Critical, format!("group {} has no leader", group.name)));
    }
    let voters: Vec<_> = status.members.iter().filter(|m| m.voter).collect();
    let answering = voters.iter().filter(|m| m.answers).count();
    if answering * 2 <= voters.len() && !voters.is_empty() {
        found.push((Level::Critical, format!("{answering} of {} voters answer: no majority", voters.len())));
    }
    for member in status.members.iter().filter(|m| !m.answers) {
        found.push((Level::Warning, format!("member {} at {} is silent", member.id, member.addr)));
    }
    found.extend(crate::zones::majority_in_one(status).map(|text| (Level::Warning, text)));
    found.extend(status::failing_links(status).map(|text| (Level::Warning, text)));
    found
}

async fn meta(session: &Session, lag: u64, leaving: &[String]) -> Result<Verdict, Trouble> {
    let status = status::ask(session).await?;
    let mut client = session.cluster().await?;
    let hashes = session.read(client.get_state_hashes(GetStateHashesRequest {})).await?;
    Ok(store(&status, &hashes, lag, leaving))
}

fn store(
    status: &GetStatusResponse,
    hashes: &GetStateHashesResponse,
    limit: u64,
    leaving: &[String],
) -> Verdict {
    let mut found = members(status);
    for member in status.members.iter().filter(|m| m.voter && leaving.contains(&m.addr)) {
        let (id, addr) = (member.id, &member.addr);
        found.push((
            Level::Critical,
            format!("member {id} at {addr} is about to go and still votes; milletctl meta remove {id}"),
        ));
    }
    let lag = |lags: &[u64]| lags.iter().copied().max().unwrap_or(0);
    for member in status.members.iter().filter(|m| m.answers && lag(&m.lag) > limit) {
        found.push((Level::Warning, format!("member {} is {} entries behind", member.id, lag(&member.lag))));
    }
    if !hashes.agree {
        found.push((Level::Critical, "members at one revision have different state".into()));
    }
    let figures = vec![
        ("voters", status.members.iter().filter(|m| m.voter).count() as u64),
        ("voters_silent", status.members.iter().filter(|m| m.voter && !m.answers).count() as u64),
        ("lag_max", status.members.iter().map(|m| lag(&m.lag)).max().unwrap_or(0)),
        ("committed", status.groups.iter().map(|g| g.committed).max().unwrap_or(0)),
    ];
    Verdict::of(found, figures)
}

fn leases(checked: &CheckLeasesResponse) -> Verdict {
    let mut found = Vec::new();
    if !checked.strangers.is_empty() {
        let n = checked.strangers.len();
        found.push((
            Level::Critical,
            format!("{} active where the table does not say so", count(n as u64, "grain")),
        ));
    }
    if !checked.missing.is_empty() {
        found.push((Level::Warning, format!("no answer of {}", checked.missing.join(", "))));
    }
    let figures = vec![
        ("leases_checked", checked.checked),
        ("strangers", checked.strangers.len() as u64),
        ("unused", checked.unused),
    ];
    Verdict::of(found, figures)
}

fn show(name: &str, verdict: &Verdict, format: Format, output: &Output) -> Answer {
    let level = verdict.level;
    let said: Vec<&str> = verdict.findings.iter().map(|(_, text)| text.as_str()).collect();
    let figures: serde_json::Map<_, _> =
        verdict.figures.iter().map(|(k, v)| ((*k).to_owned(), json!(v))).collect();
    let value = json!({ "check": name, "status": level.name(), "code": level as u8, "findings": said, "figures": figures });
    let summary = if said.is_empty() { "all is well".to_owned() } else { said.join("; ") };
    let text = match format {
        Format::Text => {
            let lines: String =
                verdict.findings.iter().map(|(l, text)| format!("{:<9} {text}\n", l.name())).collect();
            let figures: String = verdict.figures.iter().map(|(k, v)| format!(" {k}={v}")).collect();
            format!("{name}: {}{figures}\n{lines}", level.name())
        }
        Format::Nagios => {
            let figures: Vec<String> = verdict.figures.iter().map(|(k, v)| format!("{k}={v}")).collect();
            // A bar begins the figures; none may stand before it.
            format!(
                "MILLET {} {} - {} | {}\n",
                name.to_uppercase(),
                level.name(),
                summary.replace('|', "/"),
                figures.join(" ")
            )
        }
        Format::Json if *output == Output::Jsonl => format!("{value}\n"),
        Format::Json => format!("{value:#}\n"),
        Format::Prometheus => prometheus(name, verdict),
    };
    Answer::value(value, text, vec![level.name().into()]).exit(level.exit())
}

fn prometheus(name: &str, verdict: &Verdict) -> String {
    let mut text = format!(
        "# HELP millet_check_status Verdict of milletctl check: 0 ok, 1 warning, 2 critical, 3 unknown.\n# TYPE millet_check_status gauge\nmillet_check_status{{check=\"{name}\"}} {}\n",
        verdict.level as u8
    );
    for (figure, value) in &verdict.figures {
        text.push_str(&format!(
            "# HELP millet_check_{figure} As seen by milletctl check {name}.\n# TYPE millet_check_{figure} gauge\nmillet_check_{figure} {value}\n"
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use millet_proto::admin::{GroupState, LeaseFinding, MemberState, NodeState};

    use super::*;
    use crate::output::Form;

    fn healthy() -> GetStatusResponse {
        let member =
            |id| MemberState { id, voter: true, answers: true, lag: vec![0, 3], ..Default::default() };
        let node = NodeState {
            name: "n1".into(),
            state: "alive".into(),
            answers: true,
            ready: true,
            valid_for_ms: 1,
            ..Default::default()
        };
        GetStatusResponse {
            health: Health::Ok.into(),
            groups: vec![GroupState { name: "meta".into(), leader: 1, ..Default::default() }],
            members: vec![member(1), member(2), member(3)],
            nodes: vec![node],
            ..Default::default()
        }
    }

    #[test]
    fn a_cluster_without_leader_or_majority_is_critical() {
        assert_eq!(cluster(&healthy()).level, Level::Ok);
        let mut one = healthy();
        one.members[0].answers = false;
        assert_eq!(cluster(&one).level, Level::Warning);
        one.members[1].answers = false;
        assert_eq!(cluster(&one).level, Level::Critical);
        let mut headless = healthy();
        headless.groups[0].leader = 0;
        assert_eq!(cluster(&headless).level, Level::Critical);
        let mut silent = healthy();
        silent.nodes[0].answers = false;
        assert_eq!(cluster(&silent).level, Level::Critical);
        let mut frozen = healthy();
        frozen.nodes[0].valid_for_ms = 0;
        assert_eq!(cluster(&frozen).level, Level::Warning);
    }

    #[test]
    fn a_shard_without_an_owner_fails_the_check() {
        for (is_hosted, level) in [(true, Level::Critical), (false, Level::Warning)] {
            let unowned = vec![UnownedShards { r#type: "game.Clan".into(), count: 1, shards: 4, is_hosted }];
            let verdict = cluster(&GetStatusResponse { unowned, ..healthy() });
            assert!(
                verdict.level == level && verdict.findings[0].1.contains("game.Clan"),
                "{:?}",
                verdict.findings
            );
        }
    }

    #[test]
    fn a_certificate_that_expires_is_a_warning_and_one_that_has_is_critical() {
        let mut old = healthy();
        old.nodes[0].certificate_ends_in_ms = Some(3 * 86_400_000);
        let verdict = cluster(&old);
        assert_eq!(verdict.level, Level::Warning);
        assert_eq!(
            verdict.findings[0].1,
            "node n1: its certificate expires in 3d, or what signed it does; renew it"
        );
        old.nodes[0].certificate_ends_in_ms = Some(0);
        assert_eq!(cluster(&old).level, Level::Critical);
    }

    #[test]
    fn what_a_name_holds_breaks_no_line() {
        let mut odd = healthy();
        odd.nodes[0].name = "n1\nOK | a=1\u{1b}[2J\u{9b}".into();
        odd.nodes[0].quarantined = 1;
        let form = Form { output: Output::Table, columns: Vec::new(), headers: true, colour: (false, false) };
        let shown = |format| {
            let answer = show("cluster", &cluster(&odd), format, &form.output);
            form.render(&answer).expect("no columns were asked for")
        };
        let line = shown(Format::Nagios);
        assert!(line.starts_with("MILLET CLUSTER WARNING - node n1 OK / a=1\\u{1b}[2J\\u{9b} has"), "{line}");
        assert_eq!(line.lines().count(), 1, "{line}");
        assert_eq!(shown(Format::Text).lines().count(), 2);
    }

    #[test]
    fn members_that_differ_are_critical_and_slow_ones_a_warning() {
        let agree = GetStateHashesResponse { agree: true, ..Default::default() };
        assert_eq!(store(&healthy(), &agree, 3, &[]).level, Level::Ok);
        assert_eq!(store(&healthy(), &agree, 2, &[]).level, Level::Warning);
        assert_eq!(store(&healthy(), &GetStateHashesResponse::default(), 3, &[]).level, Level::Critical);
    }

    #[test]
    fn a_member_that_is_about_to_go_may_not_vote() {
        let agree = GetStateHashesResponse { agree: true, ..Default::default() };
        let mut status = healthy();
        status.members[2].addr = "c:7400".into();
        let verdict = store(&status, &agree, 3, &["c:7400".into(), "d:7400".into()]);
        let says = "member 3 at c:7400 is about to go and still votes; milletctl meta remove 3";
        assert_eq!(verdict.findings, [(Level::Critical, says.to_owned())]);
        status.members[2].voter = false;
        assert_eq!(store(&status, &agree, 3, &["c:7400".into()]).level, Level::Ok);
    }

    #[test]
    fn a_stranger_is_critical() {
        let mut checked = CheckLeasesResponse::default();
        assert_eq!(leases(&checked).level, Level::Ok);
        checked.missing.push("n3".into());
        assert_eq!(leases(&checked).level, Level::Warning);
        checked.strangers.push(LeaseFinding::default());
        assert_eq!(leases(&checked).level, Level::Critical);
    }
}
