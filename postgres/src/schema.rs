//! Finds the primary among the URL's servers, creates or upgrades the schema there, and reads its [`Facts`].

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use millet_core::{
    SessionId,
    store::{MovePhase, MoveProgress},
};
use parking_lot::Mutex;

use crate::{
    codec::Era,
    connection::{Connection, Endpoint, column, only},
    deps::Deps,
    error::{Error, Failure},
    health::Warnings,
    settings::Settings,
};

/// The version that `sql/tables.sql` writes. Nodes refuse any other, so a change that released nodes can work with
/// keeps it, and goes into [`LIFT`].
const VERSION: i32 = 1;
/// How long the other servers may take once a primary has answered. One of them may have replaced it.
const OTHERS_TIME: Duration = Duration::from_millis(250);

/// `if not exists` would need the right to create schemas even where an administrator has made this one.
const CREATE: &str = concat!(
    "select pg_advisory_xact_lock(hashtext('millet @'));",
    "do $$ begin if to_regnamespace('@') is null then create schema @; end if; end $$;",
    include_str!("../sql/tables.sql"),
    include_str!("../sql/guards.sql"),
    include_str!("../sql/indexes.sql"),
    include_str!("../sql/writes.sql"),
    include_str!("../sql/saves.sql"),
    include_str!("../sql/reads.sql"),
    include_str!("../sql/upkeep.sql"),
    include_str!("../sql/views.sql"),
);

/// What follows `create index`, for the index that finds a grain in the views. It costs a new state little. A hash
/// depends on no collation. The lift leaves it to the operator, because it takes long to build on a large table.
pub(crate) const KEY_INDEX: &str = "heads_by_key on @.heads using hash ((@.key_parts(key) ->> 0))";

/// The *lift*: an online upgrade of a released schema's routines and views. They keep their arguments and columns, and
/// tables are only added, so released nodes keep working. The lock timeout is for a long query that holds a view.
const LIFT: &str = concat!(
    "select pg_advisory_xact_lock(hashtext('millet @'));",
    "select set_config('lock_timeout', '1s', true), set_config('citus.multi_shard_modify_mode', 'sequential', true);",
    include_str!("../sql/guards.sql"),
    include_str!("../sql/indexes.sql"),
    include_str!("../sql/writes.sql"),
    include_str!("../sql/saves.sql"),
    include_str!("../sql/views.sql"),
);

/// Only a schema that this build has made or lifted has it.
pub(crate) const NEWEST_ROUTINE: &str = "hold_heads";

/// Logs in to the primary, and checks the schema or the right to make it. It writes nothing.
///
/// # Errors
/// See [`Error::is_fatal`].
pub async fn check(settings: &Settings, deps: &Deps) -> Result<(), Error> {
    const ASK: &str = "select coalesce(has_schema_privilege(to_regnamespace('@')::oid, 'create'), \
        has_database_privilege(current_database(), 'create')) as may_create";
    let connection = &mut find_primary(settings, deps, &Arc::default()).await?;
    if Facts::find(connection).await?.is_some() {
        return Ok(());
    }
    let may_create: bool = column(&only(connection.query(ASK, &[]).await?)?, "may_create")?;
    may_create.then_some(()).ok_or_else(|| Error::Rights("the user may not make the schema".into()))
}

/// Drops the URL's schema with everything in it. For demos and tests.
///
/// # Errors
/// [`Error::Schema`] if it is not a schema of Millet.
pub async fn drop_schema(settings: &Settings, deps: &Deps) -> Result<(), Error> {
    let mut connection = find_primary(settings, deps, &Arc::default()).await?;
    Facts::read(&mut connection).await?;
    Ok(connection.script("drop schema @ cascade").await?)
}

/// Whether the schema has the newest routine.
pub(crate) async fn is_lifted(connection: &mut Connection) -> Result<bool, Failure> {
    has_routine(connection, NEWEST_ROUTINE).await
}

