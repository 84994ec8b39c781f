//! Runs the programs of the releases with today's Millet.

#[path = "../programs/342b9e6/chat.rs"]
mod chat;

use std::{fs, net::TcpListener, path::Path, process::Command};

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

/// The first of four free ports in a row, below those that the system hands out.
fn four_ports() -> u16 {
    let are_free =
        |first: &u16| (*first..first + 4).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let firsts = (20_000..30_000).step_by(4).skip(std::process::id() as usize % 2_000);
    firsts.into_iter().find(are_free).expect("some ports are free")
}

#[test]
fn reminders_users_and_odd_states_of_the_second_release_open_whole() {
    let (home, dir) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().expect("a folder"));
    let archive = home.join("342b9e6-reminders.tar.xz");
    if said(Command::new("tar").arg("-xJf").arg(archive).current_dir(&dir)).is_err()
        || said(Command::new("python3").arg("--version")).is_err()
    {
        return skip(
            "reminders_users_and_odd_states_of_the_second_release_open_whole",
            "tar, xz and python3",
        );
    }
    let unpacked = dir.path().join("reminders");
    let [ours, theirs] = [home.join("programs/342b9e6"), unpacked.clone()]
        .map(|at| fs::read(at.join("stored.rs")).expect("there"));
    assert!(ours == theirs, "stored.rs is not the program that wrote the data");
    let args =
        ["check.py", env!("CARGO_BIN_EXE_stored"), "data", "reminders.answers", &four_ports().to_string()];
    let printed = said(Command::new("python3").args(args).current_dir(unpacked)).expect("all is as before");
    assert!(printed.contains("answers as before"), "{printed}");
}
