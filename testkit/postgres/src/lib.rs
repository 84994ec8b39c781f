//! Real PostgreSQL servers for tests, each in a temporary folder and on a free port of the loopback network.
//! All calls block, and panic if they fail. What they start ends when its value is dropped.

mod daemon;

use std::{fs, net::TcpStream, path::PathBuf, process::Command};

use millet_testkit::{
    free_addresses,
    process::{fed, said},
    skip, until,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

pub use self::daemon::program;
use self::daemon::{Daemon, Home, PATIENCE};

/// The password of the role `millet`, which owns the database `millet` and is no superuser.
pub const PASSWORD: &str = "open-sesame";
/// [`PASSWORD`], hashed twice. The usual 4,096 rounds are slow in a build without optimization.
const VERIFIER: &str = "SCRAM-SHA-256$2:bWlsbGV0$eWu+LpQEXOI4wpbMwpqSmvO2uKMZb16dNerJ4UJe0QE=:\
    uFQbmOqRpir6UtB6/uiIPNKqMTGFtGvhDjr4JFYKXaY=";

const ACCESS: &str =
    "host all,replication postgres 127.0.0.0/8 trust\nhost all all 127.0.0.0/8 scram-sha-256\n";
const DEFAULTS: &str = "fsync=off\nshared_buffers=32MB\nunix_socket_directories=''\ndynamic_shared_memory_type=mmap\n\
    wal_retrieve_retry_interval=100ms\nwal_keep_size=256MB\n";

/// Whether the primary's commits wait for a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Replication {
    /// They do.
    Synchronous,
    /// They do not, so a failover can lose some.
    Asynchronous,
}

/// A primary or a replica.
pub struct Server {
    daemon: Option<Daemon>,
    address: String,
    home: Home,
}

/// A copy of a server's files, from which it can be recovered to a later time.
pub struct BaseBackup(Home);

/// PgBouncer in transaction mode, which resets a server connection after each transaction.
pub struct Bouncer {
    daemon: Option<Daemon>,
    address: String,
    _home: Home,
}

/// A URL that names all these servers.
pub fn url_of(servers: &[&Server]) -> String {
    url(&servers.iter().map(|server| server.address()).collect::<Vec<_>>().join(","))
}

impl Server {
    /// A new server, with `fsync=off`. `None` if PostgreSQL is not installed: the test is skipped.
    pub fn start() -> Option<Self> {
        Self::start_with(&[])
    }

    /// As [`Server::start`], with further lines of `postgresql.conf`.
    pub fn start_with(settings: &[&str]) -> Option<Self> {
        require("initdb", "postgresql")?;
        let home = Home::new();
        let options = ["-D", "data", "-U", "postgres", "-E", "UTF8", "--no-locale", "--no-sync"];
        said(home.command("initdb").args(options)).expect("initdb works");
        home.write("data/pg_hba.conf", ACCESS);
        home.write("data/postgresql.conf", &format!("{DEFAULTS}{}\n", settings.join("\n")));
        let server = Self::run(home);
        let setup =
            format!("create role millet login password '{VERIFIER}'; create database millet owner millet");
        fed(&mut server.psql_as("postgres", "postgres"), &setup).expect("a superuser may");
        Some(server)
    }

    /// As [`Server::start`], with an archive of its write-ahead log, for [`Server::recover`].
    pub fn start_archiving() -> Option<Self> {
        Self::start_with(&["archive_mode=on", "archive_command='mkdir -p ../wal && cp %p ../wal/%f'"])
    }

    /// The URL of the role `millet`, with its password and without parameters.
    pub fn url(&self) -> String {
        url(&self.address)
    }

    /// Its `host:port`, which a restart keeps.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The id of its main process.
    pub fn pid(&self) -> u32 {
        self.daemon.as_ref().expect("it runs").pid()
    }

    /// Runs statements as `millet`. Returns a line for each row, with `|` between the columns.
    pub fn sql(&self, sql: &str) -> String {
        fed(&mut self.psql(), sql).unwrap_or_else(|e| panic!("{sql}: {e}")).trim_end().to_owned()
    }

