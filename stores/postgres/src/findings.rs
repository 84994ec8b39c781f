//! Judges the server's settings: what an acknowledged write rests on (G2, P6).

use millet_core::store::{
    Finding,
    Severity::{self, Error, Good, Warning},
};

use crate::{
    connection::{Connection, column, only},
    error::Failure,
};

const ASK: &str = "select current_setting('fsync') as fsync, current_setting('full_page_writes') as full_page_writes, \
    current_setting('autovacuum') as autovacuum, current_setting('synchronous_commit') as synchronous_commit, \
    current_setting('synchronous_standby_names') <> '' as names_standby, \
    exists (select from pg_stat_replication) as has_replica";

/// Settings that should not be off, and what happens if they are.
const SWITCHES: [(&str, Severity, &str); 4] = [
    ("fsync", Error, "a power cut loses acknowledged writes, and can corrupt the database"),
    ("synchronous_commit", Error, "a crash of the server loses acknowledged writes"),
    (
        "full_page_writes",
        Warning,
        "a power cut can corrupt the database, unless its file system never tears a page",
    ),
    ("autovacuum", Warning, "the tables grow with every save"),
];

pub(crate) fn finding(subject: &str, severity: Severity, text: impl Into<String>) -> Finding {
    Finding { subject: subject.into(), severity, text: text.into() }
}

pub(crate) async fn read(connection: &mut Connection) -> Result<Vec<Finding>, Failure> {
    let row = &only(connection.query(ASK, &[]).await?)?;
    let mut findings = vec![finding("primary", Good, format!("{} is the primary", connection.endpoint.host))];
    for (name, severity, harm) in SWITCHES {
        findings.push(match column(row, name)? {
            "off" => finding(name, severity, format!("`{name}` is off: {harm}; turn it on")),
            value => finding(name, Good, format!("`{name}` is {value}")),
        });
    }
    let waits =
        column(row, "names_standby")? && !matches!(column(row, "synchronous_commit")?, "off" | "local");
    let (severity, text) = match (waits, column(row, "has_replica")?) {
        (true, true) => (Good, "commits wait for a synchronous replica; promote no other"),
        (true, false) => (Error, "commits wait for a synchronous replica, and none is connected; start one"),
        (false, true) => (
            Warning,
            "replication is asynchronous, so a failover can lose acknowledged writes; set \
             `synchronous_standby_names`, and `synchronous_commit = on`",
        ),
        (false, false) => {
            (Warning, "acknowledged writes rest on this server's disk alone; add a synchronous replica")
        }
    };
    findings.push(finding("replication", severity, text));
    Ok(findings)
}
