//! Restores one grain, or a set of grains to one time.
//!
//! A host checks one grain, and can only allow every other side or none. For a set, and for `--despite-receipts`, this
//! command decides instead, by `sides`. Each write then names the last change that was checked, so none undoes more.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{IsTerminal as _, stdin},
};

use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet_proto::admin::{
    ChangeFilter, GrainName, HistoryEntry, ListChangesRequest, Page, RestoreGrainRequest,
    RestoreGrainResponse, WriteOptions, history_service_client::HistoryServiceClient,
};

use super::{
    past::{At, point},
    search::PAGE,
    sides::{self, Plan},
};
use crate::{
    data::difference,
    exit::{Exit, Trouble},
    input::{name, shown},
    json,
    output::{Answer, fields, tell},
    session::{Link, Session},
    text::{clean, count},
    write::{Confirmation, Write, fresh_id},
};

/// The grains of a set that are asked at a time.
const AT_ONCE: usize = 16;

#[derive(Args)]
pub struct Restore {
    /// Type and key, as in realm.Player/42. Several go back to one time, with the transactions among them.
    #[arg(value_name = "TYPE/KEY", value_parser = name, required = true)]
    grains: Vec<GrainName>,
    #[command(flatten)]
    at: At,
    /// Also undoes one side of trades, sends, reminders and receipts. Goods may then exist twice, or be lost.
    #[arg(long)]
    one_sided: bool,
    /// Also undoes changes whose receipts stay, as those of a job or a `#[once]` method, but no half of a trade.
    #[arg(long)]
    despite_receipts: bool,
    /// Refused unless this is the number of the grain's last change.
    #[arg(long, value_name = "CHANGE")]
    if_change: Option<u64>,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// One connection for all requests of the command.
struct Api<'a> {
    session: &'a Session,
    history: HistoryServiceClient<Link>,
}

impl Restore {
    pub(super) async fn run(&self, session: &Session) -> Result<Answer, Trouble> {
        let options = self.write.options(session, &self.confirmation.confirm)?;
        self.check_usage()?;
        let api = &Api { session, history: session.history().await? };
        if !self.one_sided {
            each(self.grains.iter(), async |grain| self.guard_restores(api, grain).await).await?;
        }
        match self.is_checked_by_host() {
            true => self.restore_one(api, &self.grains[0], options).await,
            false => self.restore_set(api, options).await,
        }
    }

    fn is_checked_by_host(&self) -> bool {
        self.grains.len() == 1 && (self.one_sided || !self.despite_receipts)
    }

    async fn restore_one(
        &self,
        api: &Api<'_>,
        grain: &GrainName,
        options: WriteOptions,
    ) -> Result<Answer, Trouble> {
        let Self { write, confirmation, .. } = self;
        let plan = self.plan(api, grain, &options, self.if_change.filter(|_| options.dry_run)).await?;
        tell(preview(&plan.dry_run).trim_end());
        if options.dry_run {
            self.guard(std::slice::from_ref(&plan))?;
        }
        let Plan { grain: subject, dry_run: mut answer, .. } = plan;
        if !options.dry_run {
            confirmation.ask(&write.once, &format!("Restore {subject:?}"))?;
            // A person has agreed to this very difference.
            let seen = (!confirmation.yes && stdin().is_terminal()).then_some(answer.last_change);
            let ask = self.request(grain, options.clone(), self.if_change.or(seen));
            let mut history = api.history.clone();
            answer.result =
                write.send(api.session, &options.operation_id, history.restore_grain(ask)).await?.result;
        }
        Ok(write.answer(&answer, answer.result.as_ref(), &subject))
    }

