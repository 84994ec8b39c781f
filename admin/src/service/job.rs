//! `JobService`: checks and encodes what operators ask for, and hands it to the job's grain in `system-grains/src/jobs`.

use std::{collections::BTreeSet, mem::take, sync::Arc};

use bytes::Bytes;
use millet_core::{CallError, GrainId, Key, PlatformError, Service as _, offer::Spread};
use millet_ports::api::JsonMethod;
use millet_proto::{
    admin::{self, GrainName, JobChange, JobState, StartJobRequest, job_service_server::JobService},
    wire::InspectStartJobRequest,
};
use millet_system_grains::jobs::{BATCH, Call, Change, JobRef, ListPart, MAX_RATE, Pace, Progress, State};
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    ask_members::type_of,
    data::{at, is_hosted, named, other_host, require_host, status},
    write::WriteRequest,
};

/// Of the encoded arguments for one grain.
const ARGUMENT_BYTES: usize = 16 * 1024;
const ID_BYTES: usize = 64;

/// Serves `JobService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl JobService for Service {
    async fn start_job(&self, request: Request<StartJobRequest>) -> Answer<admin::StartJobResponse> {
        let data = |r: &mut StartJobRequest| (take(&mut r.arguments_json), take(&mut r.targets));
        let (request, (arguments_json, targets), asking) =
            WriteRequest::private("StartJob", request, |r| named(&mut r.operation_id), data);
        let (admin, dry_run) = (&self.0, request.dry_run);
        let request = StartJobRequest { arguments_json, targets, ..request };
        let act = Box::pin(async {
            let Some(host) = other_host(admin, &request.r#type)? else { return start(admin, request).await };
            let ask = InspectStartJobRequest { cluster: admin.cluster()?.into(), request: Some(request) };
            admin.data_of(&host).start_job(ask).await.map_err(|status| at(&host, &status))
        });
        if dry_run { act.await } else { admin.step(asking, act).await }
    }

    async fn get_job(&self, request: Request<admin::GetJobRequest>) -> Answer<admin::GetJobResponse> {
        Ok(Response::new(admin::GetJobResponse { job: Some(read(&self.0, &request.get_ref().id).await?) }))
    }

    async fn change_job(
        &self,
        request: Request<admin::ChangeJobRequest>,
    ) -> Answer<admin::ChangeJobResponse> {
        let (request, asking) = WriteRequest::new("ChangeJob", request, |_| None);
        let change = match request.change() {
            JobChange::Unspecified => return Err(Status::invalid_argument("name the change")),
            JobChange::Pause => Change::Pause,
            JobChange::Resume => Change::Resume,
            JobChange::Cancel => Change::Cancel,
            JobChange::Retry => Change::Retry,
        };
        let (job, rate) = (grain(&self.0, &request.id)?, request.rate.map(checked_rate).transpose()?);
        self.0.step(asking, Box::pin(async { job.change(change, rate).await.map_err(refusal) })).await?;
        Ok(Response::new(admin::ChangeJobResponse { job: Some(read(&self.0, &request.id).await?) }))
    }

    async fn list_job_failures(
        &self,
        request: Request<admin::ListJobFailuresRequest>,
    ) -> Answer<admin::ListJobFailuresResponse> {
        let admin::ListJobFailuresRequest { id, after } = request.into_inner();
        let ty = read(&self.0, &id).await?.r#type;
        let found =
            grain(&self.0, &id)?.failures(after).await.map_err(PlatformError::from).map_err(status)?;
        let failure =
            |(key, error)| admin::JobFailure { name: Some(GrainName { r#type: ty.clone(), key }), error };
        Ok(Response::new(admin::ListJobFailuresResponse {
            failures: found.into_iter().map(failure).collect(),
        }))
    }
}

/// Runs on a node that hosts the type, if there is one: only that can check the arguments.
pub(super) async fn start(admin: &Admin, request: StartJobRequest) -> Answer<admin::StartJobResponse> {
    let (call, part) = encode(admin, &request)?;
    let pace = Pace { rate: checked_rate(request.rate)?, max_failures: request.max_failures };
    let job = grain(admin, &request.id)?;
    if request.dry_run {
        return Ok(Response::new(admin::StartJobResponse { job: None }));
    }
    let progress = job.start(call.clone(), pace, request.total, part).await.map_err(refusal)?;
    Ok(Response::new(admin::StartJobResponse { job: Some(shown(&request.id, call, progress)) }))
}

fn encode(admin: &Admin, request: &StartJobRequest) -> Result<(Call, ListPart), Status> {
    let StartJobRequest { arguments_json, targets, offset, total, all, .. } = request;
    let ((mut call, method), runtime) = (method(admin, request)?, admin.runtime()?);
    let arguments = |json: &str| -> Result<Bytes, String> {
        let args = method.arguments(json).map_err(|why| why.to_string())?;
        if args.len() > ARGUMENT_BYTES {
            return Err(format!("the arguments have {} bytes, and may have {ARGUMENT_BYTES}", args.len()));
        }
        runtime.check_arguments(&GrainId::new(call.ty.clone(), 0), method.info().id, args.clone())?;
        Ok(args)
    };
    if targets.is_empty() != *all
        || targets.len() > BATCH
        || offset.saturating_add(targets.len() as u64) > *total
    {
        return Err(Status::invalid_argument(format!(
            "give either `all`, or 1 to {BATCH} targets within `total`"
        )));
    }
    // A list whose grains all have their own arguments needs none of the job.
    let common = arguments(arguments_json);
    let are_needed =
        *all || !arguments_json.is_empty() || targets.iter().any(|it| it.arguments_json.is_empty());
    let common =
        if are_needed { common.map_err(Status::invalid_argument)? } else { common.unwrap_or_default() };
    let (mut part, mut keys) = (ListPart { offset: *offset, targets: Vec::new() }, BTreeSet::new());
    for admin::JobTarget { key, arguments_json } in targets {
        let bad = |why: String| Status::invalid_argument(format!("{}/{key:.64}: {why}", call.ty));
        if !keys.insert(Key::parse(call.keys, key).map_err(|why| bad(why.to_string()))?) {
            return Err(bad("it is in the list twice".into()));
        }
        let own = (!arguments_json.is_empty()).then(|| arguments(arguments_json));
        part.targets.push((key.clone(), own.transpose().map_err(bad)?));
    }
    call.args = common;
    Ok((call, part))
}

/// The call without its arguments, if its method can receive a send.
fn method(admin: &Admin, request: &StartJobRequest) -> Result<(Call, JsonMethod), Status> {
    let view = admin.directory()?.view();
    let ty = type_of(&view, &request.r#type)?;
    require_host(admin, &ty)?;
    let (Some(own), Some(row)) = (view.session_of(admin.node), view.type_row(&ty)) else {
        return Err(Status::unavailable("this node has no session; ask again"));
    };
    let offer = view.offer(own.id, &ty);
    if ty.as_str().starts_with("millet.") || offer.spread == Spread::Pool {
        return Err(Status::invalid_argument(format!(
            "{ty} is a pool, or Millet's own; a job cannot call it"
        )));
    }
    let form = JsonMethod::new(&admin.calls()?.interfaces, ty.as_str(), &request.method);
    let form = form.map_err(|why| Status::not_found(why.to_string()))?;
    if form.info().shared {
        return Err(Status::invalid_argument(
            "this method takes `&self`; a job calls methods that take `&mut self`",
        ));
    }
    let (method, listed) = (form.info().name.into(), (!request.all).then_some(request.total));
    Ok((Call { ty, keys: row.keys, method, args: Bytes::new(), version: offer.versions.1, listed }, form))
}

fn grain(admin: &Admin, id: &str) -> Result<JobRef, Status> {
    let is_plain = (1..=ID_BYTES).contains(&id.len())
        && id.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_".contains(&b));
    let key = Key::text(id).ok().filter(|_| is_plain).ok_or_else(|| {
        Status::invalid_argument(format!(
            "a job's id has 1 to {ID_BYTES} letters, digits, dots, dashes and underscores"
        ))
    })?;
    match is_hosted(admin, millet_system_grains::jobs::JobService::NAME)? {
        true => Ok(admin.runtime()?.get::<millet_system_grains::jobs::JobService>(key)),
        false => {
            Err(Status::unavailable("no node hosts jobs; start a node of this version that hosts grains"))
        }
    }
}

async fn read(admin: &Admin, id: &str) -> Result<admin::Job, Status> {
    let found = grain(admin, id)?.status().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let (call, progress) = found.ok_or_else(|| Status::not_found(format!("there is no job {id:?}")))?;
    Ok(shown(id, call, progress))
}

fn checked_rate(rate: u32) -> Result<u32, Status> {
    let refusal = || Status::invalid_argument(format!("the rate is 1 to {MAX_RATE} calls a second"));
    (1..=MAX_RATE).contains(&rate).then_some(rate).ok_or_else(refusal)
}

fn refusal(error: CallError<String>) -> Status {
    match error {
        CallError::App(why) => Status::aborted(why),
        CallError::Platform(error) => status(error),
    }
}

fn shown(id: &str, call: Call, progress: Progress) -> admin::Job {
    let Progress { state, total, succeeded, failed, under_way, pace, started_ms, problem } = progress;
    let state = match state {
        State::Loading => JobState::Loading,
        State::Running => JobState::Running,
        State::Paused => JobState::Paused,
        State::Cancelled => JobState::Cancelled,
        State::Done => JobState::Done,
    };
    admin::Job {
        id: id.into(),
        r#type: call.ty.to_string(),
        method: call.method,
        state: state.into(),
        total,
        succeeded,
        under_way: under_way.len() as u64,
        failed,
        rate: pace.rate,
        started_ms,
        problem: problem.unwrap_or_default(),
    }
}
