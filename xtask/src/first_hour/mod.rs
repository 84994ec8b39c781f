//! `cargo xtask first-hour`: what an operator does who has never seen a cluster, on real processes of the realm,
//! with `milletctl` alone. Every step is checked; with `--save` the transcript becomes
//! `docs/operate/first-hour.md`, without it the page must show the same commands.

mod cluster;
mod transcript;

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::cargo;
use cluster::Cluster;
use transcript::{Page, Tool};

/// How it is called.
pub const USAGE: &str = "       cargo xtask first-hour [--save]
  --save  the transcript becomes docs/operate/first-hour.md";

/// The page, from the root.
const PAGE: &str = "docs/operate/first-hour.md";
/// Whatever is waited for has come by then: three session TTLs and an election, on a busy machine.
const LIMIT: Duration = Duration::from_secs(40);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(200);
/// Heroes in the realm.
const HEROES: u64 = 60;

/// Runs all steps; true if the page shows them.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let save = match options {
        [] => false,
        ["--save"] => true,
        _ => bail!("usage:\n{USAGE}"),
    };
    let bin = cargo::programs(root)?;
    let dir = root.join("target").join("first-hour");
    let _from_before = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).context("a folder for the nodes")?;
    let page = hour(&bin, &dir);
    let _kept_on_failure = page.is_ok().then(|| std::fs::remove_dir_all(&dir));
    let page = page?.finish();
    let path = root.join(PAGE);
    if save {
        std::fs::write(&path, &page).with_context(|| path.display().to_string())?;
        println!("first hour: ok, saved as {PAGE}");
        return Ok(true);
    }
    let landed = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let same = transcript::commands(&landed) == transcript::commands(&page);
    println!("first hour: {}", if same { "ok" } else { "the page shows other commands: run it with --save" });
    Ok(same)
}

fn hour(bin: &Path, dir: &Path) -> Result<Page> {
    let cluster = Cluster::new(bin, dir)?;
    for node in 0..3 {
        cluster.start(node, node == 0)?;
    }
    (0..3).try_for_each(|node| cluster.until_ready(node))?;
    let tool = Tool::new(bin, dir, &cluster);
    let mut page = Page::new();
    heroes(&tool, &cluster)?;
    looking_around(&mut page, &tool)?;
    a_kill(&mut page, &tool, &cluster)?;
    a_drain(&mut page, &tool)?;
    a_member(&mut page, &tool, &cluster)?;
    a_blocked_grain(&mut page, &tool)?;
    a_restore(&mut page, &tool, &cluster, bin, dir)?;
    Ok(page)
}

