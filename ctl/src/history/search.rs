//! Lists the changes of a grain, and finds the changed grains of a type.

use std::collections::BTreeSet;

use clap::Args;
use millet_proto::admin::{
    ChangeCause, ChangeFilter, ChangedGrain, FindChangedRequest, FindChangedResponse, GrainName,
    HistoryEntry, ListChangesRequest, ListChangesResponse, Page,
};

use crate::{
    exit::{Exit, Trouble},
    input::{name, shown},
    output::{Answer, Column, col, wide},
    session::Session,
    text::{self, count, some, time},
    when::parse_time,
};

/// The changes that one request looks at, when the first has not found enough.
pub(super) const PAGE: u32 = 1000;

/// Chooses changes.
#[derive(Args)]
struct Filter {
    /// Only changes by this method.
    #[arg(long)]
    method: Option<String>,
    /// Only changes by the build of this name.
    #[arg(long)]
    build: Option<String>,
    /// Only changes of this state or table.
    #[arg(long)]
    state: Option<String>,
    /// From this time on: 2026-03-01T14:30:00Z, or 15m for so long ago.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    from: Option<u64>,
    /// Up to this time.
    #[arg(long, alias = "until", value_name = "TIME", value_parser = parse_time)]
    to: Option<u64>,
}

#[derive(Args)]
pub struct List {
    /// Type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    #[command(flatten)]
    filter: Filter,
    /// At most so many changes.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

#[derive(Args)]
pub struct Find {
    /// The full name of a type.
    #[arg(value_name = "TYPE")]
    ty: String,
    #[command(flatten)]
    filter: Filter,
    /// Prints one key a line, as the list of a job wants them.
    #[arg(long)]
    keys: bool,
}

const CHANGES: &[Column<HistoryEntry>] = &[
    col("CHANGE", |change| some(change.number)),
    col("TIME", |change| time(change.time_ms)),
    col("METHOD", |change| {
        if change.causes.is_empty() { "(no history)".into() } else { causes(change, |cause| &cause.method) }
    }),
    col("FROM", |change| {
        causes(change, |cause| if cause.sender.is_empty() { &cause.caller } else { &cause.sender })
    }),
    col("USER", |change| causes(change, |cause| &cause.user)),
    col("BUILD", |change| change.build.clone()),
    col("STATES", |change| change.states.join(",")),
    col("GAP", |change| change.gaps.join(",")),
    wide("TRANSACTION", |change| change.transaction.clone()),
    wide("PARTNERS", |change| change.partners.join(",")),
    wide("SENT-TO", |change| change.receivers.join(",")),
];

const GRAINS: &[Column<ChangedGrain>] = &[
    col("GRAIN", full_name),
    col("CHANGES", |grain| grain.changes.to_string()),
    col("FIRST-CHANGE", |grain| grain.first_change.to_string()),
    col("FIRST", |grain| time(grain.first_ms)),
    col("LAST", |grain| time(grain.last_ms)),
];

impl List {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let (mut history, mut all, limit) =
            (session.history().await?, ListChangesResponse::default(), self.limit as usize);
        let mut page = Some(Page { size: self.limit.saturating_add(1), token: String::new() });
        while page.is_some() && all.changes.len() <= limit {
            let ask =
                ListChangesRequest { name: Some(self.grain.clone()), filter: Some(self.filter.sent()), page };
            let listed = session.read(history.list_changes(ask)).await?;
            all.changes.extend(listed.changes);
            all.retention_ms = listed.retention_ms;
            page = Some(Page { size: PAGE, token: listed.next_token }).filter(|page| !page.token.is_empty());
        }
        if all.retention_ms == 0 {
            let what = format!("{} has no history", self.grain.r#type);
            return Err(Trouble::new(Exit::Failed, what, "add `.history(…)` to its options"));
        }
        let more = (all.changes.len() > limit)
            .then(|| "there are older changes: raise --limit, or give --to".into());
        all.changes.truncate(limit);
        let mut answer = Answer::list(&all, &all.changes, CHANGES, |change| change.number.to_string());
        answer.notes.extend(more);
        Ok(answer)
    }
}

impl Find {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let (mut history, mut all) = (session.history().await?, FindChangedResponse::default());
        let (mut methods, mut builds, mut next) = (BTreeSet::new(), BTreeSet::new(), Some(String::new()));
        while let Some(token) = next {
            let ask = FindChangedRequest { r#type: self.ty.clone(), filter: Some(self.filter.sent()), token };
            let page = session.read(history.find_changed(ask)).await?;
            all.grains.extend(page.grains);
            all.incomplete.extend(page.incomplete);
            methods.extend(page.methods);
            builds.extend(page.builds);
            next = Some(page.next_token).filter(|token| !token.is_empty());
        }
        (all.methods, all.builds) = (Vec::from_iter(methods), Vec::from_iter(builds));
        let mut answer = match self.keys {
            true => Answer::one(
                &all,
                all.grains.iter().map(key_line).collect(),
                all.grains.iter().map(full_name).collect(),
            ),
            false => Answer::list(&all, &all.grains, GRAINS, full_name),
        };
        if all.grains.is_empty() {
            answer = answer.note(format!(
                "the changes of that time have the methods {:?} and the builds {:?}",
                all.methods, all.builds
            ));
        }
        if !all.incomplete.is_empty() {
            let (grains, first) =
                (count(all.incomplete.len() as u64, "grain"), shown(all.incomplete.first()));
            let note = format!(
                "a part of that time is missing in the history of {grains}, such as {first}; -o json names all"
            );
            answer = answer.note(note).exit(Exit::Unknown);
        }
        Ok(answer)
    }
}

impl Filter {
    fn sent(&self) -> ChangeFilter {
        let (method, build, state) = (self.method.clone(), self.build.clone(), self.state.clone());
        ChangeFilter { method, build, state, from_ms: self.from, to_ms: self.to }
    }
}

fn full_name(grain: &ChangedGrain) -> String {
    format!("{}/{}", grain.r#type, grain.key)
}

/// A key that could be read as something else is written as JSON.
fn key_line(ChangedGrain { key, .. }: &ChangedGrain) -> String {
    match text::name(key) == *key && !key.is_empty() && !key.contains(['/', '\\', '{', '"']) {
        true => format!("{key}\n"),
        false => format!("{}\n", serde_json::json!({ "key": key })),
    }
}

fn causes(change: &HistoryEntry, part: fn(&ChangeCause) -> &str) -> String {
    let parts = BTreeSet::from_iter(change.causes.iter().map(part).filter(|part| !part.is_empty()));
    Vec::from_iter(parts).join(",")
}
