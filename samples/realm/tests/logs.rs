//! What nodes that are set up by their environment write into a log file, from their start to their orderly end.

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _};

use crate::nodes;
use crate::nodes::{NODES, Nodes};
use rustix::process::{Pid, Signal, kill_process};

#[test]
fn logs_have_the_form_that_is_set_no_colours_and_no_error_for_a_stop() {
    let (dir, peers) = (tempfile::tempdir().expect("a folder"), millet_testkit::free_addresses(NODES));
    let log = |i: usize| dir.path().join(format!("{i}.log"));
    let mut nodes = Nodes::of(|i, node| {
        // Somebody else's variable, in Latin-1.
        node.env("GREETING", OsStr::from_bytes(b"caf\xe9"))
            .env_remove("MILLET_LOG")
            .env("MILLET_NODE_DATA_DIR", dir.path().join(i.to_string()))
            .env("MILLET_NODE_MEMBERS", peers.join(","))
            .env("MILLET_NODE_PEER_LISTEN", &peers[i])
            .envs(["API", "ADMIN"].map(|port| (format!("MILLET_NODE_{port}_LISTEN"), "127.0.0.1:0")))
            .env("MILLET_NODE_LOG", if i == 0 { "json" } else { "text" })
            .args((i == 0).then_some("--init"))
            .stderr(fs::File::create(log(i)).expect("a file"));
    });
    for node in &nodes.0 {
        kill_process(Pid::from_raw(node.pid().cast_signed()).expect("a pid"), Signal::TERM).expect("it runs");
    }
    for (i, node) in nodes.0.iter_mut().enumerate() {
        let ended = node.wait(nodes::LIMIT).expect("it ends");
        let said = fs::read_to_string(log(i)).expect("text");
        assert!(ended.success() && said.contains("node started") && !said.contains('\x1b'), "{said}");
        for line in said.lines() {
            assert_eq!(serde_json::from_str::<serde_json::Value>(line).is_ok(), i == 0, "{line}");
            assert!(!(line.contains("ERROR") && line.contains("stopped")), "{line}");
        }
    }
}
