//! Runs the programs of the releases with today's Millet.

#[path = "../programs/342b9e6/chat.rs"]
mod chat;
mod fourth;
mod jobs;
mod packages;
mod third;

// The samples of 6bfb1ff8 and their tests share this program, which answers to the names of their crates.
extern crate self as bank;
extern crate self as guide;
#[path = "../programs/6bfb1ff8/bank/crashes.rs"]
mod bank_crashes;
#[path = "../programs/6bfb1ff8/bank/gift.rs"]
mod bank_gift;
#[path = "../programs/6bfb1ff8/bank/lib.rs"]
pub mod bank_lib;
#[path = "../programs/6bfb1ff8/chat/tests/players.rs"]
mod chat_players;
#[path = "../programs/6bfb1ff8/guide/lib.rs"]
pub mod guide_lib;
#[path = "../programs/6bfb1ff8/guide/manual.rs"]
mod guide_manual;
use bank_lib::{Account, AccountService, LEDGER, Ledger, LedgerService};
use guide_lib::*;

use std::{
    fs,
    net::TcpListener,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use millet::testing::{Cluster, json};
use millet_testkit::{process::said, skip};

#[test]
fn the_first_program_of_the_first_release_answers() {
    let printed = said(&mut Command::new(env!("CARGO_BIN_EXE_hello-7b89c40"))).expect("it ends well");
    assert!(printed.contains("porter greets Grace, caller number 2"), "{printed}");
}

#[tokio::test(start_paused = true)]
async fn the_released_chat_serves_its_players() {
    let cluster =
        Cluster::start(1, |node| node.grain::<chat::Door>().grain::<chat::Channel>()).await.expect("starts");
    let mut ada = cluster.player(0);
    ada.call("chat.Door.enter", json!({ "name": "ada" })).await.expect("logged in");
    ada.call("chat.Channel/lobby.join", json!({})).await.expect("joined");
    ada.call("chat.Channel/lobby.say", json!({ "text": "hello" })).await.expect("said");
    assert_eq!(ada.event("said").await["text"], "hello");
}

/// The first of 13 free ports in a row, below those that the system hands out. No two tests get the same.
fn free_ports() -> u16 {
    /// `live.py` needs the most.
    const COUNT: u16 = 13;
    const ROWS: u32 = 750;
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let are_free =
        |first: &u16| (*first..first + COUNT).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let next = |_| 20_000 + COUNT * ((std::process::id() + TRIED.fetch_add(1, Relaxed)) % ROWS) as u16;
    (0..ROWS).map(next).find(are_free).expect("some ports are free")
}

/// Unpacks an archive, and checks that `program` is the one that wrote it. `None` if the test is skipped.
fn unpack(release: &str, name: &str, program: &str) -> Option<tempfile::TempDir> {
    let (home, dir) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().expect("a folder"));
    let archive = format!("{release}-{name}.tar.xz");
    if ["tar", "xz", "python3"].iter().any(|tool| said(Command::new(tool).arg("--version")).is_err()) {
        skip(&archive, "tar, xz and python3");
        return None;
    }
    said(Command::new("tar").arg("-xJf").arg(home.join(archive)).current_dir(&dir)).expect("a whole archive");
    let [ours, theirs] = [home.join("programs").join(release), dir.path().join(name)]
        .map(|at| fs::read(at.join(program)).expect("there"));
    assert!(ours == theirs, "{program} is not the program that wrote the data");
    Some(dir)
}

/// Runs the script `NAME.py` of an archive on these forms of its data. `program` is today's build of `NAME.rs`.
fn opens_whole(release: &str, name: &str, program: &str, forms: &[&str]) {
    let Some(dir) = unpack(release, name, &format!("{name}.rs")) else { return };
    let mut check = Command::new("python3");
    check.args([&format!("{name}/{name}.py"), "check", program]).args(forms).current_dir(&dir);
    check.env("BIN", jobs::tools()).env("PORT", free_ports().to_string());
    if forms.contains(&"postgres") {
        let Some(initdb) = millet_test_postgres::program("initdb") else {
            return skip(&format!("the PostgreSQL dump of {release}"), "postgresql");
        };
        check.env("PG_BIN", initdb.parent().expect("a folder"));
    }
    let printed = said(&mut check).expect("all is as before");
    assert!(printed.contains(&format!("{0} of {0} hold", forms.len())), "{printed}");
}

#[test]
fn reminders_users_and_odd_states_of_the_second_release_open_whole() {
    let Some(dir) = unpack("342b9e6", "reminders", "stored.rs") else { return };
    let unpacked = dir.path().join("reminders");
    let args =
        ["check.py", env!("CARGO_BIN_EXE_stored"), "data", "reminders.answers", &free_ports().to_string()];
    let printed = said(Command::new("python3").args(args).current_dir(unpacked)).expect("all is as before");
    assert!(printed.contains("answers as before"), "{printed}");
}
