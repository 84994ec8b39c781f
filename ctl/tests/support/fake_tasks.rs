//! The canned answers about stored tasks; see `fake`.

use millet_proto::admin::{task_service_server::TaskService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok, write};

/// Its error tries to clear a terminal.
fn paused() -> StoredTask {
    StoredTask {
        grain: Some(GrainName { r#type: "inn".into(), key: "7".into() }),
        id: 1_700_000_000_000_000,
        name: "stay".into(),
        function: "book".into(),
        state: "paused".into(),
        cancelled: true,
        started_ms: 1_700_000_000_000,
        step: "room".into(),
        attempts: 10,
        error: "its compensation fails: \u{1b}[2Jclosed".into(),
        ..Default::default()
    }
}

fn changed(verb: &str, ask: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
    let ChangeTaskRequest { task, options } = ask.into_inner();
    let TaskName { name, id, .. } = task.unwrap_or_default();
    ok(ChangeTaskResponse { result: write(&format!("{verb} {name:?} {id:?}"), options)? })
}

#[async_trait]
impl TaskService for Fake {
    /// The first page is empty, so that the list has to go on.
    async fn list_tasks(&self, ask: Request<ListTasksRequest>) -> Answer<ListTasksResponse> {
        ok(match ask.into_inner().token.is_empty() {
            true => ListTasksResponse { next_token: "inn/6".into(), ..Default::default() },
            false => ListTasksResponse { tasks: vec![paused()], ..Default::default() },
        })
    }

    async fn show_task(&self, _: Request<ShowTaskRequest>) -> Answer<ShowTaskResponse> {
        let step = |name: &str, undo| StoredStep {
            name: name.into(),
            undo,
            state: "done".into(),
            attempts: 1,
            error: String::new(),
        };
        let steps = vec![step("room", false), step("pay", false), step("pay", true)];
        let progress_json = "{\"note\":\"\u{9b}2J\"}".into();
        ok(ShowTaskResponse { task: Some(StoredTask { steps, progress_json, ..paused() }) })
    }

    async fn retry_task(&self, ask: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        changed("retry", ask)
    }

    async fn cancel_task(&self, ask: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        changed("cancel", ask)
    }

    async fn force_retry_task(&self, ask: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        changed("retry with force", ask)
    }

    async fn force_cancel_task(&self, ask: Request<ChangeTaskRequest>) -> Answer<ChangeTaskResponse> {
        changed("cancel with force", ask)
    }
}