    async fn restore_set(&self, api: &Api<'_>, options: WriteOptions) -> Result<Answer, Trouble> {
        let grains = BTreeMap::from_iter(self.grains.iter().map(|grain| (shown(Some(grain)), grain)));
        let (options, at_ms) = (&options, self.at.at.filter(|_| grains.len() > 1 && !self.one_sided));
        let plans = each(grains.values(), async |grain| {
            let mut plan = self.plan(api, grain, options, self.if_change).await?;
            if let Some(at_ms) = at_ms {
                let filter =
                    ChangeFilter { from_ms: Some(at_ms.saturating_add(1)), ..ChangeFilter::default() };
                plan.undone = Some(changes(api, grain, filter).await?);
            }
            Ok(plan)
        })
        .await?;
        plans
            .iter()
            .for_each(|plan| tell(format!("{}\n{}", clean(&plan.grain), preview(&plan.dry_run)).trim_end()));
        self.guard(&plans)?;
        let subject = count(plans.len() as u64, "grain");
        if options.dry_run {
            return Ok(answer(&plans, format!("{subject}: nothing was done (dry run)\n")));
        }
        self.confirmation.ask(&self.write.once, &format!("Restore {subject}"))?;
        let checked = || plans.iter().map(|plan| (grains[&plan.grain], Some(plan.dry_run.last_change)));
        // A change during the question, or between two plans, must stop it before the first write.
        each(checked(), async |(grain, last)| self.plan(api, grain, options, last).await.map(drop)).await?;
        let written =
            each(checked(), async |(grain, last)| self.write_checked(api, grain, options, last).await);
        written.await.map_err(|trouble| self.interrupted(trouble, plans.len()))?;
        Ok(answer(&plans, format!("{subject}: done\n")))
    }

    fn check_usage(&self) -> Result<(), Trouble> {
        if self.grains.len() > 1 && (self.at.before.is_some() || self.if_change.is_some()) {
            let what = "--before and --if-change name a change of one grain";
            return Err(Trouble::usage(what, "give several grains only a time, with --at"));
        }
        if !self.is_checked_by_host() && (self.write.once.operation_id.is_some() || !self.write.wait) {
            let what = "several grains and --despite-receipts take neither --operation-id nor --wait=false";
            return Err(Trouble::usage(what, "leave it out; the command can be repeated as it is"));
        }
        Ok(())
    }

    /// Refuses to undo a restore in one grain of a trade, if its partner went back too and is not among the grains.
    async fn guard_restores(&self, api: &Api<'_>, grain: &GrainName) -> Result<(), Trouble> {
        let (own, from_ms) = (shown(Some(grain)), self.at.at.map(|at_ms| at_ms.saturating_add(1)));
        let is_undone = |restore: &HistoryEntry| self.at.before.is_none_or(|first| restore.number >= first);
        let undone = restores(api, grain, from_ms).await?.into_iter().filter(is_undone);
        for partner in BTreeSet::from_iter(undone.flat_map(|restore| restore.partners)) {
            let Some(other) = name(&partner).ok().filter(|other| !self.grains.contains(other)) else {
                continue;
            };
            if restores(api, &other, None).await?.iter().any(|restore| restore.partners.contains(&own)) {
                let what = format!("this could double or lose goods: {own} was restored with {partner}");
                return Err(Trouble::new(Exit::Failed, what, "name both grains, or add --one-sided"));
            }
        }
        Ok(())
    }

    /// A grain whose values stay counts too, since it may have passed goods on.
    fn guard(&self, plans: &[Plan]) -> Result<(), Trouble> {
        if self.one_sided || plans.iter().all(|plan| plan.dry_run.differences.is_empty()) {
            return Ok(());
        }
        let (why, next) = match (sides::other_side(plans), sides::receipt(plans)) {
            (Some(why), _) => {
                (why, "repair it with a method, name all grains of each trade, or add --one-sided")
            }
            (None, Some(why)) if !self.despite_receipts => {
                (why, "repair it with a method, or add --despite-receipts, which --one-sided includes")
            }
            (None, _) => return Ok(()),
        };
        Err(Trouble::new(Exit::Failed, format!("this could double or lose goods: {why}"), next))
    }

