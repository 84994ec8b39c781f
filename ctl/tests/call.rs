//! `milletctl grain call` as a process against a node of this process: results on standard output, errors of
//! three lines on standard error, and an exit code that says whether anything ran.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _, time::Duration};

use crate::support::{closed, ctl, program, purse, refused};

/// One node for the whole road: a result, a refusal, a wrong name, an unknown outcome.
#[tokio::test(flavor = "multi_thread")]
async fn a_call_prints_its_result_and_the_exit_code_says_whether_anything_ran() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, api) = purse::node(dir.path()).await;
    let call = async |args: &[&str]| ctl(&[&["--endpoint", &api, "grain", "call"], args].concat()).await;

    let put = call(&["test.Purse/7", "put", r#"{"gold": 5}"#]).await;
    assert_eq!((put.status.code(), put.stdout.as_slice()), (Some(0), &b"5\n"[..]), "{put:?}");
    assert!(put.stderr.is_empty(), "{put:?}");

    let (code, [what, at, _]) = refused(&call(&["test.Purse/7", "take", r#"{"gold": 9}"#]).await);
    assert_eq!(code, Some(1));
    assert!(what.contains("test.Purse/7 take: refused") && what.contains(r#"{"has":5}"#), "{what}");
    assert!(at.contains(&api), "{at}");

    let file = dir.path().join("gold.json");
    std::fs::write(&file, "\u{feff}{\"gold\": 2}\r\n").expect("written");
    assert_eq!(call(&["test.Purse/8", "put", &format!("@{}", file.display())]).await.stdout, b"2\n");
    let mut piped = program(dir.path());
    piped.args(["--endpoint", &api, "grain", "call", "test.Purse/8", "put", "-"]);
    let piped = piped.stdin(std::fs::File::open(&file).expect("there")).output().await;
    assert_eq!(piped.expect("it runs").stdout, b"4\n");

    let (code, [what, _, next]) = refused(&call(&["test.Puree/7", "put"]).await);
    assert!(code == Some(3) && what.contains("test.Purse"), "the known ones are listed: {what}");
    assert!(next.contains("type"), "{next}");
    let (code, [what, ..]) = refused(&call(&["test.Purse/seven", "put"]).await);
    assert!(code == Some(2) && what.contains("key"), "{what}");
    let (code, [what, ..]) = refused(&call(&["test.Purse/7", "put", r#"{"gould": 5}"#]).await);
    assert!(code == Some(2) && what.contains("gould"), "{what}");

    // On a busy machine the time may be over before the call has left or begun.
    let hang = async || {
        let output = call(&["test.Purse/7", "hang", "--timeout", "0.3"]).await;
        if output.status.code() == Some(7) { Ok(output) } else { Err(output) }
    };
    let hung = millet_testkit::until_ok("the outcome is unknown", hang, Duration::from_secs(60)).await;
    let (_, [what, _, next]) = refused(&hung);
    assert!(what.contains("unknown"), "{what}");
    assert!(next.contains("read back"), "{next}");
    drop(node);
}

#[tokio::test]
async fn an_endpoint_nobody_listens_on_is_named_and_nothing_ran() {
    let closed = closed();
    let home = tempfile::tempdir().expect("a folder");
    let mut command = program(home.path());
    command.env("MILLET_ENDPOINT", &closed).args(["grain", "call", "test.Purse/7", "put"]);
    let (code, [what, at, next]) = refused(&command.output().await.expect("it runs"));
    assert_eq!(code, Some(4));
    assert!(what.contains("no node can be reached") && at.contains(&closed), "{what} {at}");
    assert!(next.contains("node.api_listen"), "{next}");
}

#[tokio::test]
async fn wrong_usage_is_three_lines_and_help_has_the_exit_codes() {
    for args in [
        &["grain", "call", "test.Purse", "put"][..],
        &["grain", "call", "test.Purse/7"],
        &["grain", "call", "test.Purse/7", "put", "--timeout", "never"],
        &["nodes"],
    ] {
        let (code, [_, usage, next]) = refused(&ctl(args).await);
        assert_eq!(code, Some(2), "{args:?}");
        assert!(usage.contains("usage: milletctl") && next.contains("--help"), "{usage} {next}");
    }
    let (code, [what, ..]) = refused(&ctl(&["--endpoint", "nowhere", "grain", "call", "a.B/1", "c"]).await);
    assert!(code == Some(2) && what.contains("nowhere:PORT"), "{what}");
    let help = ctl(&["--help"]).await;
    let text = String::from_utf8(help.stdout).expect("text");
    assert!(help.status.success() && text.contains("Exit codes") && text.contains("130"), "{text}");
}

#[tokio::test]
async fn an_argument_that_is_not_utf8_is_wrong_usage() {
    let (home, latin) = (tempfile::tempdir().expect("a folder"), OsStr::from_bytes(b"caf\xe9"));
    let mut command = program(home.path());
    command.env("GREETING", latin).args(["grain", "call", "test.Purse/7"]).arg(latin);
    let (code, [what, ..]) = refused(&command.output().await.expect("it runs"));
    assert!(code == Some(2) && what.contains("UTF-8"), "{what}");
}
