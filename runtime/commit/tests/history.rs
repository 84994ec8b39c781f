//! The history of grains (G13): what each kind of turn records, and what is read and restored from it.

mod times;

use std::time::{Duration, UNIX_EPOCH};

use futures::future::join_all;
use millet::{
    config::Config,
    core::{
        KeyKind,
        store::{RowRange, StoreError},
    },
    prelude::*,
    testing::{Cluster, StoreFault, Writes, eventually, grain_id, pass},
};
use millet_commit::history::SLOT;
use millet_system_grains::data::{
    DataError, HistoryOf,
    history::{Filter, ListedChange, Point, Point::*, RestoreOptions},
};

use crate::stage::{SECOND, ScriptRef, ScriptService, Stage, Step::*, outside};

const HOUR: Duration = Duration::from_secs(3600);
const ONE_SIDED: RestoreOptions = RestoreOptions { dry_run: false, one_sided: true, if_change: None };

fn kept(options: GrainOptions) -> GrainOptions {
    options.history(8 * HOUR)
}

impl Stage {
    fn history(&self, key: u64) -> HistoryOf {
        HistoryOf(self.node().runtime().detached(), grain_id::<ScriptService>(key))
    }

    /// A time after all changes so far, and before all later ones.
    async fn mark(&self) -> u64 {
        pass(SECOND).await;
        let now = self.cluster.now().duration_since(UNIX_EPOCH).expect("after 1970");
        pass(SECOND).await;
        now.as_millis() as u64
    }

    /// The oldest first.
    async fn changes(&self, key: u64) -> Vec<ListedChange> {
        let listed = self.history(key).list(Filter::default(), String::new(), 1000).await;
        listed.expect("a list").changes.into_iter().rev().collect()
    }

    /// Those of one change are joined by `+`, and a gap has none.
    async fn methods(&self, key: u64) -> Vec<String> {
        let methods =
            |change: ListedChange| Vec::from_iter(change.entry.causes.into_iter().map(|cause| cause.method));
        self.changes(key).await.into_iter().map(|change| methods(change).join("+")).collect()
    }

    /// What grain 1 had. Its state and both tables must agree.
    async fn log_at(&self, at: Point) -> Result<Vec<u32>, DataError> {
        let (mut values, mut next) = (Vec::new(), Some(String::new()));
        while let Some(token) = next {
            let page = self.history(1).show(at, None, token).await?;
            values.extend(page.values);
            next = Some(page.token).filter(|token| !token.is_empty());
        }
        let [log, whole, paged] = ["log", "whole", "paged"].map(|state| {
            let texts = values
                .iter()
                .filter(|value| value.state == state)
                .flat_map(|value| value.json.split(['[', ',', ']']));
            Vec::<u32>::from_iter(texts.flat_map(str::parse))
        });
        assert!(log == whole && log == paged, "at {at:?}: {log:?} {whole:?} {paged:?}");
        Ok(log)
    }

