//! Checks the server for operators: the durability of acknowledged writes (G2, P6), what holds back vacuum, and what
//! the schema lacks.

use millet_core::store::{
    Finding,
    Severity::{self, Error, Good, Warning},
};
use tokio_postgres::Row;

use crate::{
    connection::{Connection, column, only},
    error::Failure,
    schema::{self, KEY_INDEX},
};

const ASK: &str = "select current_setting('fsync') as fsync, current_setting('full_page_writes') as full_page_writes, \
    current_setting('autovacuum') as autovacuum, current_setting('synchronous_commit') as synchronous_commit, \
    current_setting('synchronous_standby_names') <> '' as names_standby, \
    exists (select from pg_stat_replication) as has_replica, \
    current_setting('transaction_read_only')::bool as is_read_only, \
    case when to_regproc('aurora_version') is not null then 'Aurora' \
        when current_setting('neon.timeline_id', true) <> '' then 'Neon' end as service, \
    (select max(age(datfrozenxid)) from pg_database) as frozen_age, \
    (select reltuples::bigint from pg_class where oid = to_regclass('@.heads')) as head_count, \
    (select indisvalid from pg_index where indexrelid = to_regclass('@.heads_by_key')) as is_key_index_valid";

/// Every role sees these columns. A replica's session has no database, and a vacuum holds nothing back.
/// A new snapshot is as old as the oldest running transaction, so that transaction wins a tie.
const OLDEST_SNAPSHOT: &str = "select * from ( \
    select greatest(age(backend_xmin), age(backend_xid)) as age, age(backend_xid) as own_age, \
        format('the session %s of %s (%s)', pid, usename, application_name) as holder from pg_stat_activity \
        where coalesce(datname = current_database(), true) and usename is not null \
            and pid not in (select pid from pg_stat_progress_vacuum) \
    union all select age(xmin), null, format('the replication slot %s', slot_name) from pg_replication_slots \
    union all select age(transaction), age(transaction), \
        format('the prepared transaction %s', gid) from pg_prepared_xacts \
        where database = current_database() \
    ) holders where age >= $1 order by age desc, own_age desc nulls last limit 1";

/// In transactions. If all of them went to one inbox, a send to it costs about four times as much by then.
const OLD_SNAPSHOT_AGE: i32 = 5000;
/// The server takes no writes once the oldest transaction id that is not frozen has this age.
const WRAPAROUND_AGE: i32 = i32::MAX - 3_000_000;
/// With fewer states, a query by key is fast without an index.
const MANY_HEADS: i64 = 10_000;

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
    let host = &connection.endpoint.host;
    let mut findings = vec![match column(row, "is_read_only")? {
        true => finding(
            "primary",
            Error,
            format!(
                "new connections to {host} are read-only; check its disk, its role and `default_transaction_read_only`"
            ),
        ),
        false => finding("primary", Good, format!("{host} is the primary")),
    }];
    let service: Option<&str> = column(row, "service")?;
    for (name, severity, harm) in SWITCHES {
        findings.push(match column(row, name)? {
            _ if service.is_some() && matches!(name, "fsync" | "full_page_writes") => continue,
            "off" => finding(name, severity, format!("`{name}` is off: {harm}; turn it on")),
            value => finding(name, Good, format!("`{name}` is {value}")),
        });
    }
    findings.push(match service {
        Some(name) => finding(
            "replication",
            Good,
            format!("acknowledged writes rest on the storage of {name}, which Millet cannot check"),
        ),
        None => replication(row)?,
    });
    findings.extend(old_snapshot(connection).await?);
    findings.extend(wraparound(column(row, "frozen_age")?));
    findings.extend(key_index(connection, row)?);
    if !schema::is_lifted(connection).await? {
        let text = "the schema has the routines of an earlier release; start one node as their owner, while no query holds a view";
        findings.push(finding("schema", Warning, text));
    }
    Ok(findings)
}

fn replication(row: &Row) -> Result<Finding, Failure> {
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
    Ok(finding("replication", severity, text))
}

async fn old_snapshot(connection: &mut Connection) -> Result<Option<Finding>, Failure> {
    let row = match connection.query(OLDEST_SNAPSHOT, &[&OLD_SNAPSHOT_AGE]).await {
        // An administrator may have closed these views, which must not stop the store.
        Err(Failure::Refused { text, .. }) => {
            return Ok(Some(finding("snapshot", Warning, format!("old snapshots cannot be seen: {text}"))));
        }
        rows => rows?.pop(),
    };
    let Some(row) = &row else { return Ok(None) };
    let (holder, age): (&str, i32) = (column(row, "holder")?, column(row, "age")?);
    let text = format!(
        "{holder} has held back vacuum for {age} transactions, and sends to a busy grain get slower until it ends; \
         run dumps and long queries on a replica without `hot_standby_feedback`"
    );
    Ok(Some(finding("snapshot", Warning, text)))
}

fn wraparound(age: i32) -> Option<Finding> {
    let left = WRAPAROUND_AGE.saturating_sub(age).max(0);
    let text = format!(
        "the server refuses writes after {left} more transactions; drop unused replication slots, end old transactions, and run `vacuum`"
    );
    (left < WRAPAROUND_AGE / 4).then(|| finding("wraparound", if left == 0 { Error } else { Warning }, text))
}

fn key_index(connection: &Connection, row: &Row) -> Result<Option<Finding>, Failure> {
    let is_large = column::<Option<i64>>(row, "head_count")? >= Some(MANY_HEADS);
    let command = match column(row, "is_key_index_valid")? {
        None if is_large => format!("create index concurrently {KEY_INDEX}"),
        Some(false) => "reindex index concurrently @.heads_by_key".into(),
        None | Some(true) => return Ok(None),
    };
    let text = format!("a query for one `key` in the views reads all keys; run `{command}`");
    Ok(Some(finding("index", Warning, connection.in_schema(&text))))
}
