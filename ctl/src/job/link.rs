//! The requests of `milletctl job`. Each may be retried, also at another node.

use millet_proto::admin::{
    GetJobRequest, Job, JobState, ListStoredRequest, Page, job_service_client::JobServiceClient,
};
use tonic::{Response, Status};

use crate::{
    exit::Trouble,
    progress::{Progress, patiently},
    session::{Link, Session},
};

/// Between two looks at a job that runs.
const POLL: std::time::Duration = std::time::Duration::from_millis(250);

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
