//! The rows: names, what is expected, and the attacks.

mod calls;
mod connections;
mod floods;
mod framed;
mod lanes;
mod messages;
mod paused;

use futures::future::BoxFuture;

use crate::abuse::{
    call::{Answer, Connection, good, is_served},
    child::Target,
};

/// One case of the suite: its name, what is expected, and how it runs.
pub struct Row {
    pub name: &'static str,
    pub expected: &'static str,
    /// It mostly waits.
    pub patient: bool,
    /// What was seen, or what was seen and should not have been.
    pub run: for<'a> fn(&'a Target) -> BoxFuture<'a, Result<String, String>>,
}

/// Names an async function as a row.
macro_rules! row {
    ($name:literal, $expected:literal, $run:path) => {
        crate::abuse::rows::Row {
            name: $name,
            expected: $expected,
            patient: false,
            run: |t| Box::pin($run(t)),
        }
    };
    ($name:literal, $expected:literal, patient $run:path) => {
        crate::abuse::rows::Row {
            name: $name,
            expected: $expected,
            patient: true,
            run: |t| Box::pin($run(t)),
        }
    };
}
use row;

/// Every row, in the order of the table.
pub fn all() -> Vec<Row> {
    let groups = [
        messages::rows(),
        calls::rows(),
        paused::rows(),
        floods::rows(),
        lanes::rows(),
        framed::rows(),
        connections::rows(),
    ];
    groups.into_iter().flatten().collect()
}

/// One of each kind that does not wait long: TLS changes what is below them, and nothing that they attack.
pub const EACH_KIND: &[&str] = &[
    "over-limit",
    "truncated",
    "unknown-type",
    "header-64-kib",
    "reset-mid-call",
    "ping-flood",
    "rapid-reset-api",
    "rapid-reset-peer",
    "rapid-reset-admin",
    "open-streams",
    "lane-forged-call",
    "lane-frame-over-limit",
    "framed-garbage",
    "garbage",
    "seats",
];

/// Whether an answer is the expected one; the connection must then still serve.
async fn answered(
    connection: &Connection,
    port: &'static str,
    answer: Answer,
    expected: &[tonic::Code],
    text: &str,
) -> Result<String, String> {
    let seen = format!("{port} {}", answer.short());
    if !answer.code.is_some_and(|code| expected.contains(&code)) || !answer.text.contains(text) {
        return Err(format!("{seen}, expected {expected:?} {text:?}"));
    }
    let (path, headers, message) = good(port);
    let next = connection.call(path, headers, message).await;
    if is_served(port, &next) { Ok(seen) } else { Err(format!("{seen}, then {}", next.short())) }
}