async fn has_routine(connection: &mut Connection, name: &str) -> Result<bool, Failure> {
    const ASK: &str = "select to_regproc('@.' || $1) is not null as has_it";
    column(&only(connection.query(ASK, &[&name]).await?)?, "has_it")
}

/// Applies [`LIFT`] if the schema needs it, and returns whether it has. Without the right or the locks, the node works
/// with the released routines, and a finding says so.
pub(crate) async fn lift(connection: &mut Connection) -> Result<bool, Failure> {
    if is_lifted(connection).await? {
        return Ok(false);
    }
    match connection.script(LIFT).await {
        Ok(()) => tracing::info!("the routines of the PostgreSQL schema are now those of this build"),
        Err(failure) if matches!(failure.code(), "42501" | "55P03") => return Ok(false),
        Err(failure) => return Err(failure),
    }
    Ok(true)
}

/// The system identifier of the server that has this stamp. `None` if the server or a released schema does not show it.
pub(crate) async fn system_id(connection: &mut Connection, stamp: &str) -> Result<Option<i64>, Failure> {
    if !has_routine(connection, "system_id").await? {
        return Ok(None);
    }
    column(&only(connection.query("select @.system_id(..)", &[&stamp]).await?)?, "system_id")
}

/// The identity and the state of a schema and its server.
#[derive(Clone)]
pub(crate) struct Facts {
    pub(crate) id: String,
    pub(crate) cluster: Option<String>,
    pub(crate) era: Era,
    /// Timelines compare only within one system. It takes a statement of its own: see [`system_id`].
    pub(crate) system_id: Option<i64>,
    /// `None` if the server does not show it.
    pub(crate) timeline: Option<i64>,
    /// When the server has started.
    pub(crate) started: SystemTime,
    /// Of the connection that has asked.
    pub(crate) is_read_only: bool,
    pub(crate) oldest_session: SessionId,
    pub(crate) is_spread: bool,
    /// Whether a move has ever begun.
    pub(crate) has_moved: bool,
    pub(crate) progress: MoveProgress,
    /// Every statement of the pool carries this, and is refused if it has changed.
    pub(crate) stamp: String,
}

impl Facts {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, Error> {
        Self::find(connection).await?.ok_or_else(missing)
    }

    /// As [`read`](Self::read), also on a replica.
    pub(crate) async fn read_any_server(connection: &mut Connection) -> Result<Self, Error> {
        Self::ask(connection, true).await?.ok_or_else(missing)
    }

    /// Makes the schema, unless another node is first.
    pub(crate) async fn create(connection: &mut Connection) -> Result<Self, Error> {
        let script = match connection.endpoint.settings.is_spread {
            true => format!("{CREATE} select @.spread()"),
            false => format!("{CREATE} create index {KEY_INDEX}"),
        };
        let made = connection.script(&script).await;
        Self::read(connection).await.map_err(|error| made.err().map_or(error, Error::from))
    }

    /// `None` if the schema is not made.
    pub(crate) async fn find(connection: &mut Connection) -> Result<Option<Self>, Failure> {
        Self::ask(connection, false).await
    }

    async fn ask(connection: &mut Connection, may_be_replica: bool) -> Result<Option<Self>, Failure> {
        const ASK: &str = "select o.*, @.stamp(o), @.timeline(), pg_postmaster_start_time() as started, \
            current_setting('transaction_read_only')::bool as is_read_only from @.owner o";
        let answer = connection.query(ASK, &[]).await;
        if answer.as_ref().is_err_and(|failure| failure.code() == "42P01") {
            return Ok(None);
        }
        let row = &only(answer?)?;
        let version: i32 = column(row, "version")?;
        if version != VERSION {
            let why = format!(
                "it has version {version}, and this build knows {VERSION}; run the Millet that wrote it"
            );
            return Err(Error::Schema(why).into());
        }
        let timeline: Option<i64> = column(row, "timeline")?;
        let timeline = timeline
            .or(may_be_replica.then_some(0))
            .ok_or_else(|| Error::Replica(connection.endpoint.host.to_string()))?;
        let count = |name| column(row, name).map(i64::cast_unsigned);
        let phase = match column(row, "phase")? {
            "waiting" => MovePhase::Waiting,
            "moving" => MovePhase::Moving,
            _ => MovePhase::Done,
        };
        let (state_count, row_count) = (count("moved_states")?, count("moved_rows")?);
        Ok(Some(Self {
            id: column(row, "id")?,
            cluster: column(row, "cluster")?,
            era: Era(column(row, "era")?),
            system_id: None,
            timeline: (timeline > 0).then_some(timeline),
            started: column(row, "started")?,
            is_read_only: column(row, "is_read_only")?,
            oldest_session: SessionId(count("oldest_session")?),
            is_spread: column(row, "is_spread")?,
            has_moved: column(row, "has_moved")?,
            progress: MoveProgress { phase, state_count, row_count, bytes: count("moved_bytes")? },
            stamp: column(row, "stamp")?,
        }))
    }