    async fn plan(
        &self,
        api: &Api<'_>,
        grain: &GrainName,
        options: &WriteOptions,
        if_change: Option<u64>,
    ) -> Result<Plan, Trouble> {
        let ask = self.request(grain, WriteOptions { dry_run: true, ..options.clone() }, if_change);
        let dry_run = api.session.read(api.history.clone().restore_grain(ask)).await?;
        Ok(Plan { grain: shown(Some(grain)), dry_run, undone: None })
    }

    /// The guard has passed all changes up to `last_change`.
    async fn write_checked(
        &self,
        api: &Api<'_>,
        grain: &GrainName,
        options: &WriteOptions,
        last_change: Option<u64>,
    ) -> Result<(), Trouble> {
        let (id, mut history) = (fresh_id(), api.history.clone());
        let ask =
            self.request(grain, WriteOptions { operation_id: id.clone(), ..options.clone() }, last_change);
        let sent = history.restore_grain(RestoreGrainRequest { one_sided: true, ..ask });
        match self.write.send(api.session, &id, sent).await?.result {
            Some(result) if result.done => Ok(()),
            _ => Err(Trouble::new(
                Exit::Unknown,
                format!("{} is still being restored", shown(Some(grain))),
                "",
            )),
        }
    }

    fn interrupted(&self, trouble: Trouble, grain_count: usize) -> Trouble {
        if grain_count == 1 && trouble.exit != Exit::Unknown {
            return trouble;
        }
        // A span before now would be another time by then.
        let at = self.at.at.map(|ms| format!(" with --at {ms}")).unwrap_or_default();
        let what = format!("the restore may be partly done: {}", trouble.what);
        Trouble::new(Exit::Unknown, what, format!("run the command again{at}")).at(trouble.at)
    }

    fn request(
        &self,
        grain: &GrainName,
        options: WriteOptions,
        if_change: Option<u64>,
    ) -> RestoreGrainRequest {
        let (name, at) = (Some(grain.clone()), point(self.at.at, self.at.before));
        RestoreGrainRequest { name, at, options: Some(options), one_sided: self.one_sided, if_change }
    }
}

/// Asks for several items at a time, and stops at the first trouble.
async fn each<I, T>(
    items: impl Iterator<Item = I>,
    ask: impl AsyncFn(I) -> Result<T, Trouble>,
) -> Result<Vec<T>, Trouble> {
    let answers = items.map(|item| async { ask(item).await });
    stream::iter(answers).buffered(AT_ONCE).try_collect().await
}

async fn restores(
    api: &Api<'_>,
    grain: &GrainName,
    from_ms: Option<u64>,
) -> Result<Vec<HistoryEntry>, Trouble> {
    let filter = ChangeFilter { method: Some("(restore)".into()), from_ms, ..ChangeFilter::default() };
    let mut restores = changes(api, grain, filter).await?;
    restores.retain(|change| change.transaction.is_empty());
    Ok(restores)
}

/// A grain's `history_bytes` bounds them.
async fn changes(
    api: &Api<'_>,
    grain: &GrainName,
    filter: ChangeFilter,
) -> Result<Vec<HistoryEntry>, Trouble> {
    let (mut history, mut changes, mut next) = (api.history.clone(), Vec::new(), Some(String::new()));
    while let Some(token) = next {
        let page = Some(Page { size: PAGE, token });
        let ask = ListChangesRequest { name: Some(grain.clone()), filter: Some(filter.clone()), page };
        let listed = api.session.read(history.list_changes(ask)).await?;
        changes.extend(listed.changes);
        next = Some(listed.next_token).filter(|token| !token.is_empty());
    }
    Ok(changes)
}

fn answer(plans: &[Plan], text: String) -> Answer {
    let planned = |plan: &Plan| {
        let planned = RestoreGrainResponse { result: None, ..plan.dry_run.clone() };
        (plan.grain.clone(), json::of(&planned))
    };
    Answer::value(
        plans.iter().map(planned).collect(),
        text,
        plans.iter().map(|plan| plan.grain.clone()).collect(),
    )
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
