//! What goes on until it is ended: events that are followed across a stream that breaks, and reads that are
//! repeated. Both end by ctrl-c with the exit code for it.

use std::time::Duration;

use crate::support;
use crate::support::{fake, program};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader, Lines},
    net::{TcpListener, TcpStream},
    process::{Child, ChildStdout},
    time::timeout,
};

type Printed = Lines<BufReader<ChildStdout>>;

fn start(home: &std::path::Path, admin: &str, args: &[&str]) -> (Child, Printed) {
    let mut command = program(home);
    command.env("MILLET_ADMIN", admin).args(args).stdout(std::process::Stdio::piped());
    let mut child = command.stderr(std::process::Stdio::piped()).spawn().expect("it runs");
    let out = child.stdout.take().expect("piped");
    (child, BufReader::new(out).lines())
}

async fn line(printed: &mut Printed) -> String {
    timeout(fake::SOON, printed.next_line()).await.expect("in time").expect("readable").expect("a line")
}

/// As ctrl-c does it; the exit code.
async fn interrupt(mut child: Child) -> Option<i32> {
    let id = child.id().and_then(|id| rustix::process::Pid::from_raw(i32::try_from(id).expect("an id")));
    rustix::process::kill_process(id.expect("it runs"), rustix::process::Signal::INT).expect("a signal");
    timeout(fake::SOON, child.wait()).await.expect("in time").expect("it ended").code()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_breaks_is_taken_up_where_it_was() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    // The last two are one entry's, or two entries'.
    for (kinds, wanted) in
        [("leader,shard", &["88190", "88200"][..]), ("session,lease", &["88101", "88177", "88177"][..])]
    {
        let args = ["events", "--follow", "--kind", kinds, "-o", "name"];
        let (child, mut printed) = start(home.path(), &admin, &args);
        // The stream breaks before the last one, which comes from another; none comes twice.
        for revision in wanted {
            assert_eq!(line(&mut printed).await, *revision);
        }
        let more = timeout(Duration::from_millis(200), printed.next_line()).await;
        assert!(more.is_err(), "nothing more is known: {more:?}");
        assert_eq!(interrupt(child).await, Some(130));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_is_repeated_until_it_is_interrupted() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    let (child, mut printed) = start(home.path(), &admin, &["status", "-o", "name", "--watch=20ms"]);
    for _ in 0..3 {
        assert_eq!(line(&mut printed).await, "realm-1f3a");
    }
    assert_eq!(interrupt(child).await, Some(130));
}

/// A pod's network may let it out some seconds after it has started.
#[tokio::test(flavor = "multi_thread")]
async fn a_check_waits_for_a_node_if_it_is_told_to() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    for (wait, closed, code) in [("0", usize::MAX, 3), ("60", 4, 2)] {
        let late = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let at = late.local_addr().expect("bound").to_string();
        let node = admin.clone();
        let door = tokio::spawn(async move {
            for _ in 0..closed {
                drop(late.accept().await);
            }
            loop {
                let (mut from, _) = late.accept().await.expect("somebody asks again");
                let mut to = TcpStream::connect(&node).await.expect("the node is there");
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut from, &mut to).await });
            }
        });
        let mut command = program(home.path());
        command.args(["--admin", &at, "check", "leases", "--wait", wait]);
        let said = command.output().await.expect("it runs");
        assert_eq!(said.status.code(), Some(code), "--wait {wait}: {said:?}");
        door.abort();
    }
}

/// Flag, then environment, then context, then default.
#[tokio::test(flavor = "multi_thread")]
async fn a_flag_goes_before_the_environment_and_that_before_a_context() {
    let (home, admin, closed) =
        (tempfile::tempdir().expect("a folder"), fake::start().await, support::closed());
    let run = async |variable: Option<&str>, args: &[&str]| {
        let mut command = program(home.path());
        if let Some(variable) = variable {
            command.env("MILLET_ADMIN", variable);
        }
        command.args(args).output().await.expect("it runs").status.code()
    };
    assert_eq!(run(None, &["context", "add", "good", &admin]).await, Some(0));
    assert_eq!(run(None, &["context", "add", "bad", &closed]).await, Some(0));
    assert_eq!(run(None, &["status"]).await, Some(0), "the first context is the one in use");
    assert_eq!(run(Some(&closed), &["status"]).await, Some(4), "the environment goes before it");
    assert_eq!(run(Some(&closed), &["status", "--admin", &admin]).await, Some(0), "a flag before that");
    assert_eq!(run(Some(&closed), &["status", "--context", "good"]).await, Some(0), "this flag too");
    assert_eq!(run(None, &["status", "--context", "bad"]).await, Some(4));
    assert_eq!(run(None, &["context", "use", "bad"]).await, Some(0));
    assert_eq!(run(None, &["status"]).await, Some(4));

    use std::os::unix::fs::PermissionsExt as _;
    let file = home.path().join("millet/config.toml");
    let mode = std::fs::metadata(&file).expect("the file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "for its owner only");
    std::fs::write(&file, "currant = 1\n").expect("written");
    assert_eq!(run(None, &["status"]).await, Some(1), "a file that is not understood is said so");
    assert_eq!(run(None, &["check", "cluster"]).await, Some(3), "which is no warning");
}

/// `| head` ends early, and a write that is under way stays one.
#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_has_gone_away_changes_no_exit_code() {
    let (home, admin) = (tempfile::tempdir().expect("a folder"), fake::start().await);
    let run = async |args: &[&str]| {
        let (reader, out) = std::io::pipe().expect("a pipe");
        let err = out.try_clone().expect("its other end again");
        drop(reader);
        let mut command = program(home.path());
        command.env("MILLET_ADMIN", &admin).args(args).stdout(out).stderr(err);
        command.status().await.expect("it runs").code()
    };
    assert_eq!(run(&["status"]).await, Some(0));
    assert_eq!(run(&["meta", "replace", "3", "10.0.0.8:7400"]).await, Some(7));
    assert_eq!(run(&["check", "leases"]).await, Some(2));
    assert_eq!(run(&["status", "--admin", "nowhere"]).await, Some(2));
}

/// What depends on the machine is not in the transcripts: here are the rows that do not.
#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_says_of_each_look_what_it_saw() {
    let (home, admin, closed) =
        (tempfile::tempdir().expect("a folder"), fake::start().await, support::closed());
    let mut command = program(home.path());
    let dir = home.path().display().to_string();
    let ports = format!("{admin},{closed}");
    command.args(["doctor", "--admin", &admin, "--dir", &dir, "--port", &ports, "-o", "json"]);
    let output = command.output().await.expect("it runs");
    let rows: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let detail = |check: &str| {
        let row = rows.as_array().into_iter().flatten().find(|row| row["check"] == check);
        let row = row.unwrap_or_else(|| panic!("no row {check}: {rows}"));
        (row["ok"].as_bool(), row["detail"].as_str().unwrap_or_default().to_owned())
    };
    assert!(detail(&format!("port {admin}")).1.contains("somebody listens"), "{rows}");
    assert_eq!(detail(&format!("port {closed}")), (Some(true), "free".into()));
    let (is_good, version) = detail("version");
    assert!(
        is_good == Some(false) && version.contains("0.4.1"),
        "another version than the tool's: {version}"
    );
    assert!(detail("disk sync").1.contains("median") && !detail("open files").1.is_empty(), "{rows}");
    assert_eq!(detail("clock").0, Some(true), "{rows}");
    assert_eq!(output.status.code(), Some(1), "one look is bad");
    let left = std::fs::read_dir(home.path()).expect("the folder").count();
    assert_eq!(left, 0, "the measured file is removed");
}
