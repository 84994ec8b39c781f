//! `milletctl inbox`: lists, shows, retries and drops the stored messages of sends.

use clap::{Args, Subcommand};
use millet_proto::admin::{
    DropMessagesRequest, GrainName, InboxMessage, InboxState, ListInboxesRequest, ListInboxesResponse,
    MessageFilter, RetryMessagesRequest, ShowInboxRequest, SkipTopicMessageRequest,
};

use crate::{
    exit::Trouble,
    input::{name, shown},
    listing::{Paging, type_and_key, with_token},
    output::{Answer, Column, col, wide},
    session::Session,
    text::{count, some, span, time},
    write::{Confirmation, Write},
};

/// A list ends after about so many rows.
const ROWS: usize = 1_000;
/// What a table shows of a message's arguments.
const ARGUMENT_CHARS: usize = 80;

/// Inboxes.
#[derive(Subcommand)]
pub enum Command {
    /// The grains that have messages: due, timed or parked. None is activated.
    List {
        /// The full name of a type, or one of its grains.
        #[arg(value_name = "TYPE[/KEY]")]
        of: Option<String>,
        #[command(flatten)]
        part: Part,
    },
    /// A grain's messages with their arguments, and why they are parked. Only -o json shows long arguments whole.
    Show {
        /// The receiver: type and key, as in realm.Player/42.
        #[arg(value_name = "TYPE/KEY", value_parser = name)]
        grain: GrainName,
        #[command(flatten)]
        part: Part,
    },
    /// Has parked messages run again, after those that wait.
    Retry {
        #[command(flatten)]
        which: Which,
        /// After a rollback: lets an older build than their sender's run them. It skips arguments that it lacks.
        #[arg(long)]
        any_version: bool,
        #[command(flatten)]
        write: Write,
    },
    /// Removes parked messages, or any one message by its id. They never take effect.
    Drop {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        write: Write,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Takes one message out of a topic's parked batch, and has the others run.
    Skip {
        /// The subscriber: type and key, as in realm.Player/42.
        #[arg(value_name = "TYPE/KEY")]
        of: String,
        /// The batch, by its id in `inbox show`.
        #[arg(value_name = "ID")]
        id: String,
        /// The message's offset in its partition.
        #[arg(long, value_name = "NUMBER")]
        offset: u64,
        #[command(flatten)]
        write: Write,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

/// A part of a list.
#[derive(Args)]
pub struct Part {
    /// Only what is parked.
    #[arg(long)]
    parked: bool,
    #[command(flatten)]
    paging: Paging,
}

/// The messages of a write.
#[derive(Args)]
pub struct Which {
    /// The receiver, or a type for all of its grains.
    #[arg(value_name = "TYPE[/KEY]")]
    of: String,
    /// One message, by its id in `inbox show`.
    #[arg(value_name = "ID", required_unless_present = "parked")]
    id: Option<String>,
    /// All parked messages.
    #[arg(long, conflicts_with = "id")]
    parked: bool,
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List { .. } | Self::Show { .. })
    }
}

const INBOXES: &[Column<InboxState>] = &[
    col("GRAIN", |inbox| shown(inbox.name.as_ref())),
    col("DUE", |inbox| some(inbox.due)),
    col("LATE", |inbox| if inbox.due > 0 { span(inbox.late_ms) } else { String::new() }),
    col("TIMED", |inbox| some(inbox.timed)),
    col("PARKED", |inbox| some(inbox.parked)),
];

const MESSAGES: &[Column<InboxMessage>] = &[
    col("ID", |message| message.id.clone()),
    col("STATE", |message| message.state.clone()),
    col("FROM", |message| shown(message.sender.as_ref())),
    wide("SENT", |message| time(message.sent_ms)),
    wide("DUE", |message| time(message.due_ms)),
    wide("PARKED", |message| time(message.parked_ms)),
    col("METHOD", |message| message.method.clone()),
    col("ARGUMENTS", arguments),
    col("REASON", |message| message.reason.clone()),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let mut inboxes = session.inboxes().await?;
    match command {
        Command::List { of, part } => list(session, of.as_deref().unwrap_or_default(), part).await,
        Command::Show { grain, part } => {
            let ask = ShowInboxRequest {
                name: Some(grain.clone()),
                parked: part.parked,
                token: part.paging.token.clone(),
            };
            let page = session.read(inboxes.show_inbox(ask)).await?;
            Ok(with_token(
                Answer::list(&page, &page.messages, MESSAGES, |message| message.id.clone()),
                &page.next_token,
            ))
        }
        Command::Retry { which, any_version, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = RetryMessagesRequest {
                filter: Some(which.filter()),
                options: Some(options),
                any_version: *any_version,
            };
            let answer = write.send(session, &id, inboxes.retry_messages(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), &which.of))
        }
        Command::Skip { of, id, offset, write, confirmation } => {
            confirmation.ask(&write.once, &format!("Skip the message with offset {offset} for {of:?}"))?;
            let options = write.options(session, &confirmation.confirm)?;
            let filter = Some(Which { of: of.clone(), id: Some(id.clone()), parked: false }.filter());
            let id = options.operation_id.clone();
            let ask = SkipTopicMessageRequest { filter, options: Some(options), offset: *offset };
            let answer = write.send(session, &id, inboxes.skip_topic_message(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), of))
        }
        Command::Drop { which, write, confirmation } => {
            let what =
                which.id.as_ref().map_or("all parked messages".into(), |id| format!("the message {id:?}"));
            confirmation.ask(&write.once, &format!("Drop {what} of {:?} for good", which.of))?;
            let options = write.options(session, &confirmation.confirm)?;
            let id = options.operation_id.clone();
            let ask = DropMessagesRequest { filter: Some(which.filter()), options: Some(options) };
            let answer = write.send(session, &id, inboxes.drop_messages(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), &which.of))
        }
    }
}

async fn list(session: &Session, of: &str, part: &Part) -> Result<Answer, Trouble> {
    let mut inboxes = session.inboxes().await?;
    let mut all = ListInboxesResponse { inboxes: Vec::new(), next_token: part.paging.token.clone() };
    loop {
        let ask = ListInboxesRequest { parked: part.parked, token: all.next_token, ..list_request(of) };
        let page = session.read(inboxes.list_inboxes(ask)).await?;
        all.inboxes.extend(page.inboxes);
        all.next_token = page.next_token;
        if all.next_token.is_empty() || all.inboxes.len() >= ROWS {
            break;
        }
    }
    all.inboxes.sort_by_cached_key(|inbox| shown(inbox.name.as_ref()));
    Ok(with_token(
        Answer::list(&all, &all.inboxes, INBOXES, |inbox| shown(inbox.name.as_ref())),
        &all.next_token,
    ))
}

impl Which {
    fn filter(&self) -> MessageFilter {
        let ListInboxesRequest { r#type, key, .. } = list_request(&self.of);
        MessageFilter { r#type, key, id: self.id.clone() }
    }
}

fn list_request(of: &str) -> ListInboxesRequest {
    let (ty, key) = type_and_key(of);
    ListInboxesRequest { r#type: ty, key, ..Default::default() }
}

fn arguments(InboxMessage { arguments_json: json, arguments, .. }: &InboxMessage) -> String {
    match json.char_indices().nth(ARGUMENT_CHARS) {
        Some((end, _)) => format!("{}…", &json[..end]),
        None if json.is_empty() => format!("({})", count(arguments.len() as u64, "byte")),
        None => json.clone(),
    }
}
