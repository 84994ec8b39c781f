//! `milletctl task`: lists, shows, retries and cancels stored tasks.

use clap::{Args, Subcommand};
use millet_proto::admin::{
    ChangeTaskRequest, GrainName, ListTasksRequest, ListTasksResponse, ShowTaskRequest, StoredStep,
    StoredTask, TaskName,
};

use crate::{
    exit::{Exit, Trouble},
    input::{name, shown},
    listing::{Paging, Scope, type_and_key, with_token},
    output::{Answer, Column, Grid, col, fields, wide},
    session::Session,
    text::{clean, some, time},
    write::{Confirmation, Write},
};

/// A list ends after about so many rows, or after so many pages. A node looks at up to 128 grains for each.
const ROWS: usize = 1_000;
const PAGES: usize = 800;
/// What a table shows of an error, and what `show` does of progress and result.
const ERROR_CHARS: usize = 80;
const VALUE_CHARS: usize = 2_000;

/// Stored tasks.
#[derive(Subcommand)]
pub enum Command {
    /// The tasks of a grain or of a type. No grain is activated.
    List {
        #[command(flatten)]
        scope: Scope,
        /// Only tasks in these states, as in paused,stuck.
        #[arg(long, value_name = "STATE", value_delimiter = ',')]
        state: Vec<String>,
        #[command(flatten)]
        paging: Paging,
    },
    /// A task's steps, attempts, last error, progress and result. Only -o json shows long values whole.
    Show(Which),
    /// Lets a task that is paused, stuck or retrying go on now, with all its tries.
    Retry {
        #[command(flatten)]
        change: Change,
        /// Also if its step may have taken effect a day ago, and could do so again.
        #[arg(long)]
        force: bool,
    },
    /// Cancels a task. Its compensations run.
    Cancel {
        #[command(flatten)]
        change: Change,
        /// Ends it at once, without its compensations; also after a step with no_return.
        #[arg(long)]
        force: bool,
    },
}

/// One task.
#[derive(Args)]
pub struct Which {
    /// Its grain: type and key, as in realm.Player/42.
    #[arg(value_name = "TYPE/KEY", value_parser = name)]
    grain: GrainName,
    /// The newest task with this name.
    #[arg(value_name = "NAME", required_unless_present = "id")]
    name: Option<String>,
    /// One start, by its id in `task list`.
    #[arg(long, value_name = "ID", conflicts_with = "name")]
    id: Option<u64>,
}

/// A write to one task.
#[derive(Args)]
pub struct Change {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. } | Self::Show(_))
    }
}

const TASKS: &[Column<StoredTask>] = &[
    col("GRAIN", |task| shown(task.grain.as_ref())),
    col("NAME", |task| task.name.clone()),
    col("ID", |task| task.id.to_string()),
    wide("FUNCTION", |task| task.function.clone()),
    wide("STARTED", |task| time(task.started_ms)),
    col("STATE", state),
    col("STEP", |task| task.step.clone()),
    col("ATTEMPTS", |task| some(task.attempts.into())),
    col("DUE", |task| time(task.due_ms)),
    col("ERROR", |task| cut(&task.error, ERROR_CHARS)),
];

const STEPS: &[Column<StoredStep>] = &[
    col("STEP", |step| if step.undo { format!("{} (undo)", step.name) } else { step.name.clone() }),
    col("STATE", |step| step.state.clone()),
    col("ATTEMPTS", |step| some(step.attempts.into())),
    col("ERROR", |step| step.error.clone()),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let (change, is_cancel, force) = match command {
        Command::List { scope, state, paging } => {
            return list(session, &scope.of, state, &paging.token).await;
        }
        Command::Show(which) => return show(session, which).await,
        Command::Retry { change, force } => (change, false, *force),
        Command::Cancel { change, force } => (change, true, *force),
    };
    let (Change { which, write, confirmation }, mut tasks) = (change, session.tasks().await?);
    let subject = which.text();
    let question = match (is_cancel, force) {
        (false, false) => None,
        (false, true) => Some(format!("Retry {subject}, although its step may take effect twice")),
        (true, false) => Some(format!("Cancel {subject}")),
        (true, true) => Some(format!("End {subject} without its compensations")),
    };
    question.map_or(Ok(()), |question| confirmation.ask(&write.once, &clean(&question)))?;
    let options = write.options(session, &confirmation.confirm)?;
    let id = options.operation_id.clone();
    let ask = ChangeTaskRequest { task: Some(which.name()), options: Some(options) };
    let sent = async {
        match (is_cancel, force) {
            (false, false) => tasks.retry_task(ask).await,
            (false, true) => tasks.force_retry_task(ask).await,
            (true, false) => tasks.cancel_task(ask).await,
            (true, true) => tasks.force_cancel_task(ask).await,
        }
    };
    let answer = write.send(session, &id, sent).await?;
    Ok(write.answer(&answer, answer.result.as_ref(), &subject))
}

