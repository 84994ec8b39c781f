//! Operators' commands: the database's status, its adoption by this cluster, and the move into it.

use std::time::Duration;

use millet_core::{
    BoxFuture, GrainType,
    store::{Database, DatabaseStatus, Finding, MovePhase, MoveProgress, Severity, StoreError},
};

use crate::{
    connection::{Connection, column, only},
    error::{Error, Failure},
    findings::{self, finding},
    moving::{copy, source, walk},
    schema::Facts,
    store::PostgresStore,
    watch::{Watch, both_in_use},
};

/// How long a status waits for a new connection. Operators wait 8 s for the whole of it.
const LOGIN_TIME: Duration = Duration::from_secs(2);

impl Database for PostgresStore {
    fn status(&self) -> BoxFuture<'_, DatabaseStatus> {
        Box::pin(status(&self.watch))
    }

    fn adopt<'a>(&'a self, owner: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            adopt(&self.watch, owner).await?;
            self.watch.refresh().await.map(drop).map_err(refusal)
        })
    }

    fn move_some<'a>(&'a self, types: &'a [GrainType]) -> BoxFuture<'a, Result<MoveProgress, StoreError>> {
        Box::pin(move_some(self, types))
    }
}

async fn status(watch: &Watch) -> DatabaseStatus {
    let mut status = DatabaseStatus { name: watch.settings.name(), ..DatabaseStatus::default() };
    let link = watch.refresh().await;
    let write_error = link.as_ref().ok().and_then(|link| link.pool.write_error());
    let mut trouble = link.err();
    let (facts, losses) = {
        let history = watch.history.lock();
        (history.facts.clone(), history.stats.losses)
    };
    status.progress = facts.as_ref().map(|facts| facts.progress).unwrap_or_default();
    if let Some((connection, facts)) = watch.connection.lock().await.as_mut().zip(facts) {
        match read_findings(connection).await {
            Ok(findings) => {
                (status.id, status.owner) = (facts.id, facts.cluster.unwrap_or_default());
                status.findings = findings;
            }
            Err(failure) => trouble = trouble.or(Some(failure.into())),
        }
        if facts.is_spread {
            let text = "only the coordinator is judged; give every worker a synchronous replica";
            status.findings.push(finding("citus", Severity::Warning, text));
        }
    }
    if let Some(error) = trouble {
        let subject = if matches!(error, Error::OtherCluster(_)) { "owner" } else { "connection" };
        status.findings.insert(0, finding(subject, Severity::Error, error.to_string()));
    }
    if let Some(error) = write_error {
        status.findings.insert(0, finding("writes", Severity::Error, format!("writes fail: {error}")));
    }
    for text in watch.warnings.lock().recent(watch.deps.clock.boottime()) {
        status.findings.push(finding("warning", Severity::Warning, format!("the server warns: {text}")));
    }
    if losses > 0 {
        let text =
            "the database has lost acknowledged writes since this node started; use a synchronous replica";
        status.findings.push(finding("loss", Severity::Error, text));
    }
    status
}

/// Asks over a new connection, because the watching one keeps the settings of its login (P7).
async fn read_findings(watching: &mut Connection) -> Result<Vec<Finding>, Failure> {
    let why = match tokio::time::timeout(LOGIN_TIME, Connection::open(watching.endpoint.clone())).await {
        Ok(Ok(mut new)) => return findings::read(&mut new).await,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {LOGIN_TIME:?}"),
    };
    let mut findings = findings::read(watching).await?;
    findings.push(finding("login", Severity::Warning, format!("a new connection fails: {why}")));
    Ok(findings)
}

async fn adopt(watch: &Watch, named: &str) -> Result<(), StoreError> {
    let cluster = watch.cluster()?;
    let mut place = watch.connection.lock().await;
    let connection = watch.connected(&mut place).await.map_err(refusal)?;
    let facts = Facts::read(connection).await.map_err(refusal)?;
    let Some(owner) = facts.cluster.as_deref().filter(|owner| *owner != cluster) else { return Ok(()) };
    if owner != named {
        return Err(StoreError::Invalid(format!(
            "the database belongs to the cluster {owner}, not to {named:?}"
        )));
    }
    check_generation(watch, connection).await?;
    settle_built_in(watch, &facts).await?;
    let answer = connection.query("call @.adopt(..)", &[&facts.stamp.as_str(), &cluster]).await;
    answer.map_err(Error::from)?;
    tracing::warn!(from = owner, "this cluster has adopted the database");
    Ok(())
}

/// Refuses an adoption unless this cluster's generation is above the data's. A new era raises only the store's tokens.
/// Epochs inside values, as in reminders, would still fence a cluster with a lower generation (P5).
async fn check_generation(watch: &Watch, connection: &mut Connection) -> Result<(), StoreError> {
    let rows = connection.query("select @.highest_generation()", &[]).await.map_err(Error::from)?;
    let stored: Option<i64> = column(&only(rows)?, "highest_generation")?;
    match (stored, watch.generation.get().and_then(|lowest| lowest())) {
        (Some(_), None) => Err(StoreError::Unavailable(
            "this node knows no type of grain yet; start a node that hosts grains, and repeat".into(),
        )),
        (Some(stored), Some(own)) if i64::from(own) <= stored => Err(StoreError::Invalid(format!(
            "this cluster's generation {own} is not above {stored}, that of the data; a generation is the Unix time \
             when a cluster was formed; start a new cluster on empty disks, which can adopt the database"
        ))),
        _ => Ok(()),
    }
}

/// Refuses an adoption after which the two stores would not fit, before the last owner is fenced.
async fn settle_built_in(watch: &Watch, facts: &Facts) -> Result<(), StoreError> {
    if watch.is_sealed_for(facts).await.map_err(refusal)? {
        return Ok(());
    }
    match facts.progress.phase {
        MovePhase::Waiting => Ok(()),
        MovePhase::Moving => Err(refusal(Error::Mixed(
            "the move into it has not ended; restore a backup that was taken after the move began".into(),
        ))),
        MovePhase::Done if watch.seal(facts, true).await.map_err(refusal)? => Ok(()),
        MovePhase::Done => Err(refusal(both_in_use())),
    }
}

async fn move_some(store: &PostgresStore, types: &[GrainType]) -> Result<MoveProgress, StoreError> {
    let watch = &store.watch;
    let link = watch.refresh().await.map_err(refusal)?;
    match link.phase() {
        MovePhase::Waiting => {
            // The search is repeated after the seal, while grains wait. From here, it takes one step.
            store
                .sweep(source::oldest_session(&*watch.source, link.pool.facts.oldest_session).await?)
                .await?;
            watch.seal(&link.pool.facts, false).await.map_err(refusal)?;
            watch.leave_built_in();
        }
        MovePhase::Moving => match walk::step(&link, types).await {
            Ok(()) | Err(StoreError::Moved(_)) => {}
            Err(error) => return Err(copy::not_done(error)),
        },
        MovePhase::Done => {}
    }
    watch.refresh().await.map_err(refusal)?;
    Ok(watch.history.lock().facts.as_ref().map(|facts| facts.progress).unwrap_or_default())
}

/// Converts an error. Only an outage is worth a retry.
fn refusal(error: Error) -> StoreError {
    if error.is_outage() { error.into() } else { StoreError::Invalid(error.to_string()) }
}
