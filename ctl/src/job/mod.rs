//! `milletctl job`: calls one method on many grains, once each. `start` reads and stores a job, and `link` asks nodes.

mod link;
mod start;

use clap::Subcommand;
use millet_proto::admin::{
    ChangeJobRequest, GetJobResponse, Job, JobChange, JobFailure, JobState, ListJobFailuresRequest,
    ListJobFailuresResponse,
};
use serde_json::json;

use crate::{
    exit::{Exit, Trouble},
    input::shown,
    json,
    output::{Answer, Column, Grid, col, fields, wide},
    session::Session,
    text::time,
    write::{Confirmation, Once},
};
use link::{Jobs, counts};

/// Jobs.
#[derive(Subcommand)]
pub enum Command {
    /// Starts a job. It goes on by itself, also after crashes. The same command again changes nothing.
    Start(Box<start::Start>),
    /// All jobs.
    List,
    /// How far a job is.
    Status { id: String },
    /// Waits until a job stands still. The exit code is 0 only if all its calls have succeeded.
    Wait { id: String },
    /// The grains whose call has failed, with the errors.
    Failures { id: String },
    /// Sends no further call for now. Those under way still run.
    Pause { id: String },
    /// Lets a job go on, or changes its rate.
    Resume {
        id: String,
        /// At most so many calls a second from now on.
        #[arg(long, value_name = "N")]
        rate: Option<u32>,
    },
    /// Runs the failed calls again, and lets the job go on.
    Retry { id: String },
    /// Sends no further call, for good. Those under way still run.
    Cancel {
        id: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List | Self::Status { .. } | Self::Wait { .. } | Self::Failures { .. })
    }
}

const JOBS: &[Column<Job>] = &[
    col("ID", |job| job.id.clone()),
    col("TYPE", |job| job.r#type.clone()),
    col("METHOD", |job| job.method.clone()),
    col("STATE", state),
    col("TOTAL", |job| job.total.to_string()),
    col("SUCCEEDED", |job| job.succeeded.to_string()),
    col("FAILED", |job| job.failed.to_string()),
    wide("STARTED", |job| time(job.started_ms)),
];
const FAILURES: &[Column<JobFailure>] =
    &[col("GRAIN", |failure| shown(failure.name.as_ref())), col("ERROR", |failure| failure.error.clone())];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let jobs = &mut Jobs::connect(session).await?;
    let (id, change, rate) = match command {
        Command::Start(command) => return start(jobs, command).await,
        Command::List => return list(jobs).await,
        Command::Status { id } => return jobs.get(id).await.map(status),
        Command::Wait { id } => return jobs.wait(id).await.map(outcome),
        Command::Failures { id } => return failures(jobs, id).await,
        Command::Pause { id } => (id, JobChange::Pause, None),
        Command::Resume { id, rate } => (id, JobChange::Resume, *rate),
        Command::Retry { id } => (id, JobChange::Retry, None),
        Command::Cancel { id, confirmation } => {
            confirmation.ask(&Once::default(), &format!("Cancel the job {id:?} for good"))?;
            (id, JobChange::Cancel, None)
        }
    };
    let ask = ChangeJobRequest { id: id.clone(), change: change.into(), rate };
    let answer = jobs.ask(async |jobs| jobs.change_job(ask.clone()).await).await;
    Ok(status(answer.map_err(|status| jobs.unwritten(&status))?.job.unwrap_or_default()))
}

async fn start(jobs: &mut Jobs<'_>, command: &start::Start) -> Result<Answer, Trouble> {
    let parts = command.check(jobs).await?;
    if command.dry_run {
        let total = parts[0].total;
        let text = format!("would: call {}\nnothing was done (dry run)\n", command.plan(total));
        return Ok(Answer::value(json!({ "dryRun": true, "total": total }), text, vec![command.id.clone()]));
    }
    let job = command.store(jobs, &parts).await?;
    if command.wait { jobs.wait(&job.id).await.map(outcome) } else { Ok(status(job)) }
}

async fn list(jobs: &mut Jobs<'_>) -> Result<Answer, Trouble> {
    let (mut ids, mut all) = (Vec::new(), Vec::new());
    jobs.stored("millet.Job", &mut |id| ids.push(id)).await?;
    for id in &ids {
        all.push(jobs.get(id).await?);
    }
    let answer = Answer::local(all.iter().map(json::of).collect(), Grid::of(&all, JOBS), ids);
    Ok(if all.is_empty() { answer.note("nothing found") } else { answer })
}

async fn failures(jobs: &mut Jobs<'_>, id: &str) -> Result<Answer, Trouble> {
    let mut all = ListJobFailuresResponse::default();
    loop {
        let after = all.failures.last().map(|last| last.name.clone().unwrap_or_default().key);
        let ask = ListJobFailuresRequest { id: id.into(), after };
        let part = jobs.ask(async |jobs| jobs.list_job_failures(ask.clone()).await).await;
        let part = part.map_err(|status| jobs.unread(&status))?;
        if part.failures.is_empty() {
            return Ok(Answer::list(&all, &all.failures, FAILURES, |failure| shown(failure.name.as_ref())));
        }
        all.failures.extend(part.failures);
    }
}

fn state(job: &Job) -> String {
    job.state().as_str_name().trim_start_matches("JOB_STATE_").to_lowercase()
}

fn status(job: Job) -> Answer {
    let text = fields(&[
        ("job", job.id.clone()),
        ("calls", format!("{} of {}, {} a second at most", job.method, job.r#type, job.rate)),
        ("started", time(job.started_ms)),
        ("state", state(&job)),
        ("progress", counts(&job)),
        ("problem", job.problem.clone()),
    ]);
    let (id, has_failures, is_loading) = (job.id.clone(), job.failed > 0, job.state() == JobState::Loading);
    let mut answer = Answer::one(&GetJobResponse { job: Some(job) }, text, vec![id.clone()]);
    answer
        .notes
        .extend(is_loading.then(|| "a part of its list is missing: run its `job start` again".into()));
    answer.notes.extend(
        has_failures.then(|| format!("see `milletctl job failures {id}`; `job retry` runs them again")),
    );
    answer
}

fn outcome(job: Job) -> Answer {
    let is_success = job.state() == JobState::Done && job.failed == 0;
    status(job).exit(if is_success { Exit::Done } else { Exit::Unknown })
}
