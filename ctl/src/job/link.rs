//! The requests of `milletctl job`. Each may be retried, also at another node.

use std::collections::BTreeSet;

use millet_proto::admin::{
    GetJobRequest, Job, JobState, ListStoredRequest, Page, QueryIndexRequest,
    job_service_client::JobServiceClient,
};
use tonic::{Response, Status};

use crate::{
    exit::{Exit, Trouble},
    index_keys::{PAGE_ENTRIES, about_index},
    progress::{Progress, patiently},
    session::{Link, Session},
};

/// Between two looks at a job that runs.
const POLL: std::time::Duration = std::time::Duration::from_millis(250);
/// The most grains of a query. Their keys are held in memory, as those of a file are.
const FOUND_GRAINS: usize = 10_000_000;

/// A connection that is made again after an error.
pub(super) struct Jobs<'a> {
    pub(super) session: &'a Session,
    client: JobServiceClient<Link>,
}

impl<'a> Jobs<'a> {
    pub(super) async fn connect(session: &'a Session) -> Result<Self, Trouble> {
        Ok(Self { session, client: JobServiceClient::new(session.channel().await?) })
    }

    pub(super) async fn ask<T>(
        &mut self,
        ask: impl AsyncFn(&mut JobServiceClient<Link>) -> Result<Response<T>, Status>,
    ) -> Result<T, Status> {
        let mut is_retry = false;
        patiently(async || {
            if std::mem::replace(&mut is_retry, true) {
                *self =
                    Self::connect(self.session).await.map_err(|trouble| Status::unavailable(trouble.what))?;
            }
            ask(&mut self.client).await
        })
        .await
    }

    pub(super) fn unread(&self, status: &Status) -> Trouble {
        Trouble::of_read(status, &self.session.admin)
    }

    pub(super) fn unwritten(&self, status: &Status) -> Trouble {
        Trouble::of_write(status, &self.session.admin, "run the same command again; it calls nobody twice")
    }

    pub(super) async fn get(&mut self, id: &str) -> Result<Job, Trouble> {
        let answer = self.ask(async |jobs| jobs.get_job(GetJobRequest { id: id.into() }).await).await;
        Ok(answer.map_err(|status| self.unread(&status))?.job.unwrap_or_default())
    }

    /// `None` if there is no such job.
    pub(super) async fn find(&mut self, id: &str) -> Result<Option<Job>, Trouble> {
        match self.get(id).await {
            Err(trouble) if trouble.exit == Exit::NotFound => Ok(None),
            job => job.map(Some),
        }
    }

    /// Until the job neither runs nor has a call under way.
    pub(super) async fn wait(&mut self, id: &str) -> Result<Job, Trouble> {
        let mut progress = Progress::begin();
        loop {
            let job = self.get(id).await?;
            if job.state() != JobState::Running && job.under_way == 0 {
                return Ok(job);
            }
            progress.show(&counts(&job));
            tokio::time::sleep(POLL).await;
        }
    }

    /// The key of each grain that a query finds. Their order does not depend on their entries.
    pub(super) async fn found(&self, query: QueryIndexRequest) -> Result<BTreeSet<String>, Trouble> {
        let (mut indexes, mut progress) = (self.session.indexes().await?, Progress::begin());
        let (mut ask, mut keys) = (QueryIndexRequest { limit: PAGE_ENTRIES, ..query }, BTreeSet::new());
        loop {
            let page = patiently(async || indexes.query_index(ask.clone()).await).await;
            let page = page.map_err(|status| about_index(self.unread(&status)))?;
            keys.extend(page.entries.into_iter().map(|entry| entry.grain_key));
            if keys.len() > FOUND_GRAINS {
                let what = format!("the query finds more than {FOUND_GRAINS} grains");
                return Err(Trouble::usage(
                    what,
                    "start several jobs for smaller ranges of keys, or take --all",
                ));
            }
            if page.next_cursor.is_empty() {
                return Ok(keys);
            }
            ask.cursor = page.next_cursor;
            progress.show(&format!("found {} grains", keys.len()));
        }
    }

    /// Shows `see` the key of each stored grain of a type.
    pub(super) async fn stored(&self, ty: &str, see: &mut dyn FnMut(String)) -> Result<(), Trouble> {
        let (mut data, mut token) = (self.session.data().await?, String::new());
        loop {
            let ask = ListStoredRequest { r#type: ty.into(), page: Some(Page { size: u32::MAX, token }) };
            let part = patiently(async || data.list_stored(ask.clone()).await)
                .await
                .map_err(|status| self.unread(&status))?;
            part.grains.into_iter().filter_map(|grain| grain.name).for_each(|name| see(name.key));
            token = part.next_token;
            if token.is_empty() {
                return Ok(());
            }
        }
    }
}

pub(super) fn counts(Job { total, succeeded, under_way, failed, .. }: &Job) -> String {
    format!("{succeeded} of {total} succeeded, {under_way} under way, {failed} failed")
}