/// Heroes log in at all three nodes.
fn heroes(tool: &Tool, cluster: &Cluster) -> Result<()> {
    for hero in 1..=HEROES {
        let name = format!(r#"{{"name":"hero {hero}"}}"#);
        let target = format!("realm.Player/{hero}");
        let api = &cluster.layout.apis[hero as usize % 3];
        tool.quiet(&["--endpoint", api, "grain", "call", &target, "Login", &name])?;
    }
    Ok(())
}

fn looking_around(page: &mut Page, tool: &Tool) -> Result<()> {
    page.heading("Looking around");
    page.text(
        "Three nodes of the realm run, each a member of the metadata store. `MILLET_ADMIN` names their admin \
         listeners and `MILLET_ENDPOINT` those for callers; `milletctl --help` has all that follows.",
    );
    let status = page.run(tool, &["status"])?;
    ensure!(status.contains("OK"), "the cluster is not well:\n{status}");
    page.run(tool, &["node", "list"])?;
    page.run(tool, &["grain", "kinds"])?;
    page.text("A hero does a deed, which is saved before it is answered.");
    let done = page.run(tool, &["grain", "call", "realm.Player/7", "Deed", r#"{"deed":"1","gold":5}"#])?;
    ensure!(done.contains("gold"), "no deed was done:\n{done}");
    Ok(())
}

fn a_kill(page: &mut Page, tool: &Tool, cluster: &Cluster) -> Result<()> {
    page.heading("Who has player 7, and what if that node dies");
    page.run(tool, &["ring", "owner", "realm.Player/7"])?;
    let shown = page.run(tool, &["grain", "show", "realm.Player/7", "--state"])?;
    ensure!(shown.contains("hero 7"), "its state is not shown:\n{shown}");
    let owner = owner_of(tool, "realm.Player/7")?;
    page.text(&format!(
        "`kill -9` ends {owner}. A call waits until its session has ended, then it is answered elsewhere."
    ));
    cluster.kill(Cluster::number(&owner)?)?;
    let profile = page.run(tool, &["grain", "call", "realm.Player/7", "Profile"])?;
    ensure!(profile.contains("hero 7"), "the hero is lost:\n{profile}");
    let history = page.run(tool, &["lease", "history", "realm.Player/7"])?;
    let events: Vec<usize> = ["granted", "expired"].iter().filter_map(|what| history.find(what)).collect();
    ensure!(
        events.len() == 2 && history.rfind("granted") > events.last().copied(),
        "no hand-over:\n{history}"
    );
    ensure!(owner_of(tool, "realm.Player/7")? != owner, "a dead node owns it");
    page.run(tool, &["status"])?;
    page.text(&format!("{owner} is started again with its data directory, and joins by itself."));
    cluster.start(Cluster::number(&owner)?, false)?;
    cluster.until_ready(Cluster::number(&owner)?)?;
    until("the cluster is well again", || is_ok(tool))?;
    page.run(tool, &["events", "--kind", "session", "--backlog", "6"])?;
    Ok(())
}

fn a_drain(page: &mut Page, tool: &Tool) -> Result<()> {
    page.heading("Taking the busiest node out of service");
    page.text("First, what would move:");
    let nodes = tool.json(&["node", "list"])?;
    let rows = nodes["nodes"].as_array().context("nodes")?;
    let busy = |n: &&Value| n["activations"].as_str().and_then(|t| t.parse::<u64>().ok()).unwrap_or(0);
    let busiest = rows.iter().max_by_key(busy).and_then(|n| n["name"].as_str()).context("a node")?;
    let plan = page.run(tool, &["ring", "plan", "--remove", busiest])?;
    ensure!(plan.contains("realm.Org"), "no plan for guilds:\n{plan}");
    page.run(tool, &["node", "drain", busiest, "--dry-run"])?;
    page.text("While callers go on (16 at once, on a hero of the node that is drained if it has it):");
    let target = "realm.Player/7";
    let load = ["bench", "call", target, "Profile", "--duration", "6s"];
    let background = tool.begin(&load)?;
    std::thread::sleep(Duration::from_secs(1));
    page.run(tool, &["node", "drain", busiest])?;
    let load = page.ended(tool, &load, background)?;
    let failed = load.lines().find_map(|line| line.strip_prefix("call")?.split_whitespace().nth(1));
    ensure!(failed == Some("0"), "calls failed in a drain:\n{load}");
    page.run(tool, &["node", "list"])?;
    page.run(tool, &["node", "undrain", busiest])?;
    until("the cluster is well again", || is_ok(tool))
}

fn a_member(page: &mut Page, tool: &Tool, cluster: &Cluster) -> Result<()> {
    page.heading("Replacing a member whose machine is gone");
    page.text("n3 is killed, and its disk with it.");
    let gone = cluster.layout.peers[2].clone();
    cluster.kill(2)?;
    cluster.forget(2)?;
    // While its leader has heard it a moment ago, it may be the network.
    let lost = || Ok(tool.text(&["status"])?.contains("meta replace"));
    until("the status says what to do about the lost member", lost)?;
    page.run(tool, &["status"])?;
    let said = tool.json(&["status"])?;
    let members = said["members"].as_array().context("members")?;
    let id =
        members.iter().find(|m| m["addr"] == gone.as_str()).and_then(|m| m["id"].as_str()).context("n3")?;
    page.text("A fresh node with an empty data directory is started as n4; it waits to be let in.");
    cluster.start(3, false)?;
    cluster.until_listening(3)?;
    let fresh = cluster.layout.peers[3].clone();
    let replaced = page.run(tool, &["meta", "replace", id, &fresh])?;
    ensure!(!replaced.is_empty(), "no answer");
    cluster.until_ready(3)?;
    until("the cluster is well again", || is_ok(tool))?;
    page.run(tool, &["meta", "status"])?;
    let hashes = page.run(tool, &["meta", "hash"])?;
    ensure!(!hashes.contains("differ"), "replicas differ:\n{hashes}");
    page.run(tool, &["status"])?;
    Ok(())
}

fn a_blocked_grain(page: &mut Page, tool: &Tool) -> Result<()> {
    page.heading("Which grain blocks another");
    page.text(
        "Hero 9 rests at an inn, which is a long turn; the game master asks for its profile and waits.",
    );
    let mut rest = tool.begin(&["grain", "call", "realm.Player/9", "Rest", r#"{"ms":8000}"#])?;
    let running = |what: &'static str| {
        move || Ok(tool.text(&["grain", "list", "--running-over", "200ms"])?.contains(what))
    };
    until("the hero rests", running("realm.Player/9"))?;
    let ask = r#"{"service":"realm.Player","key":"9","method":"Profile","json":"{}"}"#;
    let mut gm = tool.begin(&["grain", "call", "realm.Gm/gm", "Command", ask])?;
    until("the game master waits", running("realm.Gm/gm"))?;
    let list = page.run(tool, &["grain", "list", "--sort", "running", "--running-over", "200ms"])?;
    let (hero, gm_at) = (list.find("realm.Player/9"), list.find("realm.Gm/gm"));
    ensure!(hero.is_some() && hero < gm_at, "the longest turn is not on top:\n{list}");
    let shown = page.run(tool, &["grain", "show", "realm.Player/9"])?;
    ensure!(shown.contains("Rest"), "it does not say what runs:\n{shown}");
    page.text("The hero has run for the longest, and what waits in its mailbox is the game master's call.");
    rest.finish()?;
    gm.finish()?;
    Ok(())
}

fn a_restore(page: &mut Page, tool: &Tool, cluster: &Cluster, bin: &Path, dir: &Path) -> Result<()> {
    page.heading("Losing everything, and getting it back");
    let file = dir.join("realm.backup").display().to_string();
    page.run(tool, &["meta", "backup", &file])?;
    page.text("Every node is killed, and every disk wiped. `millet meta` works on files:");
    cluster.kill_all()?;
    for node in 0..4 {
        cluster.forget(node)?;
    }
    let millet = Tool::other("millet", bin, dir);
    page.run(&millet, &["meta", "verify", &file])?;
    let data = cluster.layout.dir(0).display().to_string();
    let peer = cluster.layout.peers[0].clone();
    page.run(&millet, &["meta", "restore", &file, "--data-dir", &data, "--addr", &peer])?;
    page.text("n1 is started on that directory, alone; the others would be added with `milletctl meta add`.");
    cluster.alone(0)?;
    cluster.until_ready(0)?;
    let back = page.run(tool, &["grain", "call", "realm.Player/7", "Profile"])?;
    ensure!(back.contains("hero 7") && back.contains(r#""gold":"5""#), "it is not what it was:\n{back}");
    Ok(())
}

fn owner_of(tool: &Tool, grain: &str) -> Result<String> {
    let found = tool.json(&["ring", "owner", grain])?;
    Ok(found["owner"]["nodeName"].as_str().context("it has an owner")?.to_owned())
}

fn is_ok(tool: &Tool) -> Result<bool> {
    Ok(tool.json(&["status"]).is_ok_and(|s| s["health"] == "HEALTH_OK"))
}

fn until(what: &str, mut cond: impl FnMut() -> Result<bool>) -> Result<()> {
    let start = Instant::now();
    while !cond()? {
        ensure!(start.elapsed() < LIMIT, "waited {LIMIT:?} in vain until {what}");
        std::thread::sleep(LOOK);
    }
    Ok(())
}
