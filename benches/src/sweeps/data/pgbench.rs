//! Saves through grains on PostgreSQL, beside the update that a program without Millet would send.

use std::{io::Write as _, process::Command};

use anyhow::{Context, Result, ensure};
use millet_test_postgres::{Server, program};
use millet_testkit::process::said;

use super::{
    player::{Player, Players, Profile},
    rig::{Rig, Store, wait},
};
use crate::{
    drive,
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures grains and pgbench on one server.
pub const SWEEP: Sweep = Sweep {
    name: "data-pgbench",
    work: "64 tasks save 10,240 players of so many bytes of JSON through grains (`per_s`). Then 64 clients of pgbench \
           send such a value as often to the same server, with a prepared update by key and version \
           (`pgbench_per_s`). Their table has as many rows, and the compression and fill factor of Millet's. \
           Each side begins after a vacuum and a checkpoint. Goal: `ratio` is at least 3 at 100 bytes, and 0.8 at 10 KB",
    axis: "bytes",
    points: &[100, 10_000],
    memory: |_| 2 << 30,
    run,
};

/// Each client updates its own rows in turn, so it knows their versions.
const SCRIPT: &str = r"
\set id :client_id * :rows + :n % :rows
\set version :n / :rows
\set n :n + 1
UPDATE plain SET value = :value, version = version + 1 WHERE id = :id AND version = :version;
";

/// Gives the statement that creates pgbench's table after Millet's. pgbench sends text, which `bytea` would parse.
const TABLE: &str = "
SELECT format('CREATE TABLE plain (id bigint PRIMARY KEY, version bigint NOT NULL, value text COMPRESSION %s) %s',
    CASE attcompression WHEN 'l' THEN 'lz4' ELSE 'default' END,
    'WITH (' || array_to_string(reloptions, ', ') || ')')
FROM pg_attribute JOIN pg_class ON oid = attrelid WHERE oid = 'millet.heads'::regclass AND attname = 'value'";

fn run(bytes: u64, size: Size) -> Result<Figures> {
    let (clients, rows) = (size.of(64, 4), size.of(160, 2));
    let each = size.of(if bytes < 1_000 { 2_000 } else { 500 }, 5);
    Rig::run::<Player>(Store::Postgres, size, move |rig| {
        let (target, players) = (Players { node: rig.node.clone(), bytes }, clients * rows);
        wait(drive::once_each(&target, 0..players, clients))?;
        let cost = rig.measure(&target, clients, players, clients * each)?;
        let server = rig.server.as_ref().context("a server")?;
        let value = serde_json::to_string(&Profile::new(players, bytes))?;
        server.sql(&server.sql(TABLE));
        server.sql(&format!(
            "INSERT INTO plain SELECT n - 1, 0, '{value}' FROM generate_series(1, {players}) n"
        ));
        rig.settle();
        let floor = pgbench(server, clients, each, rows, &value)?;
        let updates: u64 = server.sql("SELECT sum(version) FROM plain").trim().parse()?;
        ensure!(updates == clients * each, "only {updates} of pgbench's updates found their row");
        Ok(vec![("per_s", cost.per_s), ("pgbench_per_s", floor), ("ratio", cost.per_s / floor)])
    })
}

/// Lets every client make `each` updates of its `rows` rows. Returns the updates a second.
fn pgbench(server: &Server, clients: u64, each: u64, rows: u64, value: &str) -> Result<f64> {
    let mut script = tempfile::NamedTempFile::new()?;
    script.write_all(SCRIPT.as_bytes())?;
    let mut command = Command::new(program("pgbench").context("pgbench")?);
    command.args(["--no-vacuum", "--protocol=prepared", "--jobs=2", "-Dn=0", "--file"]).arg(script.path());
    command.args([format!("--client={clients}"), format!("--transactions={each}")]);
    let report = said(command.args([format!("-Drows={rows}"), format!("-Dvalue={value}"), server.url()]))?;
    let rate = report.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next());
    Ok(rate.with_context(|| format!("pgbench names no rate: {report}"))?.parse()?)
}
