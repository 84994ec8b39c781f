//! Wire abuse: what anybody who reaches a port can send, against the peer, api and admin ports of a
//! running node in a process of its own. Of every row: the expected answer, memory that stays flat, other
//! clients that are served meanwhile, and ports that accept afterwards. A table at the end.
//!
//! `cargo xtask abuse` shows the table, and has options for one row and for TLS.

mod call;
mod child;
mod gate;
mod lane;
mod node;
mod others;
mod raw;
mod rows;
mod table;
mod timing;
mod tunnel;

use std::{env, panic};

/// The row that `cargo xtask abuse --only` names.
const ONLY: &str = "MILLET_TEST_ABUSE_ROW";
/// Set by `cargo xtask abuse --tls`.
const TLS: &str = "MILLET_TEST_ABUSE_TLS";
/// The data directory of the process that is the node.
const NODE: &str = "MILLET_TEST_ABUSE_NODE";

#[test]
fn a_node_bears_every_row() {
    bears(&[], env::var_os(TLS).is_some());
}

#[test]
fn through_tls_a_node_bears_a_row_of_each_kind() {
    bears(rows::EACH_KIND, true);
}

/// Runs the rows; or the node, in the process that [`child::Target`] starts for the same test.
fn bears(rows: &[&str], is_tls: bool) {
    if let Ok(dir) = env::var(NODE) {
        return node::run(&dir, is_tls);
    }
    // It raises the limit of open files, and opens thousands.
    if ran_in_own_process() {
        return;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.expect("a runtime");
    match env::var(ONLY) {
        Ok(only) => runtime.block_on(table::run(&[&only], is_tls)),
        Err(_) => runtime.block_on(table::run(rows, is_tls)),
    }
}

/// A failure's message has the whole table, so this repeats the failed rows in a panic of one line.
fn ran_in_own_process() -> bool {
    panic::catch_unwind(millet_testkit::ran_in_own_process).unwrap_or_else(|failure| {
        let printed = failure.downcast_ref::<String>().map_or("", String::as_str);
        match printed.lines().find(|line| line.contains(table::ROWS_FAILED)) {
            Some(summary) => panic!("{summary}"),
            None => panic::resume_unwind(failure),
        }
    })
}
