//! `milletctl grain`: what is active, where, what it does, and steering one grain. Calls are in `call`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use millet_proto::admin::{
    CountGrainsRequest, DeactivateGrainRequest, GetGrainRequest, GetGrainResponse, GrainCount, GrainFilter,
    GrainName, GrainOrder, GrainState, Kind, ListGrainsRequest, ListGrainsResponse, ListKindsRequest,
    MigrateGrainRequest, Page, ReleaseGrainRequest,
};

use crate::{
    call::Call,
    exit::{EXITS, Exit, Trouble},
    input::{name, shown},
    output::{Answer, Column, Grid, col, fields, wide},
    session::Session,
    state,
    text::{clean, millis, parse_span, some, span},
    write::Write,
};

/// Rows that `--all` gathers. More are for `grain count`, or a filter.
const ALL_ROWS: usize = 100_000;
/// Rows of one page of `--all`: what a node gives at most.
const PAGE: u32 = 10_000;

/// What concerns grains.
#[derive(Subcommand)]
pub enum Command {
    /// Types of grains that the cluster hosts, with their methods.
    Kinds,
    /// Active grains.
    List(List),
    /// How many are active, by type and node.
    Count {
        #[command(flatten)]
        filter: Filter,
    },
    /// One grain: owner, grant, mailbox, what it runs and for how long, its last failures.
    Show {
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        /// With its state, as JSON.
        #[arg(long)]
        state: bool,
    },
    /// Calls a method and prints its result as JSON.
    #[command(after_help = EXITS)]
    Call(Call),
    /// Ends an activation after its turn; what waits goes to the next one. Its state is saved first.
    Deactivate {
        #[command(flatten)]
        target: Target,
        /// Stops a turn that waits. What it has not saved is lost.
        #[arg(long)]
        force: bool,
    },
    /// Gives a leased grain to another node.
    Migrate {
        #[command(flatten)]
        target: Target,
        /// The node, by name or id.
        #[arg(long, value_name = "NODE")]
        to: String,
    },
    /// Lets a grain in quarantine be activated again at once.
    Release(Target),
    /// What is stored of a grain, also if it cannot be loaded: seen, exported, replaced, cleared.
    #[command(subcommand)]
    State(state::Command),
}

/// Which grain, and how.
#[derive(Args, Clone)]
pub struct Target {
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    #[command(flatten)]
    write: Write,
}

/// Which grains.
#[derive(Args, Clone)]
pub struct Filter {
    /// Only this type.
    #[arg(long = "type", value_name = "TYPE", default_value = "", hide_default_value = true)]
    ty: String,
    /// Only on this node, by name or id.
    #[arg(long, value_name = "NODE", default_value = "", hide_default_value = true)]
    node: String,
    /// Not called for at least this long, as in 5m.
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    idle_over: Option<Duration>,
    /// A turn runs for at least this long.
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    running_over: Option<Duration>,
    /// At least this many messages wait.
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    mailbox: u32,
    /// Only grains in quarantine.
    #[arg(long)]
    quarantined: bool,
}

/// A list of grains.
#[derive(Args, Clone)]
pub struct List {
    #[command(flatten)]
    filter: Filter,
    /// The most that waits, the longest turn, or the longest unused first. Such a list has one page.
    #[arg(long, value_enum)]
    sort: Option<Sort>,
    /// Rows of a page.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Where the last page ended, as it said.
    #[arg(long, value_name = "TOKEN", default_value = "", hide_default_value = true, conflicts_with_all = ["all", "sort"])]
    token: String,
    /// All pages.
    #[arg(long, conflicts_with_all = ["limit", "sort"])]
    all: bool,
}

/// An order of grains.
#[derive(Clone, Copy, ValueEnum)]
pub enum Sort {
    Mailbox,
    Running,
    Idle,
}

impl Command {
    pub fn is_read(&self) -> bool {
        match self {
            Self::Kinds | Self::List(_) | Self::Count { .. } | Self::Show { .. } => true,
            Self::State(state) => state.is_read(),
            Self::Call(_) | Self::Deactivate { .. } | Self::Migrate { .. } | Self::Release(_) => false,
        }
    }
}

impl Filter {
    fn ask(&self) -> GrainFilter {
        let ms = |span: Option<Duration>| span.map_or(0, millis);
        GrainFilter {
            r#type: self.ty.clone(),
            node: self.node.clone(),
            idle_ms: ms(self.idle_over),
            mailbox: self.mailbox,
            running_ms: ms(self.running_over),
            quarantined: self.quarantined,
        }
    }
}

