//! `milletctl task` on real nodes, and what the commands for data do with stored tasks (W11).

use std::{collections::BTreeSet, fs};

use millet::{Node, NodeBuilder, manifest::CheckOptions};
use millet_test_postgres::Server;
use millet_testkit::{until_async, until_ok};

use super::{
    caravan::{Caravan, CaravanService, Convoy, ConvoyService, trips},
    commands::{LIMIT, Realm},
};

/// Usually outlasts the stop of a worker. If it does not, the task ends early, and the test still holds.
const NAP_MS: u64 = 2_000;
const DAY_MS: u64 = 86_400_000;

fn effects(trip: u64) -> String {
    trips().entry(trip).or_default().effects.join(" ")
}

impl Realm {
    async fn with_caravans(database: &str) -> Self {
        let mut realm = Self::new();
        realm.add(database).await;
        realm.add_with(database, NodeBuilder::grain::<Caravan>).await;
        let erase = async || realm.nodes[1].stored::<CaravanService>().erase(1).await;
        until_ok("the store has tables", erase, LIMIT).await;
        realm
    }

    async fn start_trip(&self, key: u64, name: &str, trip: u64, rest_ms: Option<u64>) {
        self.nodes[1].get::<CaravanService>(key).start(name.into(), trip, rest_ms).await.expect("started");
    }

    /// Gives a caravan the tasks `wait`, which is this trip, and `sleep`, which is the next.
    async fn set_out(&self, key: u64, trip: u64, rest_ms: u64) {
        self.start_trip(key, "wait", trip, None).await;
        self.until_task(&format!("game.Caravan/{key} wait"), "waiting").await;
        self.start_trip(key, "sleep", trip + 1, Some(rest_ms)).await;
        self.until_task(&format!("game.Caravan/{key} sleep"), "sleeping done").await;
    }

    async fn until_task(&self, task: &str, states: &str) {
        let has_state = async || {
            let shown = self.run(&format!("task show {task} -o json"), 0, "").await;
            states.split(' ').any(|state| json(&shown)["task"]["state"] == state)
        };
        until_async(&format!("{task} is {states}"), has_state, LIMIT).await;
    }

