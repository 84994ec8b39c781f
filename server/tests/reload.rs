//! A running node follows its settings file.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::join_all;
use millet::{
    NodeId,
    config::{Config, reload::RELOADED},
    grain,
    prelude::*,
};
use millet_proto::admin::{GetStatusRequest, cluster_service_client::ClusterServiceClient};
use millet_testkit::{
    process::{Process, piped},
    until, until_async,
};
use tokio::sync::oneshot;

use crate::{
    cluster::{BoardService, Cluster, CounterService, LIMIT, builder, free_ports, settings},
    observe::scrape,
};

/// A settings file that is replaced as Kubernetes does it: its path leads through a link, and that link is swapped.
pub struct SettingsFile {
    dir: tempfile::TempDir,
    /// The lines that every version begins with.
    base: String,
    version: AtomicU64,
}

impl SettingsFile {
    /// With these lines in the section `node`.
    pub fn new(lines: &str) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let file = Self { dir, base: format!("[node]\n{lines}"), version: 0.into() };
        file.write("");
        file
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("current/millet.toml")
    }

    fn write(&self, lines: &str) {
        self.replace(&format!("{}{lines}\n", self.base));
    }

    fn replace(&self, text: &str) {
        let dir = self.dir.path();
        let version = dir.join(self.version.fetch_add(1, Ordering::Relaxed).to_string());
        fs::create_dir(&version).expect("a folder");
        fs::write(version.join("millet.toml"), text).expect("written");
        std::os::unix::fs::symlink(version, dir.join("next")).expect("a link");
        fs::rename(dir.join("next"), dir.join("current")).expect("swapped");
    }

    pub fn load(&self) -> Config {
        Config::load(self.path()).expect("valid")
    }

    /// The file's settings, with the folder, addresses and timing of `other`.
    fn over(&self, other: Config) -> Config {
        let mut config = Config { cluster: other.cluster, ..self.load() };
        let (node, other) = (&mut config.node, other.node);
        (node.data_dir, node.members, node.peer_listen) = (other.data_dir, other.members, other.peer_listen);
        (node.api_listen, node.admin_listen) = (other.api_listen, other.admin_listen);
        config
    }

    /// Starts a node that is its own cluster.
    async fn start(&self) -> Node {
        let config = self.over(settings(&self.dir.path().join("data"), "127.0.0.1:0", &[]));
        builder(config).grain::<Waiter>().start().await.expect("starts")
    }

    /// Writes these lines, and waits until the node's settings have changed.
    pub async fn reload(&self, node: &Node, lines: &str) {
        let before = node.current_config();
        self.write(lines);
        until_async("the node has reloaded", async || node.current_config() != before, LIMIT).await;
    }
}

/// Sharded, and prefers the nodes with a fast disk.
struct Waiter;