const KINDS: &[Column<Kind>] = &[
    col("TYPE", |k| k.r#type.clone()),
    col("OWNERSHIP", |k| k.ownership.clone()),
    col("SHARDS", |k| some(k.shards.into())),
    col("KEYS", |k| k.keys.clone()),
    col("ACTIVE", |k| k.active.to_string()),
    col("NODES", |k| k.nodes.join(",")),
    wide("GENERATION", |k| k.generation.to_string()),
    wide("METHODS", |k| k.methods.join(",")),
];
const COUNTS: &[Column<GrainCount>] = &[
    col("TYPE", |c| c.r#type.clone()),
    col("NODE", |c| c.node_name.clone()),
    col("COUNT", |c| c.count.to_string()),
];
pub const GRAINS: &[Column<GrainState>] = &[
    col("GRAIN", |g| shown(g.name.as_ref())),
    col("NODE", |g| g.node_name.clone()),
    col("PHASE", |g| g.phase.clone()),
    col("MAILBOX", |g| g.mailbox.to_string()),
    col("RUNNING", |g| g.running.clone()),
    col("FOR", |g| if g.running.is_empty() { String::new() } else { span(g.running_ms) }),
    col("IDLE", |g| span(g.idle_ms)),
    wide("SESSION", |g| some(g.session)),
    wide("GRANT", |g| some(g.grant)),
    wide("GENERATION", |g| g.generation.to_string()),
    wide("ACTIVATION", |g| g.activation.to_string()),
    wide("SHARD", |g| g.shard.map(|s| s.to_string()).unwrap_or_default()),
    wide("QUARANTINE", |g| if g.quarantined_ms == 0 { String::new() } else { span(g.quarantined_ms) }),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::Kinds => {
            let mut grains = session.grains().await?;
            let list = session.read(grains.list_kinds(ListKindsRequest {})).await?;
            Ok(Answer::list(&list, &list.kinds, KINDS, |k| k.r#type.clone()))
        }
        Command::List(list) => {
            let found = gather(list, session).await?;
            let answer = Answer::list(&found, &found.grains, GRAINS, |g| shown(g.name.as_ref()));
            let answer = answer.missing(&found.missing);
            Ok(match found.next_token.as_str() {
                "" => answer,
                token => answer.note(format!("there are more: --token {token}, or --all")),
            })
        }
        Command::Count { filter } => {
            let mut grains = session.grains().await?;
            let ask = CountGrainsRequest { filter: Some(filter.ask()) };
            let counts = session.read(grains.count_grains(ask)).await?;
            let answer = Answer::list(&counts, &counts.counts, COUNTS, |c| c.r#type.clone());
            Ok(answer.missing(&counts.missing))
        }
        Command::Show { grain, state } => show(grain, *state, session).await,
        // `cli` sends it there.
        Command::Call(call) => crate::call::run(call, session).await,
        Command::State(command) => state::run(command, session).await,
        Command::Deactivate { target, force } => {
            let (id, options) = target.options(session)?;
            let ask = DeactivateGrainRequest { name: Some(target.grain.clone()), options, force: *force };
            let mut grains = session.grains().await?;
            let answer = target.write.send(session, &id, grains.deactivate_grain(ask)).await?;
            Ok(target.write.answer(&answer, answer.result.as_ref(), &target.subject()))
        }
        Command::Migrate { target, to } => {
            let (id, options) = target.options(session)?;
            let ask = MigrateGrainRequest { name: Some(target.grain.clone()), to: to.clone(), options };
            let mut grains = session.grains().await?;
            let answer = target.write.send(session, &id, grains.migrate_grain(ask)).await?;
            Ok(target.write.answer(&answer, answer.result.as_ref(), &target.subject()))
        }
        Command::Release(target) => {
            let (id, options) = target.options(session)?;
            let ask = ReleaseGrainRequest { name: Some(target.grain.clone()), options };
            let mut grains = session.grains().await?;
            let answer = target.write.send(session, &id, grains.release_grain(ask)).await?;
            Ok(target.write.answer(&answer, answer.result.as_ref(), &target.subject()))
        }
    }
}

impl Target {
    fn options(
        &self,
        session: &Session,
    ) -> Result<(String, Option<millet_proto::admin::WriteOptions>), Trouble> {
        let options = self.write.options(session, "")?;
        Ok((options.operation_id.clone(), Some(options)))
    }

    fn subject(&self) -> String {
        shown(Some(&self.grain))
    }
}

/// One page, or all of them in one answer.
async fn gather(list: &List, session: &Session) -> Result<ListGrainsResponse, Trouble> {
    let order = match list.sort {
        None => GrainOrder::Unspecified,
        Some(Sort::Mailbox) => GrainOrder::Mailbox,
        Some(Sort::Running) => GrainOrder::Running,
        Some(Sort::Idle) => GrainOrder::Idle,
    };
    let mut grains = session.grains().await?;
    let mut found = ListGrainsResponse { next_token: list.token.clone(), ..Default::default() };
    loop {
        let size = if list.all { PAGE } else { list.limit };
        let page = Page { size, token: std::mem::take(&mut found.next_token) };
        let ask =
            ListGrainsRequest { filter: Some(list.filter.ask()), order: order.into(), page: Some(page) };
        let more = session.read(grains.list_grains(ask)).await?;
        found.grains.extend(more.grains);
        found.missing.extend(more.missing);
        found.next_token = more.next_token;
        if !list.all || found.next_token.is_empty() || found.grains.len() >= ALL_ROWS {
            break;
        }
    }
    found.missing.sort();
    found.missing.dedup();
    Ok(found)
}

async fn show(grain: &GrainName, state: bool, session: &Session) -> Result<Answer, Trouble> {
    let mut grains = session.grains().await?;
    let ask = GetGrainRequest { name: Some(grain.clone()), state };
    let found = session.read(grains.get_grain(ask)).await?;
    let name = shown(Some(grain));
    let mut answer = Answer::one(&found, describe(&name, &found), vec![name.clone()]);
    for note in &found.notes {
        answer = answer.note(note);
    }
    let is_nowhere = found.owner.is_none() && found.grain.is_none();
    Ok(match is_nowhere {
        true => answer.note(format!("nobody holds {name}, and it is active nowhere")).exit(Exit::NotFound),
        false => answer,
    })
}

fn describe(name: &str, found: &GetGrainResponse) -> String {
    let mut lines = vec![("grain", name.to_owned())];
    if let Some(o) = &found.owner {
        let shard = o.shard.map(|s| format!(", shard {s}")).unwrap_or_default();
        let by = format!(
            "{} (session {}, grant {}, generation {}{shard})",
            o.node_name, o.session, o.grant, o.generation
        );
        lines.push(("held by", by));
    } else {
        lines.push(("held by", "nobody".into()));
    }
    if let Some(g) = &found.grain {
        let running = format!("{} for {}", g.running, span(g.running_ms));
        lines.push(("active on", format!("{} (activation {})", g.node_name, g.activation)));
        lines.push(("phase", g.phase.clone()));
        lines.push(("mailbox", g.mailbox.to_string()));
        lines.push(("running", if g.running.is_empty() { "nothing".into() } else { running }));
        lines.push(("idle", span(g.idle_ms)));
        lines
            .push(("quarantine", if g.quarantined_ms == 0 { String::new() } else { span(g.quarantined_ms) }));
    }
    let mut text = fields(&lines);
    let mut states: Vec<_> = found.states.iter().collect();
    states.sort();
    for (name, json) in states {
        text.push_str(&format!("\nstate {}\n{}\n", clean(name), pretty(json)));
    }
    let columns: &[Column<millet_proto::admin::GrainFailure>] = &[
        col("AGO", |f| span(f.ago_ms)),
        col("METHOD", |f| f.method.clone()),
        col("FAILURE", |f| f.what.clone()),
    ];
    if !found.failures.is_empty() {
        text.push('\n');
        text.push_str(&Grid::of(&found.failures, columns).plain());
    }
    text
}

fn pretty(json: &str) -> String {
    serde_json::from_str::<serde_json::Value>(json).map_or_else(|_| clean(json), |value| format!("{value:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_may_contain_slashes_and_must_be_there() {
        let is = |text, ty: &str, key: &str| {
            name(text).is_ok_and(|n| (n.r#type.as_str(), n.key.as_str()) == (ty, key))
        };
        assert!(is("realm.Player/42", "realm.Player", "42") && is("a.B/c/d", "a.B", "c/d"));
        for bad in ["realm.Player", "/42", "realm.Player/", ""] {
            assert!(name(bad).is_err_and(|e| e.contains("realm.Player/42")), "{bad}");
        }
    }
}
