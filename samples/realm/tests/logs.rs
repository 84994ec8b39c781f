//! What nodes that are set up by their environment write into a log file, from their start to their orderly end.

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _};

use crate::nodes::{self, LIMIT, NODES};

#[test]
fn logs_have_the_form_that_is_set_no_colours_and_no_error_for_a_stop() {
    let dir = tempfile::tempdir().expect("a folder");
    let layout = nodes::layout(dir.path(), NODES);
    let nodes = nodes::start_with(&layout, |i, node| {
        // Somebody else's variable, in Latin-1.
        node.env("GREETING", OsStr::from_bytes(b"caf\xe9"))
            .env_remove("MILLET_LOG")
            .envs(layout.variables(i, &layout.peers))
            .env("MILLET_NODE_LOG", if i == 0 { "json" } else { "text" })
            .args((i == 0).then_some("--init"));
    });
    nodes.iter().for_each(|node| node.terminate().expect("it runs"));
    for (i, node) in nodes.iter().enumerate() {
        let ended = node.wait_ended(LIMIT).expect("it ends");
        let said = fs::read_to_string(node.log()).expect("text");
        assert!(ended.success() && said.contains("node started") && !said.contains('\x1b'), "{said}");
        for line in said.lines() {
            assert_eq!(serde_json::from_str::<serde_json::Value>(line).is_ok(), i == 0, "{line}");
            assert!(!(line.contains("ERROR") && line.contains("stopped")), "{line}");
        }
    }
}
