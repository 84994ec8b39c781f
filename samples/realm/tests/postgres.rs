//! The demo on a real PostgreSQL server that fails under its load. Plain `cargo test` leaves this out:
//! `cargo test -p realm --test postgres -- --test-threads 1 --nocapture`. `REALM_PROGRAM` names another build of `realm`.

use std::{process::Command, time::Duration};

use millet_test_postgres::{PASSWORD, Replication, Server, url_of};
use millet_testkit::process::{Process, piped};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(300);
const DEMO_SCHEMAS: &str = "select count(*) from pg_namespace where nspname like 'realm%'";

struct Demo(Process);

impl Demo {
    fn start(url: &str, flags: &str) -> Self {
        let program = std::env::var_os("REALM_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_realm").into());
        let mut command = Command::new(program);
        command.args(["demo", "--json", "--players", "100", "--store", url]).args(flags.split(' '));
        Self(Process::start(piped(&mut command)).expect("starts"))
    }

    /// Waits for the table's line of this second.
    fn until_second(&mut self, second: u32) {
        let is_there = self.0.lines().any(|line| line.starts_with(&format!("{second:>5} ")));
        assert!(is_there, "{}", self.0.output().join("\n"));
    }

    /// Whether it has succeeded, its report, and all that it has printed.
    fn end(mut self) -> (bool, Value, String) {
        let status = self.0.wait(LIMIT).expect("the demo ends");
        let [out, err] = self.0.output();
        let report = out.lines().last().and_then(|line| serde_json::from_str(line).ok()).unwrap_or_default();
        let printed = out + &err;
        println!("{printed}");
        assert!(!printed.contains(PASSWORD));
        (status.success(), report, printed)
    }

    /// Returns what the nodes have noticed of the database.
    fn ends_whole(self) -> Value {
        let (is_success, report, _) = self.end();
        assert!(is_success && report["lost"] == 0 && report["doubled"] == 0, "{report}");
        assert!(report["deeds_per_s"].as_f64() > Some(0.0) && report["database"]["losses"] == 0, "{report}");
        report["database"].clone()
    }
}

fn server() -> Option<Server> {
    Server::start_with(&["fsync=on"])
}

/// Shows G2d.
#[test]
fn nothing_is_lost_when_the_database_is_killed_and_started() {
    let Some(mut server) = server() else { return };
    let mut demo = Demo::start(&server.url(), "--seconds 6 --no-kill");
    demo.until_second(2);
    server.kill();
    demo.until_second(3);
    server.restart();
    assert!(demo.ends_whole()["outages"].as_u64() > Some(0));
    assert_eq!(server.sql(DEMO_SCHEMAS), "0");
}

/// Shows G2d.
#[test]
fn nothing_is_lost_when_a_synchronous_replica_is_promoted() {
    let Some(mut primary) = server() else { return };
    let replica = primary.replica(Replication::Synchronous);
    let mut demo = Demo::start(&url_of(&[&primary, &replica]), "--seconds 12 --no-kill");
    demo.until_second(3);
    primary.kill();
    replica.promote();
    assert!(demo.ends_whole()["resets"].as_u64() > Some(0));
}

/// Shows G2d.
#[test]
fn the_loss_is_told_when_an_asynchronous_replica_is_promoted() {
    let Some(mut primary) = server() else { return };
    let replica = primary.replica(Replication::Asynchronous);
    let mut demo = Demo::start(&url_of(&[&primary, &replica]), "--seconds 14 --no-kill");
    demo.until_second(2);
    replica.stop_following();
    demo.until_second(7);
    primary.kill();
    replica.promote();
    let (is_success, report, printed) = demo.end();
    assert!(!is_success && report["lost"].as_u64() > Some(0), "{report}");
    assert!(printed.contains("the database has LOST commits"), "{report}");
}

#[test]
fn the_demo_runs_twice_and_leaves_a_named_schema_to_its_cluster() {
    let Some(server) = server() else { return };
    let named = format!("{}?schema=millet", server.url());
    server.sql("create schema millet");
    Demo::start(&named, "--seconds 1").ends_whole();
    let states = || server.sql("select md5(string_agg(s::text, '' order by s::text)) from millet.heads s");
    let before = states();
    for flags in ["--seconds 12 --kill-after 3", "--seconds 1"] {
        assert_eq!(Demo::start(&server.url(), flags).ends_whole()["outages"], 0);
    }
    let (is_success, _, printed) = Demo::start(&named, "--seconds 1").end();
    assert!(!is_success && printed.contains("milletctl store adopt"));
    assert!(!before.is_empty() && states() == before);
    assert_eq!(server.sql(DEMO_SCHEMAS), "0");
}