    /// As [`Server::sql`], as the superuser.
    pub fn admin(&self, sql: &str) -> String {
        let answer = fed(&mut self.psql_as("postgres", "millet"), sql);
        answer.unwrap_or_else(|e| panic!("{sql}: {e}")).trim_end().to_owned()
    }

    /// `psql` as `millet`, for a session that stays open.
    pub fn psql(&self) -> Command {
        self.psql_as("millet", "millet")
    }

    /// Changes a setting that needs no restart.
    pub fn set(&self, name: &str, value: &str) {
        let before = self.admin("select pg_conf_load_time()");
        self.admin(&format!(
            "alter system set {name} = '{}'; select pg_reload_conf()",
            value.replace('\'', "''")
        ));
        self.until(&format!("select pg_conf_load_time() > '{before}'"));
    }

    /// Waits until a query of the superuser returns true.
    pub fn until(&self, query: &str) {
        until(query, || self.admin(query) == "t", PATIENCE);
    }

    /// `kill -9` of all its processes.
    pub fn kill(&mut self) {
        self.daemon.take().into_iter().for_each(Daemon::kill);
    }

    /// Kills it if it runs, starts it, and waits until it takes connections.
    pub fn restart(&mut self) {
        self.kill();
        let (host, port) = split(&self.address);
        let status = self.home.path("data/postmaster.pid");
        let _may_be_missing = fs::remove_file(&status);
        let is_ready = || fs::read_to_string(&status).is_ok_and(|text| text.trim_end().ends_with("ready"));
        let mut command = self.home.command("postgres");
        self.daemon =
            Some(Daemon::start(&self.home, command.args(["-D", "data", "-h", host, "-p", port]), is_ready));
    }

    /// Restarts it as if it had run so many transactions, a multiple of 2^20.
    pub fn skip_to_transaction(&mut self, id: u32) {
        self.admin("checkpoint");
        self.kill();
        fs::remove_file(self.home.path("data/postmaster.pid")).expect("it has run");
        said(self.home.command("pg_resetwal").args(["-f", "-x", &id.to_string(), "data"]))
            .expect("it is down");
        self.restart();
    }

    /// Runs `pg_basebackup`.
    pub fn base_backup(&self) -> BaseBackup {
        let (home, (host, port)) = (Home::new(), split(&self.address));
        let options =
            ["-D", "data", "-U", "postgres", "-h", host, "-p", port, "-c", "fast", "-X", "fetch", "-N"];
        said(home.command("pg_basebackup").args(options)).expect("the primary runs");
        BaseBackup(home)
    }

    /// Kills it and deletes its files. Returns a new primary, recovered from the backup and the archived log up to a
    /// time such as `clock_timestamp()` returns. There must be a commit after that time.
    pub fn recover(mut self, BaseBackup(home): BaseBackup, time: &str) -> Self {
        let last = self.admin("select pg_walfile_name(pg_switch_wal())");
        self.until(&format!("select last_archived_wal >= '{last}' from pg_stat_archiver"));
        self.kill();
        fs::remove_dir_all(self.home.path("data")).expect("it is down");
        let settings = format!(
            "archive_mode=off\nrestore_command='cp {}/%f %p'\nrecovery_target_time='{time}'\n\
             recovery_target_action=promote\n",
            self.home.path("wal").display()
        );
        home.write("data/postgresql.auto.conf", &settings);
        home.write("data/recovery.signal", "");
        let recovered = Self::run(home);
        recovered.until("select not pg_is_in_recovery()");
        recovered
    }

    /// Starts a replica, and waits until it follows.
    pub fn replica(&self, replication: Replication) -> Self {
        let (BaseBackup(home), (host, port)) = (self.base_backup(), split(&self.address));
        let name = format!("{replication:?}").to_lowercase();
        let primary =
            format!("primary_conninfo='host={host} port={port} user=postgres application_name={name}'\n");
        home.write("data/postgresql.auto.conf", &primary);
        home.write("data/standby.signal", "");
        let replica = Self::run(home);
        let mut state = "async";
        if replication == Replication::Synchronous {
            self.set("synchronous_standby_names", &name);
            // Commits wait once the checkpointer has read the setting.
            self.admin("checkpoint");
            state = "sync";
        }
        self.until(&format!(
            "select bool_or(state = 'streaming' and sync_state = '{state}') from pg_stat_replication"
        ));
        replica
    }

