//! `milletctl room`: the rooms of the client edge, and how many are in them.

use clap::Subcommand;
use millet_proto::admin::{GetRoomRequest, ListRoomsRequest, RoomState};

use crate::{
    client::{Page, paged},
    exit::Trouble,
    output::{Answer, Column, col, fields},
    session::Session,
    text::span,
};

/// Rooms.
#[derive(Subcommand)]
pub enum Command {
    /// The rooms that have connected members, by name.
    List(Page),
    /// One room: members, gateways, its stream and its options.
    Show {
        #[arg(value_name = "ROOM")]
        name: String,
    },
}

const COLUMNS: &[Column<RoomState>] = &[
    col("ROOM", |r| r.name.clone()),
    col("MEMBERS", |r| r.members.to_string()),
    col("NODES", |r| r.nodes.join(",")),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let mut clients = session.clients().await?;
    match command {
        Command::List(page) => {
            let ask = ListRoomsRequest { after: page.after.clone(), limit: page.limit };
            let list = session.read(clients.list_rooms(ask)).await?;
            let answer = Answer::list(&list, &list.rooms, COLUMNS, |r| r.name.clone());
            Ok(paged(answer, list.more).missing(&list.missing))
        }
        Command::Show { name } => {
            let found = session.read(clients.get_room(GetRoomRequest { name: name.clone() })).await?;
            let room = found.room.clone().unwrap_or_default();
            let text = fields(&[
                ("room", room.name.clone()),
                ("members", room.members.to_string()),
                ("nodes", room.nodes.join(", ")),
                ("stream", found.stream.clone()),
                ("published", found.published.to_string()),
                ("window", span(found.window_ms)),
                ("history", found.history.to_string()),
            ]);
            Ok(Answer::one(&found, text, vec![room.name]).missing(&found.missing))
        }
    }
}
