//! `TaskService`: lists and shows stored tasks from this node's store, and brings operators' orders to their grains.

use std::sync::Arc;

use millet_core::{AppError, CallError, ErrorKind, GrainId, MethodId, Ran, limits, store::StateStore};
use millet_proto::admin::{
    self, ChangeTaskRequest, ChangeTaskResponse, StoredStep, StoredTask, TaskName,
    task_service_server::TaskService,
};
use millet_system_grains::tasks::{
    StepStatus, TaskId, TaskState, TaskStatus, WhichTask,
    operate::{FoundTask, Listed, METHOD, Order, Position, ReadError, list},
};
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    data::{refuse_revision, require_host, status},
    inbox::{ids, store},
    inspect::name_of,
    write::WriteRequest,
};

/// The names of the states, in requests and answers.
const STATES: [(TaskState, &str); 11] = [
    (TaskState::Scheduled, "scheduled"),
    (TaskState::Running, "running"),
    (TaskState::Sleeping, "sleeping"),
    (TaskState::Waiting, "waiting"),
    (TaskState::Retrying, "retrying"),
    (TaskState::Stuck, "stuck"),
    (TaskState::Paused, "paused"),
    (TaskState::Ending, "ending"),
    (TaskState::Done, "done"),
    (TaskState::Failed, "failed"),
    (TaskState::Cancelled, "cancelled"),
];

