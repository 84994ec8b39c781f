//! `milletctl client`: who is logged in at the gateways; kicking a user, and sending an event.

use clap::{Args, Subcommand};
use millet_proto::admin::{
    ClientState, GetClientRequest, KickClientRequest, ListClientsRequest, PushEventRequest,
};

use crate::{
    exit::{Exit, Trouble},
    input,
    output::{Answer, Column, col, fields},
    session::Session,
    text::{some, span},
    write::Write,
};

/// The most that is read of an event's body: one packet. The node knows the exact limit.
const BODY_BYTES: usize = 64 * 1024;

/// Users of the client edge.
#[derive(Subcommand)]
pub enum Command {
    /// Who is connected and logged in, by user.
    List(Page),
    /// One user: session, gateway, rooms, and the last kick.
    Show {
        #[arg(value_name = "USER")]
        user: String,
    },
    /// Ends a user's session. Tokens that were issued before are refused from then on.
    Kick {
        #[arg(value_name = "USER")]
        user: String,
        /// What the client is told.
        #[arg(long, value_name = "TEXT", default_value = "kicked")]
        reason: String,
        #[command(flatten)]
        write: Write,
    },
    /// Sends an event to a user, or to the members of a room.
    Push {
        /// A user's id; with --room, a room's name.
        #[arg(value_name = "TO")]
        to: String,
        /// The name that clients listen for.
        #[arg(value_name = "EVENT")]
        event: String,
        /// Its body as JSON; @FILE: from a file; -: from standard input.
        #[arg(value_name = "JSON", default_value = "{}")]
        json: String,
        /// TO is a room. Every session is in the room `everybody`.
        #[arg(long)]
        room: bool,
        #[command(flatten)]
        write: Write,
    },
}

/// A part of a list that is sorted by name.
#[derive(Args)]
pub struct Page {
    /// Only what sorts after this name: the last one of the page before.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    pub after: String,
    /// Rows of a page.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub limit: u32,
}

/// Says how a list goes on. Players choose the names, so none is put into a command to be pasted.
pub fn paged(answer: Answer, more: bool) -> Answer {
    if more { answer.note("there are more: give the last name to --after") } else { answer }
}

impl Command {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::List(_) | Self::Show { .. })
    }
}

const COLUMNS: &[Column<ClientState>] = &[
    col("USER", |c| c.user.clone()),
    col("NODE", |c| c.node.clone()),
    col("ADDRESS", |c| c.address.clone()),
    col("CONNECTED", |c| span(c.connected_ms)),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    ask(command, session).await.map_err(|trouble| match trouble.exit {
        Exit::NotFound => Trouble { next: "see who is there: milletctl client list".into(), ..trouble },
        _ => trouble,
    })
}

async fn ask(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    match command {
        Command::List(page) => {
            let ask = ListClientsRequest { after: page.after.clone(), limit: page.limit };
            let list = session.read(session.clients().await?.list_clients(ask)).await?;
            let answer = Answer::list(&list, &list.clients, COLUMNS, |c| c.user.clone());
            Ok(paged(answer, list.more).missing(&list.missing))
        }
        Command::Show { user } => {
            let ask = GetClientRequest { user: user.clone() };
            let found = session.read(session.clients().await?.get_client(ask)).await?;
            let text = fields(&[
                ("user", found.user.clone()),
                ("state", found.state.clone()),
                ("session", some(found.session)),
                ("node", found.node.clone()),
                ("rooms", found.rooms.join(", ")),
                ("last kick", found.kicked.as_ref().map(|reason| format!("{reason:?}")).unwrap_or_default()),
            ]);
            Ok(Answer::one(&found, text, vec![found.user.clone()]))
        }
        Command::Kick { user, reason, write } => {
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask =
                KickClientRequest { user: user.clone(), reason: reason.clone(), options: Some(options) };
            let answer = write.send(session, &id, session.clients().await?.kick_client(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), user))
        }
        Command::Push { to, event, json, room, write } => {
            let json = input::json(json, BODY_BYTES)?.into_owned();
            let options = write.options(session, "")?;
            let id = options.operation_id.clone();
            let ask = PushEventRequest {
                to: to.clone(),
                room: *room,
                event: event.clone(),
                json,
                options: Some(options),
            };
            let answer = write.send(session, &id, session.clients().await?.push_event(ask)).await?;
            Ok(write.answer(&answer, answer.result.as_ref(), to))
        }
    }
}
