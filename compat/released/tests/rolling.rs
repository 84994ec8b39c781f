//! Three nodes of the program `retries` go from a released build to today's, one by one, while their jobs keep failing
//! and both builds start new ones. `RELEASED_RETRIES` names the released program: see the README.

mod jobs;

use std::process::Command;

use jobs::{KINDS, LIMIT, PROGRAM, Seat};
use millet_test_postgres::Server;
use millet_testkit::{
    process::{Process, said},
    until_async, until_ok,
};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_upgrade_with_work_in_mid_retry_doubles_nothing() {
    roll("").await;
}

/// Nodes of both builds use one schema. The last line shows that they have used this server.
#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_upgrade_on_postgres_doubles_nothing() {
    let Some(server) = Server::start() else { return };
    roll(&server.url()).await;
    assert_eq!(server.sql("select to_regproc('millet.system_id') is not null"), "t");
}

async fn roll(store: &str) {
    let released = std::env::var("RELEASED_RETRIES").expect("RELEASED_RETRIES names the released program");
    let home = tempfile::tempdir().expect("a folder");
    let seats = ["n1", "n2", "n3"].map(|name| Seat::new(home.path(), name));
    let members = seats.each_ref().map(|seat| seat.peer.as_str()).join(",");
    let start = |at: usize, program: &str, label: &str| {
        let mut command = seats[at].command(program, label);
        command.env("MILLET_NODE_MEMBERS", &members).env("MILLET_NODE_STATE_STORE", store);
        Process::start(command.args((at == 0 && label == "old").then_some("--init"))).expect("it starts")
    };
    let (mut nodes, mut jobs) = ([0, 1, 2].map(|at| start(at, &released, "old")), Vec::new());
    order(&seats, &["old"], &mut jobs).await;
    for at in [2, 1, 0] {
        // One crashes, and the others leave in order.
        let signal = if at == 1 { "-KILL" } else { "-TERM" };
        said(Command::new("kill").args([signal, &nodes[at].pid().to_string()])).expect("it runs");
        nodes[at].wait(LIMIT).expect("it ends");
        nodes[at] = start(at, PROGRAM, "new");
        until_ok("the member is back", async || seats[at].ctl(&["check", "meta"]), LIMIT).await;
        order(&seats, if at == 0 { &["new"] } else { &["old", "new"] }, &mut jobs).await;
    }
    seats[0].finish(&jobs).await;
    let crossed = jobs.iter().filter(|job| has_run(&seats[0], job, "work", "old")).count();
    println!("{} jobs paid once; {crossed} of them were tried by both builds", jobs.len());
}

fn has_run(seat: &Seat, job: &str, step: &str, label: &str) -> bool {
    seat.effects(job, step).iter().any(|(build, _)| build == label)
}

/// Orders jobs through all nodes until each of these builds has started one of every kind. Waits until all have failed.
async fn order(seats: &[Seat], labels: &[&str], jobs: &mut Vec<String>) {
    for kind in KINDS {
        let mut missing = labels.to_vec();
        for (count, seat) in seats.iter().cycle().skip(jobs.len()).enumerate() {
            if missing.is_empty() {
                break;
            }
            assert!(count < 300, "no {kind} was started by {missing:?}");
            let job = format!("{kind}-{}", jobs.len());
            seat.call("retries.Desk", &job, "order", json!({ "kind": kind })).await;
            missing.retain(|label| !has_run(seat, &job, "order", label));
            jobs.push(job);
        }
    }
    for job in jobs {
        let has_failed = async || {
            let has_paid = !seats[0].effects(job, "work").is_empty();
            if !has_paid {
                // On a busy machine, calls that time out can use up its tries.
                seats[0].unpark(job);
            }
            has_paid
        };
        until_async(&format!("{job} has failed"), has_failed, LIMIT).await;
    }
}
