//! What operators ask of the database: its status, its adoption, and the move into it.

use millet_core::{
    BoxFuture, GrainType,
    store::{Database, DatabaseStatus, MovePhase, MoveProgress, Severity, StoreError},
};

use crate::{
    error::Error,
    findings::{self, finding},
    moving::{copy, source, walk},
    schema::Facts,
    store::PostgresStore,
    watch::{Watch, both_in_use},
};

impl Database for PostgresStore {
    fn status(&self) -> BoxFuture<'_, DatabaseStatus> {
        Box::pin(status(&self.watch))
    }

    fn adopt<'a>(&'a self, owner: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            adopt(&self.watch, owner).await?;
            self.watch.look().await.map(drop).map_err(refusal)
        })
    }

    fn move_some<'a>(&'a self, types: &'a [GrainType]) -> BoxFuture<'a, Result<MoveProgress, StoreError>> {
        Box::pin(move_some(&self.watch, types))
    }
}

async fn status(watch: &Watch) -> DatabaseStatus {
    let mut status = DatabaseStatus { name: watch.settings.name(), ..DatabaseStatus::default() };
    let mut trouble = watch.look().await.err();
    let (facts, losses) = {
        let history = watch.history.lock();
        (history.facts.clone(), history.stats.losses)
    };
    status.progress = facts.as_ref().map(|facts| facts.progress).unwrap_or_default();
    if let Some((connection, facts)) = watch.connection.lock().await.as_mut().zip(facts) {
        match findings::read(connection).await {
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
    if losses > 0 {
        let text =
            "the database has lost acknowledged writes since this node started; use a synchronous replica";
        status.findings.push(finding("loss", Severity::Error, text));
    }
    status
}

async fn adopt(watch: &Watch, named: &str) -> Result<(), StoreError> {
    let cluster = watch.cluster()?;
    let mut place = watch.connection.lock().await;
    let connection = watch.connected(&mut place).await.map_err(refusal)?;
    let facts = Facts::read(connection, false).await.map_err(refusal)?;
    let Some(owner) = facts.cluster.as_deref().filter(|owner| *owner != cluster) else { return Ok(()) };
    if owner != named {
        return Err(StoreError::Invalid(format!(
            "the database belongs to the cluster {owner}, not to {named:?}"
        )));
    }
    settle_built_in(watch, &facts).await?;
    let answer = connection.query("call @.adopt(..)", &[&facts.stamp.as_str(), &cluster]).await;
    answer.map_err(Error::from)?;
    tracing::warn!(from = owner, "this cluster has adopted the database");
    Ok(())
}

/// Refuses an adoption after which the two stores would not fit, before the last owner is fenced.
async fn settle_built_in(watch: &Watch, facts: &Facts) -> Result<(), StoreError> {
    match source::check_unsealed(&*watch.source).await {
        Err(StoreError::Moved(_)) => return watch.seal(facts, true).await.map(drop).map_err(refusal),
        answer => answer?,
    }
    match facts.progress.phase {
        MovePhase::Waiting => Ok(()),
        MovePhase::Moving => Err(refusal(Error::Mixed(
            "the move into it has not ended; restore a backup that was taken after the move began".into(),
        ))),
        MovePhase::Done if watch.seal(facts, true).await.map_err(refusal)? => Ok(()),
        // A cluster that was restored from a backup of before the move.
        MovePhase::Done if facts.has_moved => {
            tracing::warn!(
                "the database replaces the data of the built-in store, which is not used any more"
            );
            watch.seal(facts, false).await.map(drop).map_err(refusal)
        }
        MovePhase::Done => Err(refusal(both_in_use())),
    }
}

async fn move_some(watch: &Watch, types: &[GrainType]) -> Result<MoveProgress, StoreError> {
    let link = watch.look().await.map_err(refusal)?;
    match link.phase() {
        MovePhase::Waiting => {
            watch.seal(&link.pool.facts, false).await.map_err(refusal)?;
            watch.leave_built_in();
        }
        MovePhase::Moving => match walk::step(&link, types).await {
            Ok(()) | Err(StoreError::Moved(_)) => {}
            Err(error) => return Err(copy::not_done(error)),
        },
        MovePhase::Done => {}
    }
    watch.look().await.map_err(refusal)?;
    Ok(watch.history.lock().facts.as_ref().map(|facts| facts.progress).unwrap_or_default())
}

/// Only an outage is worth a repeat.
fn refusal(error: Error) -> StoreError {
    if matches!(error, Error::Down(_) | Error::Replica(_)) {
        error.into()
    } else {
        StoreError::Invalid(error.to_string())
    }
}