    /// Both tasks of [`set_out`](Self::set_out) end once, and each of their steps has run once.
    async fn arrive(&self, grain: &str, trip: u64) {
        self.until_task(&format!("{grain} wait"), "done").await;
        self.until_task(&format!("{grain} sleep"), "done").await;
        assert_eq!([effects(trip), effects(trip + 1)], ["load deliver"; 2]);
        self.run(&format!("data export {grain}"), 0, r#""state":"heard","value":2}"#).await;
    }

    /// `old` is an export from before caravan 1 has arrived.
    async fn older_exports_repeat_no_step_silently(&self, trip: u64) {
        let (exit, _, said) = self.attempt("data import old --overwrite").await;
        assert!(exit == 6 && said.contains("--overwrite would"), "{said}");
        // Without its messages, nothing else shows that the file is out of date.
        let old = fs::read_to_string(self.dir.path().join("old")).expect("the export");
        let states = old.lines().filter(|line| line.contains(r#""table":"#) || line.contains(r#""state":"#));
        fs::write(self.dir.path().join("states"), Vec::from_iter(states).join("\n")).expect("written");
        for (typed, exit, says) in [
            ("states --overwrite", 6, "finished steps would run again"),
            ("states --overwrite --rewind --dry-run", 0, "this sets stored tasks back"),
        ] {
            self.run(&format!("data import {typed}"), exit, says).await;
        }
        self.arrive("game.Caravan/1", trip).await;
        for typed in ["data import old --replace", "data import old --replace --rewind"] {
            self.run(typed, 0, "stored tasks are left out").await;
            self.run("task list game.Caravan/1 --state done -c name --no-headers", 0, "wait\nsleep\n").await;
        }
    }

    async fn erasure_leaves_nothing(&self, trip: u64) {
        self.set_out(3, trip, DAY_MS).await;
        self.run("data export game.Caravan/3 --to erased", 0, "").await;
        self.nodes[1].get::<CaravanService>(3).plan(0, 1, false).await.expect("started");
        for (name, flag) in [("wait", ""), ("sleep", " --force")] {
            self.run("data erase game.Caravan/3", 1, &format!("{name:?} of game.Caravan/3 has a step to"))
                .await;
            self.run(&format!("task cancel game.Caravan/3 {name}{flag}"), 0, "").await;
            self.until_task(&format!("game.Caravan/3 {name}"), "cancelled").await;
        }
        self.run("data erase game.Caravan/3", 0, "removed").await;
        for typed in ["task list game.Caravan/3", "inbox list game.Caravan/3"] {
            self.run(typed, 0, "nothing found").await;
        }
        self.run("data export game.Caravan/3", 3, "nothing is stored").await;
        let refused = self.nodes[1].get::<CaravanService>(3).go("wait".into()).await.expect_err("no task");
        assert!(refused.to_string().contains("does not exist"), "{refused}");
        self.run("data import erased --replace", 0, "stored tasks are left out").await;
        self.run("task list game.Caravan/3", 0, "nothing found").await;
        assert_eq!([effects(trip), effects(trip + 1)], ["load unload", "load"]);
    }

    /// Replaces the worker by one that hosts only the new name. Returns the command that renames.
    async fn deploy_convoys(&mut self) -> String {
        self.stop(1).await;
        self.add_with("", NodeBuilder::grain::<Convoy>).await;
        let host = self.nodes[1].addresses().admin.expect("listens");
        format!("data rename game.Caravan game.Convoy --via via --admin {host}")
    }

    async fn operators_retry_and_cancel(&self, trip: u64) {
        self.nodes[1].get::<CaravanService>(1).regret().await.expect_err("it is rolled back");
        for (name, trip) in [("a", trip), ("b", trip + 1)] {
            trips().entry(trip).or_default().is_blocked = true;
            self.start_trip(1, name, trip, Some(0)).await;
            self.until_task(&format!("game.Caravan/1 {name}"), "paused").await;
        }
        self.start_trip(1, "c", trip + 2, None).await;
        self.until_task("game.Caravan/1 c", "waiting").await;
        let shown = self.run("task show game.Caravan/1 a", 0, r"no answer \u{1b}[2J\u{202e}").await;
        assert!(shown.contains("Progress") && shown.contains("\nrest  done"), "{shown}");
        assert!(!shown.contains(['\u{1b}', '\u{202e}']), "{shown:?}");
        let paused = self.run("task list game.Caravan --state paused,stuck -o name", 0, "").await;
        let [a, b] = Vec::from_iter(paused.lines())[..] else { panic!("{paused}") };
        trips().entry(trip).or_default().is_blocked = false;
        for (typed, exit, says) in [
            ("list game.Caravan --state asleep".into(), 2, "take from scheduled, running"),
            ("list game.Caravan --token game.Hero/1".into(), 2, "begin without one"),
            ("list game.Caravan --token game.Caravan/1@x".into(), 2, "begin without one"),
            ("list game.Nothing".into(), 3, "game.Nothing"),
            ("show game.Caravan/1 regret".into(), 3, "has no task"),
            ("retry game.Caravan/2 --id 18446744073709551615".into(), 3, "has no task"),
            ("cancel game.Caravan/1 a --force --dry-run".into(), 0, "would: the paused task"),
            (format!("retry {a} --operation-id r"), 0, "goes on now"),
            (format!("cancel {b} --force"), 0, "without its compensations"),
            ("retry game.Caravan/1 c --force".into(), 0, "gets its alarm again"),
            ("cancel game.Caravan/1 c".into(), 0, "its compensations run"),
        ] {
            self.run(&format!("task {typed}"), exit, says).await;
        }
        for (task, state) in [(a, "done"), (b, "cancelled"), ("game.Caravan/1 c", "cancelled")] {
            self.until_task(task, state).await;
        }
        assert_eq!([trip, trip + 1, trip + 2].map(effects), ["load deliver", "load", "load unload"]);
        self.run(&format!("task retry {a} --operation-id r"), 0, "goes on now").await;
        self.run(&format!("task retry {a} --dry-run"), 1, "has ended").await;
        self.run(&format!("task cancel {a}"), 1, "has ended").await;
        self.run("task show game.Caravan/1 a", 0, &format!("Result    {trip}\n")).await;
        self.run("audit", 0, "ForceCancelTask").await;
        for (name, labels, count) in [
            ("tasks_started", "", 3),
            ("tasks_ended", r#",outcome="done""#, 1),
            ("tasks_ended", r#",outcome="failed""#, 0),
            ("tasks_ended", r#",outcome="cancelled""#, 2),
            ("task_attempts_failed", "", 4),
            ("tasks_halted", r#",state="paused""#, 2),
        ] {
            self.until_metric(&format!(r#"millet_{name}_total{{type="game.Caravan"{labels}}} {count}"#))
                .await;
        }
    }

    /// One grain has more tasks than a page of rows, and the type has more grains than a page of the list.
    async fn a_list_has_each_task_once_and_activates_no_grain(&mut self, database: &str) {
        let caravan = |key: u64| self.nodes[1].get::<CaravanService>(key);
        for first in (0..1_030).step_by(10) {
            caravan(2).plan(first, 10, first < 30).await.expect("started");
        }
        for key in 3..140 {
            caravan(key).plan(0, 1, false).await.expect("started");
        }
        self.stop(1).await;
        self.add_with(database, NodeBuilder::grain::<Caravan>).await;
        let (mut token, mut tasks) = (String::new(), Vec::new());
        for is_last in [false, true] {
            let page =
                json(&self.run(&format!("task list game.Caravan -o json --token={token}"), 0, "").await);
            let listed = page["tasks"].as_array().expect("a list");
            tasks.extend(listed.iter().map(|task| format!("{} {}", task["grain"], task["id"])));
            token = page["nextToken"].as_str().unwrap_or_default().into();
            assert_eq!(token.is_empty(), is_last);
        }
        assert_eq!([tasks.len(), BTreeSet::from_iter(&tasks).len()], [3 + 1_030 + 137; 2]);
        self.run("task list game.Caravan --state paused", 0, "nothing found").await;
        self.run("task show game.Caravan/139 chore-0", 0, "scheduled").await;
        let active = self.run("grain list --type game.Caravan -o name", 0, "").await;
        assert!(active.lines().all(|grain| grain == "game.Caravan/1"), "only an old alarm wakes: {active}");
    }
}

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).expect("JSON")
}

async fn carry(database: &str, trip: u64) {
    let mut source = Realm::with_caravans("").await;
    source.set_out(1, trip, NAP_MS).await;
    source.stop(1).await;
    let exported = source.run("data export", 0, "").await;
    source.stop(0).await;

    let mut realm = Realm::with_caravans(database).await;
    fs::write(realm.dir.path().join("old"), exported).expect("written");
    realm.run("data import old", 0, "1 grain written").await;
    let options = CheckOptions::new(realm.nodes[0].addresses().admin.expect("listens").to_string());
    let report =
        Node::builder().grain::<Caravan>().reminders().check_cluster(&options).await.expect("checked");
    assert!(report.is_safe() && !report.to_string().contains("messages 0"), "{report}");
    realm.nodes[1].get::<CaravanService>(1).go("wait".into()).await.expect("it waits");
    realm.arrive("game.Caravan/1", trip).await;
    realm.older_exports_repeat_no_step_silently(trip).await;
    realm.erasure_leaves_nothing(trip + 2).await;

    realm.set_out(2, trip + 4, NAP_MS).await;
    realm.stop(1).await;
    realm.add_with(database, NodeBuilder::grain::<Convoy>).await;
    let host = realm.nodes[1].addresses().admin.expect("listens");
    // The nap may have ended just before the stop, so that an outcome is due.
    let rename = format!("data rename game.Caravan game.Convoy --via via --rerun-calls --admin {host}");
    realm.run(&rename, 0, "moved").await;
    realm.nodes[1].get::<ConvoyService>(2).go("wait".into()).await.expect("it waits");
    realm.arrive("game.Convoy/2", trip + 4).await;
    realm.run("task list game.Caravan", 0, "nothing found").await;
    assert_eq!([effects(trip), effects(trip + 1)], ["load deliver"; 2]);
    realm.stop(0).await;
}

async fn operate(database: &str, trip: u64) {
    let mut realm = Realm::with_caravans(database).await;
    realm.operators_retry_and_cancel(trip).await;
    realm.a_list_has_each_task_once_and_activates_no_grain(database).await;
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w11_import_rename_and_erasure_carry_tasks_in_the_built_in_store() {
    carry("", 100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w11_import_rename_and_erasure_carry_tasks_in_postgres() {
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    carry(&server.url(), 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_list_retry_and_cancel_tasks_in_the_built_in_store() {
    operate("", 300).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_list_retry_and_cancel_tasks_in_postgres() {
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    operate(&server.url(), 400).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w11_a_rename_sets_no_task_back_and_takes_no_alarm_for_a_tried_message() {
    let mut realm = Realm::with_caravans("").await;
    realm.set_out(2, 500, DAY_MS).await;
    realm.start_trip(1, "short", 502, Some(0)).await;
    realm.until_task("game.Caravan/1 short", "done").await;
    let other = realm.run("data export game.Caravan/1", 0, "").await;
    let rename = realm.deploy_convoys().await;
    // The alarm that has watched the run comes due, unless it has rung before the stop.
    let is_due = async || {
        let listed = json(&realm.run("inbox list game.Caravan/1 -o json", 0, "").await);
        let timed = &listed["inboxes"][0]["timed"];
        timed.is_null() || timed.to_string().trim_matches('"') == "0"
    };
    until_async("the alarm is due", is_due, LIMIT).await;
    realm.run(&format!("{rename} --dry-run"), 0, "would move").await;

    let tasks = Vec::from_iter(other.lines().filter(|line| line.contains("millet.tasks"))).join("\n");
    let tasks = tasks.replace(r#""game.Caravan","key":"1""#, r#""game.Convoy","key":"2""#);
    fs::write(realm.dir.path().join("other"), tasks).unwrap();
    realm.run("data import other", 0, "1 grain written").await;
    realm.run(&format!("{rename} --prefer old"), 6, "would set tasks of game.Convoy back").await;
    realm.run("grain state clear game.Convoy/2 millet.tasks --any-version", 0, "").await;
    realm.run(&format!("{rename} --prefer old"), 0, "moved 2 grains").await;
    realm.until_task("game.Convoy/2 wait", "waiting").await;
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w11_a_rename_names_a_step_that_may_have_taken_effect() {
    let mut realm = Realm::with_caravans("").await;
    trips().entry(600).or_default().is_blocked = true;
    realm.start_trip(1, "lost", 600, Some(0)).await;
    realm.until_task("game.Caravan/1 lost", "paused").await;
    let rename = realm.deploy_convoys().await;
    realm.run(&rename, 6, "a step of a task of game.Caravan/1 may have been tried").await;
    realm.run(&format!("{rename} --rerun-calls"), 0, "moved 1 grain").await;
    realm.stop(0).await;
}
