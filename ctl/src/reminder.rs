//! `milletctl reminder`: lists, retries and cancels stored calls.

use clap::Subcommand;
use millet_proto::admin::{
    CancelRemindersRequest, ListRemindersRequest, ListRemindersResponse, ReminderFilter, ReminderState,
    RetryRemindersRequest,
};

use crate::{
    exit::Trouble,
    listing::{Paging, Scope, type_and_key, with_token},
    output::{Answer, Column, col, wide},
    session::Session,
    text::{some, span},
    write::{Confirmation, Write},
};

/// A list ends after about so many rows.
const ROWS: usize = 1_000;

/// Reminders.
#[derive(Subcommand)]
pub enum Command {
    /// The reminders of a grain, of a type, or all. Their grains are not activated.
    List {
        /// The full name of a type, or one of its grains.
        #[arg(value_name = "TYPE[/KEY]")]
        of: Option<String>,
        /// Only reminders of this name.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        paging: Paging,
    },
    /// Has the parked and the failing reminders of a grain or of a type called again.
    Retry {
        #[command(flatten)]
        scope: Scope,
        /// Only reminders of this name.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        /// After a rollback: lets an older build run them, also those not due yet. It skips arguments that it lacks.
        #[arg(long)]
        any_version: bool,
        #[command(flatten)]
        write: Write,
    },
    /// Removes the reminders of a grain or of a type, also if it is not hosted any more.
    Cancel {
        #[command(flatten)]
        scope: Scope,
        /// Only reminders of this name.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        write: Write,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. })
    }
}

const COLUMNS: &[Column<ReminderState>] = &[
    col("GRAIN", grain),
    col("NAME", |r| r.name.clone()),
    col("METHOD", |r| r.method.clone()),
    col("DUE", |r| match span(r.due_in_ms.unsigned_abs()) {
        time if r.due_in_ms < 0 => format!("{time} ago"),
        time => format!("in {time}"),
    }),
    col("SCHEDULE", |r| r.schedule.clone()),
    col("FAILURES", |r| if r.parked { "parked".into() } else { some(r.failures.into()) }),
    wide("VERSION", |r| some(r.version.into())),
];

fn grain(reminder: &ReminderState) -> String {
    format!("{}/{}", reminder.r#type, reminder.key)
}

fn filter(of: &str, name: Option<&String>) -> Option<ReminderFilter> {
    let (ty, key) = type_and_key(of);
    Some(ReminderFilter { r#type: ty, key, name: name.cloned() })
}

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let mut reminders = session.reminders().await?;
    match command {
        Command::List { of, name, paging } => {
            let filter = filter(of.as_deref().unwrap_or_default(), name.as_ref());
            let mut all = ListRemindersResponse { reminders: Vec::new(), next_token: paging.token.clone() };
            loop {
                let ask = ListRemindersRequest { filter: filter.clone(), token: all.next_token };
                let part = session.read(reminders.list_reminders(ask)).await?;
                all.reminders.extend(part.reminders);
                all.next_token = part.next_token;
                if all.next_token.is_empty() || all.reminders.len() >= ROWS {
                    break;
                }
            }
            all.reminders.sort_by_cached_key(|r| (grain(r), r.name.clone()));
            let answer = Answer::list(&all, &all.reminders, COLUMNS, grain);
            Ok(with_token(answer, &all.next_token))
        }
        Command::Retry { scope: Scope { of }, name, any_version, write } => {
            let options = write.options(session, "")?;
            let (id, filter) = (options.operation_id.clone(), filter(of, name.as_ref()));
            let ask = RetryRemindersRequest { filter, options: Some(options), any_version: *any_version };
            let answer = write.send(session, &id, reminders.retry_reminders(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), of))
        }
        Command::Cancel { scope: Scope { of }, name, write, confirmation } => {
            let which =
                name.as_ref().map_or("all reminders".into(), |name| format!("the reminders {name:?}"));
            confirmation.ask(&write.once, &format!("Cancel {which} of {of:?}"))?;
            let options = write.options(session, &confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = CancelRemindersRequest { filter: filter(of, name.as_ref()), options: Some(options) };
            let answer = write.send(session, &id, reminders.cancel_reminders(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), of))
        }
    }
}