impl Grain for Waiter {
    type Service = WaiterService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(2).prefers("ssd")
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.Waiter", key = int)]
impl Waiter {
    /// Never ends.
    async fn hang(&mut self, _ctx: &Ctx<Self>, load: String) {
        let (_kept, never) = oneshot::channel::<String>();
        drop((never.await, load));
    }
}

/// Leased, and placed by a rule that reads the hosts' labels.
struct Ruled;

impl Grain for Ruled {
    type Service = RuledService;
    fn options() -> GrainOptions {
        GrainOptions::default().placed_by(|_, hosts| {
            hosts.iter().find(|host| host.labels.contains_key("ssd")).or(hosts.first()).map(|host| host.node)
        })
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.Ruled", key = int)]
impl Ruled {
    /// Its node, and whether that has the label `ssd`.
    async fn place(&mut self, ctx: &Ctx<Self>) -> (NodeId, bool) {
        (ctx.node(), ctx.labels().contains_key("ssd"))
    }
}

async fn until_metric(node: &Node, name: &str, value: Option<f64>) {
    let has = async || scrape(node).await.get(name).copied() == value;
    until_async(&format!("{name} is {value:?}"), has, LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_bound_counts_the_activations_that_are_there_and_can_be_lifted() {
    let file = SettingsFile::new("");
    let node = file.start().await;
    let post = async |key: u32| node.get::<BoardService>(key.to_string()).post().await;
    let boards = || {
        let all = node.runtime().activations_by_type();
        all.into_iter().find(|(ty, _)| ty.as_str() == "test.Board").expect("hosted").1
    };
    for key in 0..30 {
        post(key).await.expect("there is no bound");
    }
    file.reload(&node, "max_activations = 10").await;
    until_async("idle grains have made room", async || boards() <= 9, LIMIT).await;
    let mut refused = None;
    for key in 100..1000 {
        refused = refused.or(post(key).await.err());
    }
    assert!(refused.is_some_and(|error| error.to_string().contains("is full")));

    file.reload(&node, "").await;
    for key in 0..30 {
        post(key).await.expect("the bound is lifted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_bound_on_memory_ends_idle_grains() {
    let file = SettingsFile::new("");
    let node = file.start().await;
    for key in 0..300 {
        node.get::<BoardService>(key.to_string()).post().await.expect("there is no bound");
    }
    assert_eq!(node.runtime().stats().shed, 0);
    file.reload(&node, "max_memory_bytes = 1000000").await;
    until_async("idle grains end", async || node.runtime().stats().shed > 0, LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limits_of_mailboxes_and_turns_reload() {
    let file = SettingsFile::new("");
    let node = file.start().await;
    node.get::<WaiterService>(1)
        .tell::<waiter::Hang>(waiter::HangArgs { load: String::new() })
        .expect("taken");
    until_async("the turn has begun", async || !node.runtime().long_turns(Duration::ZERO).is_empty(), LIMIT)
        .await;
    let queue =
        || node.get::<WaiterService>(1).tell::<waiter::Hang>(waiter::HangArgs { load: "x".repeat(50_000) });
    (0..4).try_for_each(|_| queue()).expect("the default has room");

    file.reload(&node, "max_mailbox_bytes = 100000").await;
    let said = queue().expect_err("too much waits").to_string();
    assert!(said.contains("node.max_mailbox_bytes"), "{said}");
    assert_eq!(node.runtime().stats().turns_stopped, 0);
    file.reload(&node, "turn_limit_ms = 50").await;
    until_async("the stuck turn is stopped", async || node.runtime().stats().turns_stopped > 0, LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_quota_reloads_and_a_bad_file_keeps_every_old_value() {
    let file = SettingsFile::new("");
    let node = file.start().await;
    let add = async |key: u64| node.get::<CounterService>(key).add(1).await;
    add(0).await.expect("saved");
    file.reload(&node, "state_quota_bytes = 1").await;
    until_metric(&node, "millet_store_quota_bytes", Some(1.0)).await;
    let key = AtomicU64::new(1);
    let is_full = async || {
        add(key.fetch_add(1, Ordering::Relaxed)).await.is_err_and(|e| e.to_string().contains("quota"))
    };
    until_async("growth is refused", is_full, LIMIT).await;

    let (good, refused) =
        (node.current_config(), format!("millet_data_file_refused{{path={:?}}}", file.path()));
    for bad in
        [Some("[node]\nstate_quota_bytes = 0\nweight = 0\n"), Some("[node]\nstate_quota_bytes = 10"), None]
    {
        match bad {
            Some(text) => file.replace(text),
            None => fs::remove_file(file.path()).expect("removed"),
        }
        until_metric(&node, &refused, Some(1.0)).await;
        assert_eq!(
            (node.current_config(), scrape(&node).await["millet_store_quota_bytes"]),
            (good.clone(), 1.0)
        );
        file.write("state_quota_bytes = 1");
        until_metric(&node, &refused, Some(0.0)).await;
    }

    file.reload(&node, "name = 'other'\nstate_quota_bytes = 1000000").await;
    until_metric(&node, "millet_store_quota_bytes", Some(1e6)).await;
    add(u64::MAX).await.expect("there is room again");
    until_metric(&node, r#"millet_setting_awaits_restart{key="node.name"}"#, Some(1.0)).await;
    assert_eq!(node.current_config().node.name, "");
}

/// Three members, each with a file of its own.
async fn cluster() -> (Cluster, [SettingsFile; 3]) {
    let (files, started) = ([""; 3].map(SettingsFile::new), AtomicU64::new(0));
    let cluster = Cluster::of(|config| {
        let file = &files[started.fetch_add(1, Ordering::Relaxed) as usize];
        builder(file.over(config)).grain::<Waiter>().grain::<Ruled>().module("gpu", |node| node)
    })
    .await;
    cluster.levelled().await;
    (cluster, files)
}

fn shards(node: &Node, of: &str) -> usize {
    let held = node.directory().view().shards_of(node.directory().living_session().expect("a session"));
    held.iter().filter(|(ty, _)| ty.as_str() == of).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_weight_reaches_every_caller_and_the_leaders_plans_within_the_session() {
    let (cluster, files) = cluster().await;
    let node = &cluster.nodes[2];
    let session = node.directory().living_session();
    let all_see =
        |weight| cluster.nodes.iter().all(|n| n.directory().view().ring().weight(node.id()) == weight);
    files[2].reload(node, "weight = 1000").await;
    until_async("every node knows the weight", async || all_see(1000), LIMIT).await;
    until_async("shards follow the weight", async || shards(node, "test.Board") > 3, LIMIT).await;
    files[2].reload(node, "").await;
    until_async("every node knows the default again", async || all_see(100), LIMIT).await;
    assert_eq!(node.directory().living_session(), session);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rebalancing_begins_when_the_file_turns_it_on() {
    let (cluster, files) = cluster().await;
    let giver = &cluster.nodes[0];
    join_all((0..150_u64).map(async |key| giver.get::<CounterService>(key).add(1).await.expect("saved")))
        .await;
    files[2].reload(&cluster.nodes[2], "weight = 1000").await;
    assert_eq!(giver.runtime().stats().rebalance_planned, 0);
    files[0].reload(giver, "rebalance = 'on'").await;
    until_async("grains move", async || giver.runtime().stats().rebalance_planned > 0, LIMIT).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_labels_reach_preferences_rules_and_the_status_unless_they_change_what_is_hosted() {
    let (cluster, files) = cluster().await;
    let (caller, key) = (&cluster.nodes[0], AtomicU64::new(0));
    let place = async || caller.get::<RuledService>(key.fetch_add(1, Ordering::Relaxed)).place().await;
    assert!(!place().await.expect("answered").1);
    for (with, without) in [(1, None), (2, Some(1))] {
        let node = &cluster.nodes[with];
        files[with].reload(node, "labels = ['ssd=1']").await;
        if let Some(other) = without {
            files[other].reload(&cluster.nodes[other], "").await;
        }
        until_async("the shards have come", async || shards(node, "test.Waiter") == 2, LIMIT).await;
        let is_chosen = async || place().await.is_ok_and(|place| place == (node.id(), true));
        until_async("the rule chooses the node", is_chosen, LIMIT).await;
    }

    let node = &cluster.nodes[2];
    files[2].reload(node, "labels = ['gpu=1']\nslow_turn_ms = 5000").await;
    until_metric(node, r#"millet_setting_awaits_restart{key="node.labels"}"#, Some(1.0)).await;
    let mut client = ClusterServiceClient::new(crate::admin::admin(caller).await);
    let status = client.get_status(GetStatusRequest {}).await.expect("answered").into_inner();
    let labels = status.nodes.iter().flat_map(|of| of.labels.keys().map(|key| (of.id, key.as_str())));
    assert_eq!(Vec::from_iter(labels), [(node.id().0, "ssd")]);
    cluster.end().await;
}

#[test]
fn the_log_filter_reloads_and_the_log_says_what_became_of_each_change() {
    let [peer] = free_ports();
    let own = SettingsFile::new(&format!("peer_listen = '{peer}'\napi_listen = ''\nadmin_listen = ''\n"));
    let charts = SettingsFile::new("");
    charts.write("log_filter = 'error'");
    let mut command = Command::new(env!("CARGO_BIN_EXE_millet"));
    command.args(["run", "--config"]).arg(own.path()).current_dir(own.dir.path()).env_remove("MILLET_LOG");
    command.env("MILLET_SETTINGS_FILE", charts.path()).env("MILLET_NODE_WEIGHT", "7");
    let process = Process::start(piped(&mut command)).expect("it runs");
    let count = |words: &[&str]| {
        let [_, log] = process.output_within(Duration::ZERO);
        log.lines().filter(|line| words.iter().all(|word| line.contains(word))).count()
    };
    let logs = |words: &[&str]| until(&format!("the log has {words:?}"), || count(words) > 0, LIMIT);
    until("it listens", || std::net::TcpStream::connect(&peer).is_ok(), LIMIT);

    charts.write("log_filter = 'inof'");
    logs(&["and refused", "millet.toml:2: node.log_filter"]);
    assert_eq!(count(&["INFO"]), 0);
    charts.write("log_filter = 'warn,millet_assembly=info'");
    logs(&["INFO", "is in force", "node.log_filter"]);
    own.write("weight = 9\nworker_threads = 3");
    logs(&["WARN", "has no effect", "node.weight"]);
    logs(&["WARN", "needs a restart", "node.worker_threads"]);
    assert_eq!((count(&["and refused"]), count(&["is in force"])), (1, 1));
}

#[test]
fn the_manual_and_the_chart_know_which_settings_reload() {
    let read = |path| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect("a file");
    let (page, chart) = (read("../docs/config.md"), read("../helm/millet/templates/_settings.tpl"));
    let mounted = chart.lines().skip_while(|line| !line.contains(r#"define "millet.reloaded""#)).nth(1);
    let mounted = Vec::from_iter(mounted.expect("a list").split(' '));
    for setting in Config::reference() {
        let key = format!("{}.{}", setting.section, setting.key);
        let row = page.lines().find(|line| line.starts_with(&format!("| `{key}` |"))).expect("a row");
        let reloads = RELOADED.contains(&key.as_str());
        assert_eq!(row.contains('↻'), reloads, "the mark of {key} in docs/config.md");
        let is_mounted = setting.section == "node" && mounted.contains(&setting.key);
        assert_eq!(is_mounted, reloads && key != "node.weight", "{key} in the chart");
    }
}