async fn list(session: &Session, of: &str, states: &[String], token: &str) -> Result<Answer, Trouble> {
    let (ty, key) = type_and_key(of);
    let filter = ListTasksRequest { r#type: ty, key, states: states.into(), token: String::new() };
    let (mut tasks, mut all) =
        (session.tasks().await?, ListTasksResponse { next_token: token.into(), ..Default::default() });
    for _ in 0..PAGES {
        let ask = ListTasksRequest { token: all.next_token, ..filter.clone() };
        let page = session.read(tasks.list_tasks(ask)).await?;
        all.tasks.extend(page.tasks);
        all.unreadable.extend(page.unreadable);
        all.next_token = page.next_token;
        if all.next_token.is_empty() || all.tasks.len() + all.unreadable.len() >= ROWS {
            break;
        }
    }
    let mut answer = Answer::list(&all, &all.tasks, TASKS, row_name);
    if let Some(first) = all.unreadable.first() {
        let (count, first) = (all.unreadable.len(), clean(&shown(Some(first))));
        let note =
            format!("grains with tasks that this node's build cannot read: {count}; the first: {first}");
        answer = answer.note(note).exit(Exit::Unknown);
    }
    Ok(with_token(answer, &all.next_token))
}

async fn show(session: &Session, which: &Which) -> Result<Answer, Trouble> {
    let ask = ShowTaskRequest { task: Some(which.name()) };
    let answer = session.read(session.tasks().await?.show_task(ask)).await?;
    let task = answer.task.clone().unwrap_or_default();
    let mut text = fields(&[
        ("Grain", shown(task.grain.as_ref())),
        ("Name", task.name.clone()),
        ("Id", task.id.to_string()),
        ("Function", task.function.clone()),
        ("Started", time(task.started_ms)),
        ("State", state(&task)),
        ("Step", task.step.clone()),
        ("Attempts", some(task.attempts.into())),
        ("Due", time(task.due_ms)),
        ("Error", task.error.clone()),
        ("Progress", cut(&task.progress_json, VALUE_CHARS)),
        ("Result", cut(&task.result_json, VALUE_CHARS)),
    ]);
    if !task.steps.is_empty() {
        text += &format!("\n{}", Grid::of(&task.steps, STEPS).plain());
    }
    Ok(Answer::one(&answer, text, vec![row_name(&task)]))
}

impl Which {
    fn name(&self) -> TaskName {
        TaskName { grain: Some(self.grain.clone()), name: self.name.clone(), id: self.id }
    }

    fn text(&self) -> String {
        let task = self.id.map(|id| id.to_string()).or_else(|| self.name.clone()).unwrap_or_default();
        format!("task {task} of {}", shown(Some(&self.grain)))
    }
}

/// The arguments that name the task in another command.
fn row_name(task: &StoredTask) -> String {
    format!("{} --id {}", shown(task.grain.as_ref()), task.id)
}

fn state(task: &StoredTask) -> String {
    match task.cancelled && task.state != "cancelled" {
        true => format!("{}, cancelled", task.state),
        false => task.state.clone(),
    }
}

fn cut(text: &str, chars: usize) -> String {
    text.char_indices().nth(chars).map_or_else(|| text.into(), |(end, _)| format!("{}…", &text[..end]))
}