/// Serves `TaskService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl TaskService for Service {
    async fn list_tasks(
        &self,
        request: Request<admin::ListTasksRequest>,
    ) -> Answer<admin::ListTasksResponse> {
        let admin::ListTasksRequest { r#type, key, states, token } = request.into_inner();
        let (states, from) = (states_named(&states)?, parse_token(&r#type, &token)?);
        let (ty, key) = self.0.stored_subject(r#type, key, &token).await?;
        let Listed { tasks, unreadable, next } =
            list(&*store(&self.0)?, (&ty, key), &states, from).await.map_err(status)?;
        let next_token = next.map(|(key, id)| {
            let grain = ids::token(&GrainId::new(ty, key));
            id.map_or_else(|| grain.clone(), |id| format!("{grain}@{id}"))
        });
        Ok(Response::new(admin::ListTasksResponse {
            tasks: tasks.into_iter().map(|(grain, task)| shown(&grain, task)).collect(),
            next_token: next_token.unwrap_or_default(),
            unreadable: unreadable.iter().map(name_of).collect(),
        }))
    }

    async fn show_task(&self, request: Request<admin::ShowTaskRequest>) -> Answer<admin::ShowTaskResponse> {
        let (store, name) = (store(&self.0)?, request.into_inner().task.unwrap_or_default());
        let grain = self.0.stored_grain(name.grain.clone()).await?;
        let task = find(&*store, &grain, &name).await?.status(&*store).await.map_err(unread)?;
        Ok(Response::new(admin::ShowTaskResponse { task: Some(shown(&grain, task)) }))
    }

    async fn retry_task(&self, request: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        self.change("RetryTask", request, |id| Order::Retry { id, force: false }).await
    }

    async fn cancel_task(&self, request: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        self.change("CancelTask", request, |id| Order::Cancel { id, force: false }).await
    }

    async fn force_retry_task(&self, request: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        self.change("ForceRetryTask", request, |id| Order::Retry { id, force: true }).await
    }

    async fn force_cancel_task(&self, request: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        self.change("ForceCancelTask", request, |id| Order::Cancel { id, force: true }).await
    }
}

impl Service {
    /// It looks first, so that a dry run or a refusal activates no grain. The grain checks the order again.
    async fn change(
        &self,
        method: &'static str,
        request: Request<ChangeTaskRequest>,
        order: fn(TaskId) -> Order,
    ) -> Answer<ChangeTaskResponse> {
        let (message, asking) = WriteRequest::new(method, request, |r| r.options.take());
        refuse_revision(&asking)?;
        let (name, is_dry_run) = (message.task.unwrap_or_default(), asking.options.dry_run);
        let grain = self.0.stored_grain(name.grain.clone()).await?;
        require_host(&self.0, &grain.ty)?;
        let (store, node) = (store(&self.0)?, self.0.runtime()?.detached());
        let act = async move {
            let task = find(&*store, &grain, &name).await?;
            let order = order(task.id);
            task.check(&order, node.clock().wall_ms()).map_err(Status::failed_precondition)?;
            if !is_dry_run {
                let to = (grain.clone(), MethodId::of(METHOD));
                let called = node.call(to, order.arguments(), Arc::default(), limits::DEFAULT_DEADLINE);
                called.await.map_err(|error| not_obeyed(&grain, error))?;
            }
            Ok(vec![effect(&order, &task.summary())])
        };
        Ok(Response::new(ChangeTaskResponse { result: Some(self.0.write_or_plan(asking, act).await?) }))
    }
}

async fn find(store: &dyn StateStore, grain: &GrainId, task: &TaskName) -> Result<FoundTask, Status> {
    let which = match (&task.name, task.id) {
        (Some(name), None) => WhichTask::from(name),
        (None, Some(id)) => TaskId(id).into(),
        (Some(_), Some(_)) | (None, None) => {
            return Err(Status::invalid_argument("give either the name or the id of the task"));
        }
    };
    FoundTask::find(store, grain, which).await.map_err(unread)?.ok_or_else(|| {
        Status::not_found(format!(
            "{grain} has no task {:.300}; see `milletctl task list`",
            which.to_string()
        ))
    })
}

fn effect(order: &Order, TaskStatus { id, state, .. }: &TaskStatus) -> String {
    let effect = match (order, state) {
        (Order::Cancel { force: true, .. }, _) => "ends as cancelled, without its compensations",
        (Order::Cancel { force: false, .. }, _) => "is cancelled, and its compensations run",
        (_, TaskState::Paused | TaskState::Stuck | TaskState::Retrying) => "goes on now, with all its tries",
        (_, TaskState::Ending) => "sends its outcome again",
        _ => "gets its alarm again, and goes on at its time",
    };
    format!("the {} task {id} {effect}", state_name(*state))
}

fn not_obeyed(grain: &GrainId, error: CallError<AppError>) -> Status {
    match error {
        CallError::App(AppError::Encoded(why)) => Status::failed_precondition(Order::refusal(&why)),
        CallError::Platform(error) if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) => {
            Status::failed_precondition(format!(
                "the build that hosts {grain} has no tasks; deploy one that has"
            ))
        }
        error if error.ran() == Ran::No => Status::failed_precondition(error.to_string()),
        error => Status::unavailable(error.to_string()),
    }
}

fn unread(error: ReadError) -> Status {
    match error {
        ReadError::Store(error) => status(error),
        ReadError::Unreadable(_) => Status::failed_precondition(error.to_string()),
    }
}

/// All states if there is no name.
fn states_named(names: &[String]) -> Result<Vec<TaskState>, Status> {
    if let Some(name) = names.iter().find(|name| STATES.iter().all(|(_, known)| known != name)) {
        let known = STATES.map(|(_, name)| name).join(", ");
        return Err(Status::invalid_argument(format!(
            "a task has no state \"{name:.64}\"; take from {known}"
        )));
    }
    let wanted =
        STATES.iter().filter(|(_, known)| names.is_empty() || names.iter().any(|name| name == known));
    Ok(wanted.map(|(state, _)| *state).collect())
}

fn state_name(state: TaskState) -> &'static str {
    STATES.iter().find(|(known, _)| *known == state).map_or("unknown", |(_, name)| name)
}

/// A token names a grain as that of a list of inboxes does. Within a grain, `@` and an id follow.
fn parse_token(ty: &str, token: &str) -> Result<Option<Position>, Status> {
    let (grain, id) = token.split_once('@').map_or((token, None), |(grain, id)| (grain, Some(id)));
    match (ids::parse_token(grain), id.map(str::parse).transpose()) {
        (Ok(Some(grain)), Ok(id)) if grain.ty.as_str() == ty => Ok(Some((grain.key, id.map(TaskId)))),
        _ if token.is_empty() => Ok(None),
        _ => Err(Status::invalid_argument("this token is not from a list of these tasks; begin without one")),
    }
}

fn shown(grain: &GrainId, task: TaskStatus) -> StoredTask {
    StoredTask {
        grain: Some(name_of(grain)),
        id: task.id.0,
        name: task.name,
        function: task.kind,
        state: state_name(task.state).into(),
        cancelled: task.is_cancelled,
        started_ms: task.started_ms,
        due_ms: task.due_ms.filter(|due_ms| *due_ms != u64::MAX).unwrap_or_default(),
        step: task.step.unwrap_or_default(),
        attempts: task.attempts,
        error: task.error.unwrap_or_default(),
        progress_json: task.progress_json.unwrap_or_default(),
        result_json: task.result_json.unwrap_or_default(),
        steps: task.steps.into_iter().map(step).collect(),
    }
}

fn step(StepStatus { name, is_undo, has_ended, attempts, error, .. }: StepStatus) -> StoredStep {
    let state = match (has_ended, &error) {
        (false, _) => "waiting",
        (true, None) => "done",
        (true, Some(_)) => "failed",
    };
    StoredStep { name, undo: is_undo, state: state.into(), attempts, error: error.unwrap_or_default() }
}
