//! Runs the shortest whole program, and with it `NodeBuilder::main`.

use std::{path::Path, process::Stdio, time::Duration};

use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

const PROGRAM: &str = env!("CARGO_BIN_EXE_counter");

/// The process, and the URL of its method once that answers.
async fn start(dir: &Path, args: &[&str]) -> (Child, String) {
    let mut command = Command::new(PROGRAM);
    command.args(args).current_dir(dir).env("MILLET_LOG", "info").stderr(Stdio::piped()).kill_on_drop(true);
    command.envs(["PEER", "API", "ADMIN"].map(|port| (format!("MILLET_NODE_{port}_LISTEN"), "127.0.0.1:0")));
    let mut child = command.spawn().expect("it is built");
    let mut log = BufReader::new(child.stderr.take().expect("piped")).lines();
    let url = loop {
        let line = log.next_line().await.expect("text").expect("the node starts");
        println!("{line}");
        if let Some((address, _)) = line.split_once(" api=Some(").and_then(|(_, rest)| rest.split_once(')')) {
            break format!("http://{address}/Counter/visits/add");
        }
    };
    tokio::spawn(async move { tokio::io::copy(&mut log.into_inner(), &mut tokio::io::sink()).await });
    // Adding nothing is safe to retry.
    add(&url, 0, &["--retry", "120", "--retry-delay", "1", "--retry-all-errors"]).await;
    (child, url)
}

async fn add(url: &str, by: u64, flags: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-fsS", "--noproxy", "*", "-d", &format!(r#"{{"by": {by}}}"#), url]).args(flags);
    let output = curl.kill_on_drop(true).output().await.expect("curl runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[tokio::test]
async fn twenty_lines_count_for_curl_and_survive_a_kill() {
    assert!(include_str!("../src/bin/counter.rs").lines().count() <= 20);
    if Command::new("curl").arg("--version").output().await.is_err() {
        return millet_testkit::skip("twenty_lines_count_for_curl_and_survive_a_kill", "curl");
    }
    let dir = tempfile::tempdir().unwrap();
    for (args, count) in [(&[][..], "2"), (&["node", "--init"][..], "4")] {
        let (mut node, url) =
            tokio::time::timeout(Duration::from_secs(300), start(dir.path(), args)).await.unwrap();
        assert_eq!(add(&url, 2, &[]).await, count);
        node.kill().await.unwrap();
    }
}

#[test]
fn each_command_has_its_output_and_exit_code() {
    for (args, code, says) in [
        ("manifest", 0, "\"count\""),
        ("--help", 0, "Commands:"),
        ("check --help", 0, "--admin"),
        ("node --inti", 2, "unknown arguments"),
        ("node", 1, "error: "),
    ] {
        let mut command = std::process::Command::new(PROGRAM);
        let output =
            command.args(args.split(' ')).env("MILLET_NODE_WORKER_THREADS", "many").output().unwrap();
        let text = String::from_utf8_lossy(if code == 0 { &output.stdout } else { &output.stderr });
        assert!(output.status.code() == Some(code) && text.contains(says), "{args}: {output:?}");
    }
}