    /// What the built-in store is sealed for.
    pub(crate) fn target(&self) -> String {
        format!("the PostgreSQL schema with the id {}", self.id)
    }
}

fn missing() -> Error {
    Error::Schema("it has no tables of Millet; check `schema` in the URL".into())
}

/// Asks all servers at once. Of several primaries, the one with the highest timeline wins.
pub(crate) async fn find_primary(
    settings: &Settings,
    deps: &Deps,
    warnings: &Arc<Mutex<Warnings>>,
) -> Result<Connection, Error> {
    let endpoint =
        |host| Endpoint { settings: settings.clone(), deps: deps.clone(), host, warnings: warnings.clone() };
    let mut probes: FuturesUnordered<_> = settings.hosts.iter().cloned().map(endpoint).map(probe).collect();
    let mut errors = Vec::new();
    while let Some(answer) = probes.next().await {
        let Ok(mut best) = answer.map_err(|error| errors.push(error)) else { continue };
        while let Ok(Some(other)) = tokio::time::timeout(OTHERS_TIME, probes.next()).await {
            best = other.ok().filter(|other| other.0 > best.0).unwrap_or(best);
        }
        return Ok(best.1);
    }
    // A replica is no mistake while another server is down.
    let worst =
        errors.into_iter().max_by_key(|error| (!matches!(error, Error::Replica(_)), error.is_fatal()));
    Err(worst.expect("a URL has a host"))
}

/// Returns a primary's timeline, in hexadecimal digits. It is empty if there is no choice, or the server does not show it.
async fn probe(endpoint: Endpoint) -> Result<(String, Connection), Error> {
    const ASK: &str = "select current_setting('server_version_num')::int >= 140000 \
            and current_setting('server_encoding') = 'UTF8' as fits, \
        exists (select from pg_extension where extname = 'citus') as has_citus, \
        current_setting('transaction_read_only')::bool as is_read_only";
    const TIMELINE: &str = "select left(pg_walfile_name(pg_current_wal_lsn()), 8) as timeline";
    let endpoint = Arc::new(endpoint);
    let Endpoint { settings, host, .. } = &*endpoint;
    let mut connection = Connection::open(endpoint.clone()).await?;
    let row = &only(connection.query(ASK, &[]).await?)?;
    if !column::<bool>(row, "fits")? {
        return Err(Error::Schema(
            "use PostgreSQL 14 or later, and a database with the encoding UTF8".into(),
        ));
    }
    if settings.is_spread && !column::<bool>(row, "has_citus")? {
        return Err(Error::Url("`spread=citus` needs `create extension citus` in the database".into()));
    }
    if column(row, "is_read_only")? {
        return Err(Error::Replica(host.to_string()));
    }
    if settings.hosts.len() == 1 {
        return Ok((String::new(), connection));
    }
    let timeline = match connection.query(TIMELINE, &[]).await {
        Err(failure) if failure.is_unsupported() => String::new(),
        rows => column(&only(rows?)?, "timeline")?,
    };
    Ok((timeline, connection))
}