    /// Makes a replica receive nothing more.
    pub fn stop_following(&self) {
        self.set("primary_conninfo", "");
        self.until("select not exists (select from pg_stat_wal_receiver)");
    }

    /// Makes a replica a primary, on a new timeline.
    pub fn promote(&self) {
        assert_eq!(self.admin("select pg_promote()"), "t");
    }

    /// Runs `pg_dump` with these options, and returns its script.
    pub fn dump(&self, options: &[&str]) -> String {
        said(self.home.command("pg_dump").args(options).arg(self.url())).expect("the server runs")
    }

    /// Offers TLS with this certificate and key, both in PEM form.
    pub fn enable_tls_with(&self, certificate: &str, key: &str) {
        self.home.write("data/server.crt", certificate);
        self.home.write("data/server.key", key);
        self.set("ssl", "on");
    }

    /// Offers TLS, with a certificate for its IP address. Returns the file of a new authority that has signed it.
    pub fn enable_tls(&self) -> PathBuf {
        let [authority_key, key] = [(); 2].map(|()| KeyPair::generate().expect("a key"));
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "test authority");
        let root = authority.self_signed(&authority_key).expect("signed").pem();
        let own = CertificateParams::new([split(&self.address).0.to_owned()]).expect("an address");
        let own = own.signed_by(&key, &Issuer::new(authority, authority_key)).expect("signed");
        self.enable_tls_with(&own.pem(), &key.serialize_pem());
        self.home.write("ca.pem", &root)
    }

    /// Starts PgBouncer in front of it. `None` if that is not installed: the test is skipped.
    pub fn bouncer(&self) -> Option<Bouncer> {
        require("pgbouncer", "pgbouncer")?;
        let (home, address) = (Home::new(), free_addresses(1).remove(0));
        let ((host, port), (own_host, own_port)) = (split(&self.address), split(&address));
        home.write("users", &format!("\"millet\" \"{PASSWORD}\"\n"));
        let settings = format!(
            "[databases]\nmillet = host={host} port={port}\n[pgbouncer]\nlisten_addr = {own_host}\n\
             listen_port = {own_port}\nunix_socket_dir =\nauth_type = md5\nauth_file = users\npool_mode = transaction\n\
             default_pool_size = 4\nserver_round_robin = 1\nserver_reset_query_always = 1\n"
        );
        let file = home.write("pgbouncer.ini", &settings);
        let daemon = Daemon::start(&home, home.command("pgbouncer").arg(file), || {
            TcpStream::connect(&address).is_ok()
        });
        Some(Bouncer { daemon: Some(daemon), address, _home: home })
    }

    fn run(home: Home) -> Self {
        let mut server = Self { daemon: None, address: free_addresses(1).remove(0), home };
        server.restart();
        server
    }

    fn psql_as(&self, user: &str, database: &str) -> Command {
        let (mut command, (host, port)) = (self.home.command("psql"), split(&self.address));
        command.args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-h", host, "-p", port, "-U", user, database]);
        command.env("PGPASSWORD", PASSWORD).env("PGCLIENTENCODING", "UTF8").env("PGSSLMODE", "disable");
        command
    }
}

impl Bouncer {
    /// As [`Server::url`].
    pub fn url(&self) -> String {
        url(&self.address)
    }
}

impl Drop for Bouncer {
    fn drop(&mut self) {
        self.daemon.take().into_iter().for_each(Daemon::kill);
    }
}

fn require(name: &str, package: &str) -> Option<PathBuf> {
    program(name).or_else(|| {
        skip(std::thread::current().name().unwrap_or("a test"), package);
        None
    })
}

fn url(hosts: &str) -> String {
    format!("postgres://millet:{PASSWORD}@{hosts}/millet")
}

fn split(address: &str) -> (&str, &str) {
    address.rsplit_once(':').expect("an address has a port")
}
