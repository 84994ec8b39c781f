//! Transfers in SQL: a PostgreSQL server, perhaps with replicas, and pgbench as its callers.

use std::{fs, process::Command, time::Duration};

use anyhow::{Context, Result, ensure};
use millet_test_postgres::{Replication, Server, program};
use millet_testkit::process::said;

use crate::{drive, row::Figures};

/// The name of the load generator's executable.
pub const PROGRAM: &str = "pgbench";

/// A transfer is one round trip. It locks in the order of the keys, so it never deadlocks and is never repeated.
/// Pages have room for updates that leave the index alone.
const SCHEMA: &str = "
CREATE TABLE accounts (
    id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0), changes int NOT NULL DEFAULT 0
) WITH (fillfactor = 50);
CREATE FUNCTION transfer(payer int, payee int, amount bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE gain bigint := CASE WHEN payee < payer THEN amount ELSE -amount END;
BEGIN
    UPDATE accounts SET balance = balance + gain, changes = changes + 1 WHERE id = least(payer, payee);
    UPDATE accounts SET balance = balance - gain, changes = changes + 1 WHERE id = greatest(payer, payee);
END $$";

/// Counts the replicas that can confirm a commit.
const QUORUM: &str =
    "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'";

/// How many processes store each write.
#[derive(Clone, Copy, PartialEq)]
pub enum Copies {
    One,
    /// An answer waits until two of them have synced.
    Three,
}

/// How a transfer's accounts are chosen.
#[derive(Clone, Copy)]
pub enum Draw {
    Uniform,
    /// Both by Zipf's law with this exponent.
    Zipf(f64),
    /// Any other account pays the last one, whose row is therefore locked for the shortest time.
    Shop,
}

/// A server with accounts.
pub struct Bank {
    replicas: Vec<Server>,
    server: Server,
    script: String,
    money: u64,
    transfers: u64,
}

impl Bank {
    /// Opens so many accounts with this balance.
    pub fn start(copies: Copies, accounts: u64, balance: u64, draw: Draw, clients: u64) -> Result<Self> {
        let connections = format!("max_connections={}", clients + 36);
        let server = Server::start_with(&["fsync=on", "shared_buffers=128MB", &connections]);
        let (server, last) = (server.context("PostgreSQL is not installed")?, accounts - 1);
        server.sql(SCHEMA);
        server.sql(&format!("INSERT INTO accounts SELECT generate_series(0, {last}), {balance}"));
        let replicas = if copies == Copies::Three { replicate(&server) } else { Vec::new() };
        let [payer, payee] = match draw {
            Draw::Uniform => [(); 2].map(|()| format!("random(0, {last})")),
            Draw::Zipf(exponent) => [(); 2].map(|()| format!("random_zipfian(0, {last}, {exponent})")),
            Draw::Shop => [format!("random(0, {})", last - 1), last.to_string()],
        };
        let script = format!(
            "\\set payer {payer}\n\\set payee {payee}\n\
             \\set payee CASE WHEN :payee = :payer THEN (:payee + 1) % {accounts} ELSE :payee END\n\
             SELECT transfer(:payer, :payee, 1);\n"
        );
        Ok(Self { replicas, server, script, money: accounts * balance, transfers: 0 })
    }

    /// Lets so many connections transfer for a time. Returns the transfers a second, without the time to connect.
    pub fn rate(&mut self, clients: u64, time: Duration) -> Result<f64> {
        self.run(&[format!("--client={clients}"), format!("--time={}", time.as_secs().max(1))])
    }

    /// The rate and the median of so many transfers of one connection.
    pub fn alone(&mut self, transfers: u64) -> Result<Figures> {
        let folder = tempfile::tempdir()?;
        let prefix = format!("--log-prefix={}", folder.path().join("log").display());
        let per_s = self.run(&[format!("--transactions={transfers}"), "--log".into(), prefix])?;
        let log = fs::read_to_string(fs::read_dir(&folder)?.next().context("pgbench wrote no log")??.path())?;
        let nanos = |line: &str| Some(line.split(' ').nth(2)?.parse::<u32>().ok()?.saturating_mul(1000));
        let mut latencies: Vec<_> = log.lines().filter_map(nanos).collect();
        let median_us = drive::quantiles(&mut latencies).first().context("pgbench's log has no times")?.1;
        Ok(vec![("one_per_s", per_s), ("one_p50_us", median_us)])
    }

    /// Runs pgbench, and checks that the sum holds and that every transfer has changed two accounts.
    fn run(&mut self, options: &[String]) -> Result<f64> {
        self.server.sql("VACUUM ANALYZE accounts");
        let script = tempfile::NamedTempFile::new()?;
        fs::write(&script, &self.script)?;
        let mut command = Command::new(program(PROGRAM).context(PROGRAM)?);
        command.args(["--no-vacuum", "--protocol=prepared", "--jobs=2", "--file"]).arg(script.path());
        let report = said(command.args(options).env("PGDATABASE", self.server.url()))?;
        let figure = |name: &str| {
            let found = report.lines().find_map(|line| line.strip_prefix(name)?.split([' ', '/']).next());
            found.with_context(|| format!("pgbench's report lacks {name:?}: {report}"))
        };
        ensure!(figure("number of failed transactions: ")? == "0", "transfers have failed: {report}");
        self.transfers += figure("number of transactions actually processed: ")?.parse::<u64>()?;
        let found = self.server.sql("SELECT sum(balance) || ' ' || sum(changes) FROM accounts");
        let expected = format!("{} {}", self.money, 2 * self.transfers);
        ensure!(found == expected, "money and changes are {found}, and should be {expected}");
        let following: usize = self.server.admin(QUORUM).parse()?;
        ensure!(following == self.replicas.len(), "only {following} replicas still follow");
        Ok(figure("tps = ")?.parse()?)
    }
}

/// Starts two replicas with the primary's settings, and makes each commit wait until either has synced it.
fn replicate(primary: &Server) -> Vec<Server> {
    let replicas = [(); 2].map(|()| primary.replica(Replication::Asynchronous));
    primary.set("synchronous_standby_names", "ANY 1 (*)");
    // Commits wait once the checkpointer has read the setting.
    primary.admin("CHECKPOINT");
    primary.until(&format!("SELECT ({QUORUM}) = 2"));
    replicas.into()
}