    /// The keys and values of grain 1's history, the head first.
    async fn history_rows(&self) -> Vec<String> {
        let page = self.cluster.store().rows(RowRange::all(&grain_id::<ScriptService>(1), SLOT)).await;
        let rows = page.expect("it is in memory").rows.items.into_iter();
        rows.map(|(key, json)| "k".repeat(key.len()) + &String::from_utf8_lossy(&json)).collect()
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, DataError>, words: &str) {
    assert!(
        result.as_ref().is_err_and(|error| error.to_string().contains(words)),
        "{result:?} lacks {words:?}"
    );
}

/// Shows G13.
#[tokio::test(start_paused = true)]
async fn h1_each_kind_of_turn_has_its_entry_and_what_is_not_stored_has_none() {
    let stage = Stage::built(kept, |node| node.build_name("1.4")).await;
    let (one, mut times) = (stage.get(1), vec![stage.mark().await]);
    for item in 0..7 {
        let add = vec![Add(item)];
        match item {
            0 => {
                _ = ScriptRef::from((*one).clone().with_context("millet.user", "ann"))
                    .plain(add)
                    .await
                    .unwrap()
            }
            1 => _ = one.once(1, add).await.unwrap(),
            2 => stage.run(2, vec![Post(1, add)]).await,
            3 => stage.run(2, vec![PostAtomic(1, add)]).await,
            4 => {
                _ = stage
                    .get(2)
                    .atomic(vec![Join(1, add), Try(1, vec![Refuse]), Join(3, vec![Add(0)])])
                    .await
                    .unwrap()
            }
            5 => _ = one.both(1, add).await.unwrap(),
            _ => stage.run(2, vec![Call(1, add)]).await,
        }
        times.push(stage.mark().await);
        one.atomic(vec![Add(99), Refuse]).await.unwrap_err();
        stage.get(2).atomic(vec![Join(1, vec![Add(99)]), Refuse]).await.unwrap_err();
        stage.run(1, vec![Rewrite]).await;
    }
    for (fault, item) in [(StoreFault::LoseRequest, 99), (StoreFault::LoseAnswer, 7)] {
        let _trap = stage.cluster.inject(Writes::any(), fault);
        one.plain(vec![Add(item)]).await.unwrap_err();
    }
    times.push(stage.mark().await);
    assert_eq!(
        stage.methods(1).await,
        ["plain", "once", "plain", "atomic", "atomic", "both", "plain", "plain"]
    );
    for (count, at_ms) in (0..).zip(&times) {
        assert_eq!(stage.log_at(Time(*at_ms)).await.unwrap(), Vec::from_iter(0..count));
    }
    let (changes, two) = (stage.changes(1).await, Some("test.Script/2".to_owned()));
    let cause = |at: usize| &changes[at].entry.causes[0];
    assert_eq!((cause(0).user.as_deref(), &*changes[0].entry.build), (Some("ann"), "1.4"));
    assert_eq!([&cause(2).sender, &cause(3).sender, &cause(4).caller, &cause(6).caller], [&two; 4]);
    assert_eq!(
        changes[4].entry.transaction.as_ref().unwrap(),
        stage.changes(3).await[0].entry.transaction.as_ref().unwrap()
    );

    for (build, to, wanted) in [("1.4", 8, vec![2, 1]), ("1.4", 4, vec![1]), ("1.5", 8, vec![])] {
        let (method, build) = (Some("atomic".into()), Some(build.into()));
        let filter = Filter { method, build, state: None, from_ms: Some(times[1]), to_ms: Some(times[to]) };
        let found = stage.history(0).find(filter, String::new()).await.unwrap();
        assert_eq!(
            (Vec::from_iter(found.grains.iter().map(|grain| grain.change_count)), found.incomplete),
            (wanted, vec![])
        );
    }
}

/// Shows G13.
#[tokio::test(start_paused = true)]
async fn h1_turns_that_share_a_commit_keep_their_entries_and_are_read_while_more_come() {
    let stage = Stage::with(|options| kept(options).hot()).await;
    let one = stage.get(1);
    stage.run(1, vec![Add(0)]).await;
    stage.cluster.slow_store(SECOND / 10);
    let turns = join_all((0..100).map(|_| one.plain(vec![WaitMs(30), Add(1)])));
    assert_eq!(tokio::join!(turns, stage.log_at(Before(2))).1.unwrap(), [0]);
    assert!(stage.cluster.store().look(&grain_id::<ScriptService>(1), SLOT).await.unwrap().version.0 < 50);
    assert_eq!(stage.methods(1).await, ["plain"; 101]);
    for number in [49, 50, 51] {
        assert_eq!(stage.log_at(Before(number)).await.unwrap().len() as u64, number - 1);
    }
}

#[tokio::test(start_paused = true)]
async fn h1_a_late_save_is_found_by_the_method_and_the_time_of_its_turns() {
    let stage = Stage::with(|options| kept(options).idle_after(20 * SECOND)).await;
    stage.run(1, vec![Note(1)]).await;
    stage.run(2, vec![Call(1, vec![Note(2), SaveManual])]).await;
    let filter =
        Filter { state: Some("behind".into()), to_ms: Some(stage.mark().await), ..Filter::default() };
    pass(60 * SECOND).await;
    assert_eq!(stage.methods(1).await, ["plain+plain"; 2]);
    assert_eq!(stage.history(0).find(filter, String::new()).await.unwrap().grains[0].first.number, 2);
}

#[tokio::test(start_paused = true)]
async fn h1_a_late_save_is_not_found_by_a_time_after_its_turns() {
    let stage = Stage::with(kept).await;
    let mut times = Vec::new();
    for note in 1..3 {
        stage.run(1, vec![Note(note)]).await;
        times.push(stage.mark().await);
    }
    stage.get(1).once(1, vec![SaveManual]).await.unwrap();
    for (from_ms, count) in times.into_iter().zip([1, 0]) {
        let filter = Filter { method: Some("plain".into()), from_ms: Some(from_ms), ..Filter::default() };
        assert_eq!(stage.history(0).find(filter, String::new()).await.unwrap().grains.len(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn h1_a_manual_save_names_neither_a_turn_that_was_rolled_back_nor_the_next_one() {
    let stage = Stage::with(kept).await;
    stage.run(1, vec![Note(1)]).await;
    stage.get(1).atomic(vec![Note(2), Refuse]).await.unwrap_err();
    stage.get(1).both(1, vec![]).await.unwrap();
    stage.get(1).once(1, vec![SaveManual]).await.unwrap();
    assert_eq!(stage.methods(1).await, ["plain", "plain+once"]);
}

pub struct Nomad {
    gold: Persistent<u32>,
    gems: Persistent<u32>,
}

impl Grain for Nomad {
    type Service = NomadService;
    fn options() -> GrainOptions {
        kept(GrainOptions::default()).hot()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state::<u32>("gold").manual(), gems: c.state("gems") }
    }
    millet::states!(gold, gems);
    millet::migrates!();
}

#[millet::grain(name = "test.Nomad", key = int)]
impl Nomad {
    async fn earn(&mut self, _: &Ctx<Self>) {
        *self.gold += 1;
    }
    async fn dig(&mut self, _: &Ctx<Self>, gems: u32) -> u32 {
        *self.gems += gems;
        *self.gems
    }
    /// Each grain adds a gem. Grain 2 has grain 1 join, and sends it one more.
    #[transaction]
    async fn share(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        *self.gems += 1;
        if ctx.int_key() == 2 {
            ctx.get::<NomadService>(1).share().await?;
            ctx.send::<NomadService>(1).dig(1)?;
        }
        Ok(())
    }
    async fn plan_to_dig(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.remind::<nomad::Dig>("dig", nomad::DigArgs { gems: 5 }, millet::reminders::Schedule::after(HOUR))
            .await
    }
    async fn bank(&mut self, ctx: &Ctx<Self>) -> Result<u32, PlatformError> {
        self.gold.save(ctx).await.map(|()| *self.gold)
    }
}

#[tokio::test(start_paused = true)]
async fn h1_an_unsaved_state_migrates_with_its_causes_and_their_build() {
    let mut cluster = Cluster::start(1, |node| node.grain::<Nomad>().build_name("bad")).await.unwrap();
    cluster.get::<NomadService>(1).earn().await.unwrap();
    cluster.use_build(|node| node.grain::<Nomad>().build_name("good"));
    cluster.add().await.unwrap();
    cluster.leave(0).await;
    assert_eq!(cluster.node(1).get::<NomadService>(1).bank().await, Ok(1));
    let history = HistoryOf(cluster.node(1).runtime().detached(), grain_id::<NomadService>(1));
    for (method, build, count) in [("earn", "bad", 1), ("earn", "good", 0), ("bank", "good", 1)] {
        let filter = Filter { method: Some(method.into()), build: Some(build.into()), ..Filter::default() };
        let found = history.find(filter, String::new()).await.unwrap();
        assert_eq!((found.grains.len(), found.methods.len(), found.builds.len()), (count, 2, 2), "{found:?}");
    }
}

/// Calls of a hot grain, a transaction and a message have an entry each, and can be undone.
async fn record_and_restore(node: &Node) {
    let [one, two] = [1, 2].map(|key| node.get::<NomadService>(key));
    assert!(join_all((0..10).map(|_| one.dig(1))).await.iter().all(Result::is_ok));
    two.share().await.expect("it commits");
    eventually(async || one.dig(0).await.ok().filter(|gems| *gems == 12)).await;
    let history = HistoryOf(node.runtime().detached(), grain_id::<NomadService>(1));
    let changes = history.list(Filter::default(), String::new(), 100).await.expect("a list").changes;
    assert_eq!(changes.len(), 12);
    assert_eq!(changes[0].entry.causes[0].sender.as_deref(), Some("test.Nomad/2"));
    assert_eq!(changes[1].entry.partners, ["test.Nomad/2"]);
    history.restore(Before(6), ONE_SIDED).await.expect("it has no gap");
    assert_eq!(one.dig(0).await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn h1_hot_turns_messages_and_transactions_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    let cluster = Cluster::start_on_postgres(&server.url(), 1, |node| node.grain::<Nomad>()).await.unwrap();
    record_and_restore(cluster.node(0)).await;
}

#[tokio::test]
async fn h1_hot_turns_messages_and_transactions_on_the_built_in_store() {
    let (home, mut config) = (tempfile::tempdir().unwrap(), Config::default());
    config.cluster.session_ttl_ms = 30_000;
    config.node.data_dir = home.path().display().to_string();
    config.node.members = millet_testkit::free_addresses(1);
    config.node.peer_listen = config.node.members[0].clone();
    (config.node.api_listen, config.node.admin_listen) = Default::default();
    config.node.roles = vec!["meta".into(), "worker".into()];
    let node = Node::builder().config(config).init(true).grain::<Nomad>().start().await.unwrap();
    record_and_restore(&node).await;
}

/// Shows G6, G13.
#[tokio::test(start_paused = true)]
async fn h2_history_is_bounded_in_bytes_and_leaves_a_grain_that_never_wakes() {
    let stage = Stage::with(|options| kept(options).history_bytes(4096).idle_after(SECOND)).await;
    let start_ms = stage.mark().await;
    for item in 0..40 {
        stage.run(1, vec![Add(item)]).await;
        assert!(stage.history_rows().await[1..].concat().len() <= 4096);
    }
    assert_refused(stage.log_at(Time(start_ms)).await, "history_bytes");
    assert_eq!(stage.log_at(Before(35)).await.unwrap().len(), 34);
    assert_eq!(stage.history(0).find(Filter::default(), String::new()).await.unwrap().incomplete.len(), 1);
    stage.cluster.skip(5 * HOUR).await;
    stage.run(1, vec![Times(200, vec![Add(0)])]).await;
    assert_refused(stage.log_at(Before(41)).await, "too large to keep");
    pass(10 * SECOND).await;
    let created_count = outside(|outside| outside.created_count);
    for entry_count in [1, 0] {
        stage.cluster.skip(5 * HOUR).await;
        pass(11 * SECOND).await;
        assert_eq!(
            (stage.history_rows().await.len() - 1, stage.inbox(1).await.len()),
            (entry_count, entry_count)
        );
    }
    assert_eq!(outside(|outside| outside.created_count), created_count);
    assert_refused(stage.log_at(Time(start_ms)).await, "keeps its history for 8h");
    assert_eq!(stage.log_at(Time(stage.mark().await - 3_600_000)).await.unwrap().len(), 240);
}

/// Shows G13.
#[tokio::test(start_paused = true)]
async fn h3_a_build_without_history_leaves_a_gap_even_if_the_value_comes_back() {
    let mut stage = Stage::with(kept).await;
    stage.run(1, vec![Add(1)]).await;
    stage.deploy(|options| options).await;
    stage.run(1, vec![Clear]).await;
    let inside = Time(stage.mark().await);
    stage.run(1, vec![Add(1)]).await;
    assert_refused(stage.log_at(inside).await, "has no history");
    stage.deploy(kept).await;
    for methods in [&["plain", ""][..], &["plain", "", "plain"]] {
        assert_eq!(stage.methods(1).await, methods);
        assert_refused(stage.log_at(inside).await, "has a gap");
        assert_refused(stage.history(1).restore(Before(1), ONE_SIDED).await, "has a gap");
        assert_eq!(
            stage.history(0).find(Filter::default(), String::new()).await.unwrap().incomplete.len(),
            1
        );
        stage.run(1, vec![Add(2)]).await;
    }
    assert_eq!((stage.log_at(Before(3)).await.unwrap(), stage.log(1).await), (vec![1], vec![1, 2, 2]));
}

/// Shows G13.
#[tokio::test(start_paused = true)]
async fn h4_h5_h6_a_restore_names_the_other_sides_keeps_receipts_and_secrets_and_can_be_undone() {
    let stage = Stage::with(kept).await;
    outside(|outside| outside.has_kept_states = true);
    let (one, history) = (stage.get(1), stage.history(1));
    one.atomic(vec![Add(1), Note(5)]).await.unwrap();
    one.once(1, vec![Add(2), Post(4, vec![Add(0)])]).await.unwrap();
    one.atomic(vec![Add(3), Note(6)]).await.unwrap();
    stage.get(2).atomic(vec![Join(1, vec![Add(4)]), Join(3, vec![Add(0)])]).await.unwrap();

    let plan =
        history.restore(Before(2), RestoreOptions { dry_run: true, ..Default::default() }).await.unwrap();
    assert_eq!(plan.others, ["test.Script/2", "test.Script/3", "test.Script/4"]);
    assert_eq!(
        (plan.with_receipts, plan.kept.join(","), plan.differences.items.len()),
        (vec![2, 3], "behind,manual".into(), 9)
    );
    assert_refused(history.restore(Before(2), RestoreOptions::default()).await, "--one-sided");
    assert_refused(
        history.restore(Before(2), RestoreOptions { if_change: Some(3), ..ONE_SIDED }).await,
        "is 4 now",
    );
    let trap = stage.cluster.inject(Writes::any(), StoreFault::Refuse(StoreError::Full("the disk".into())));
    assert_refused(history.restore(Before(2), ONE_SIDED).await, "the disk");
    drop(trap);
    assert_eq!(stage.log(1).await, [1, 2, 3, 4]);

    history.restore(Before(2), ONE_SIDED).await.unwrap();
    assert_eq!(one.once(1, vec![Add(2), Post(4, vec![Add(0)])]).await, Ok(2));
    assert_eq!((stage.log(1).await, one.notes().await.unwrap()), (vec![1], (6, 6)));
    history.restore(Before(5), RestoreOptions::default()).await.unwrap();
    pass(SECOND).await;
    assert_eq!((stage.log(1).await, stage.log(4).await), (vec![1, 2, 3, 4], vec![0]));
    assert_eq!(stage.methods(1).await[4..], ["(restore)"; 2]);

    assert!(!stage.history_rows().await.concat().contains("manual"));
    assert_refused(
        history.show(Before(2), Some("manual".into()), String::new()).await,
        "behind, log, paged, whole",
    );
    stage.node().stored::<ScriptService>().erase(1).await.unwrap();
    assert_eq!((stage.history_rows().await, stage.inbox(1).await), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn h4_a_cleared_table_comes_back_and_a_restore_over_the_limits_of_a_commit_changes_nothing() {
    let stage = Stage::with(|options| kept(options).hot()).await;
    stage.run(1, (0..1100).map(Add).collect()).await;
    stage.get(1).atomic(vec![Clear]).await.unwrap();
    assert_eq!(stage.log_at(Before(2)).await.unwrap(), Vec::from_iter(0..1100));
    stage.history(1).restore(Before(2), RestoreOptions::default()).await.unwrap();
    stage.run(1, (1100..5001).map(Add).collect()).await;
    assert_refused(stage.history(1).restore(Before(1), ONE_SIDED).await, "in one commit");
    assert_eq!(stage.log(1).await, Vec::from_iter(0..5001));
}

#[tokio::test(start_paused = true)]
async fn h1_an_import_that_fills_a_table_in_several_commits_is_undone() {
    let stage = Stage::with(kept).await;
    stage.run(1, vec![Add(7)]).await;
    let line = |rest: String| format!(r#"{{"type":"test.Script","key":"1","table":"paged",{rest}}}"#) + "\n";
    let [first, second] = [0, 1].map(|key| line(format!(r#""row":[{key}],"value":1"#)));
    let (node, mut token) = (stage.node().runtime().detached(), String::new());
    let options = millet_system_grains::data::ImportOptions { overwrite: true, ..Default::default() };
    for lines in [(&*first, false), (&(second + &line(r#""rows":2"#.into())), true)] {
        token = millet_system_grains::data::import(&node, lines, &token, &|_| Some(KeyKind::Int), options)
            .await
            .unwrap()
            .token;
    }
    assert_eq!(stage.methods(1).await, ["plain", "(import)", "(import)"]);
    stage.history(1).restore(Before(2), RestoreOptions::default()).await.unwrap();
    assert_eq!(stage.log(1).await, [7]);
}

#[tokio::test(start_paused = true)]
async fn h5_a_secret_receipt_and_a_send_after_the_save_are_other_sides_too() {
    let stage = Stage::with(kept).await;
    outside(|outside| outside.has_kept_states = true);
    stage.get(1).atomic(vec![Add(1), SaveManual]).await.unwrap();
    stage.run(1, vec![Post(2, vec![Add(1)])]).await;
    let plan =
        stage.history(1).restore(Before(1), RestoreOptions { dry_run: true, ..ONE_SIDED }).await.unwrap();
    assert_eq!((plan.with_receipts, plan.others), (vec![1], vec!["test.Script/2".into()]));
    assert_eq!(stage.methods(1).await, ["atomic", "plain"]);
}

#[tokio::test(start_paused = true)]
async fn h5_a_message_to_the_grain_itself_is_another_side_before_and_after_it_has_run() {
    let stage = Stage::with(kept).await;
    stage.run(1, vec![Add(1), PostAfter(1, 60, vec![Add(2)])]).await;
    assert_refused(stage.history(1).restore(Before(1), RestoreOptions::default()).await, "--one-sided");
    pass(70 * SECOND).await;
    assert_refused(stage.history(1).restore(Before(2), RestoreOptions::default()).await, "--one-sided");
    assert_eq!(stage.log(1).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn h5_a_changed_state_that_this_build_does_not_declare_is_named_and_stays() {
    let stage = Stage::with(kept).await;
    stage.run(1, vec![Add(1)]).await;
    outside(|outside| outside.table_name = Some("older"));
    let differences = stage.history(1).diff(Before(1), None, None).await.unwrap().items;
    assert!(differences.iter().any(|one| one.state == "whole" && one.is_secret), "{differences:?}");
    assert_refused(stage.history(1).restore(Before(1), RestoreOptions::default()).await, "--one-sided");
    assert_eq!(stage.history(1).restore(Before(1), ONE_SIDED).await.unwrap().kept, ["whole"]);
}

#[tokio::test(start_paused = true)]
async fn h2_a_grain_without_states_leaves_no_row_behind() {
    let stage = Stage::with(kept).await;
    for _ in 0..2 {
        stage.run(1, vec![Rewrite]).await;
        stage.run(1, vec![Clear]).await;
        assert_eq!(stage.methods(1).await, ["plain"; 2]);
        stage.cluster.skip(10 * HOUR).await;
        pass(11 * SECOND).await;
        assert_eq!(stage.history_rows().await, [""; 0]);
    }
}
