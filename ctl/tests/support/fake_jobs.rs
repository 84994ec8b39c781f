//! The canned answers about jobs; see `fake`.

use millet_proto::admin::{job_service_server::JobService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok};

fn job(id: &str, state: JobState) -> Option<Job> {
    let (id, r#type, method, started_ms) = (id.into(), "inn".into(), "refund".into(), 1_700_000_000_000);
    let job =
        Job { id, r#type, method, state: state.into(), started_ms, rate: 100, total: 2, ..Job::default() };
    Some(if state == JobState::Done { Job { succeeded: 1, failed: 1, ..job } } else { job })
}

#[async_trait]
impl JobService for Fake {
    async fn start_job(&self, ask: Request<StartJobRequest>) -> Answer<StartJobResponse> {
        ok(StartJobResponse { job: job(&ask.get_ref().id, JobState::Running) })
    }

    async fn get_job(&self, ask: Request<GetJobRequest>) -> Answer<GetJobResponse> {
        ok(GetJobResponse { job: job(&ask.get_ref().id, JobState::Done) })
    }

    async fn change_job(&self, ask: Request<ChangeJobRequest>) -> Answer<ChangeJobResponse> {
        let state = match ask.get_ref().change() {
            JobChange::Pause => JobState::Paused,
            JobChange::Cancel => JobState::Cancelled,
            _ => JobState::Running,
        };
        ok(ChangeJobResponse { job: job(&ask.get_ref().id, state) })
    }

    async fn list_job_failures(
        &self,
        ask: Request<ListJobFailuresRequest>,
    ) -> Answer<ListJobFailuresResponse> {
        let name = Some(GrainName { r#type: "inn".into(), key: "7".into() });
        let failure =
            ask.get_ref().after.is_none().then(|| JobFailure { name, error: "closed\x1b[2J".into() });
        ok(ListJobFailuresResponse { failures: Vec::from_iter(failure) })
    }
}
