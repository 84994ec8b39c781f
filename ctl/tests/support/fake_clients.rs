//! The canned answers about users and rooms; see `fake`.

use millet_proto::admin::{client_service_server::ClientService, *};
use tonic::{Request, Status, async_trait};

use super::fake::{Answer, Fake, ok, write};

fn room(name: &str, members: u64) -> RoomState {
    RoomState { name: name.into(), members, nodes: vec!["n1".into(), "n2".into()] }
}

#[async_trait]
impl ClientService for Fake {
    async fn list_clients(&self, ask: Request<ListClientsRequest>) -> Answer<ListClientsResponse> {
        let ask = ask.into_inner();
        let all = [("ann", "n1", "192.0.2.7:50112", 310_000), ("bob", "n2", "[2001:db8::9]:41877", 2_500)];
        let mut rows = all.into_iter().filter(|row| row.0 > ask.after.as_str()).map(
            |(user, node, address, connected_ms)| ClientState {
                user: user.into(),
                node: node.into(),
                address: address.into(),
                connected_ms,
            },
        );
        let clients = rows.by_ref().take(ask.limit as usize).collect();
        ok(ListClientsResponse { clients, missing: Vec::new(), more: rows.next().is_some() })
    }
    async fn get_client(&self, ask: Request<GetClientRequest>) -> Answer<GetClientResponse> {
        let user = ask.into_inner().user;
        let (state, node, rooms, kicked) = match user.as_str() {
            "ann" => ("connected", "n1", vec!["lobby".into(), "table/7".into()], None),
            "eve" => ("out", "", Vec::new(), Some("spam".into())),
            _ => return Err(Status::not_found(format!("the user {user:?} has never logged in"))),
        };
        ok(GetClientResponse { user, state: state.into(), session: 3, node: node.into(), rooms, kicked })
    }
    async fn kick_client(&self, ask: Request<KickClientRequest>) -> Answer<KickClientResponse> {
        let KickClientRequest { user, reason, options } = ask.into_inner();
        ok(KickClientResponse { result: write(&format!("{reason}/{user}"), options)? })
    }
    async fn push_event(&self, ask: Request<PushEventRequest>) -> Answer<PushEventResponse> {
        let PushEventRequest { to, room, event, json, options } = ask.into_inner();
        let kind = if room { "room" } else { "user" };
        ok(PushEventResponse { result: write(&format!("{event} {json} to {kind}/{to}"), options)? })
    }
    /// A node is missing from later pages.
    async fn list_rooms(&self, ask: Request<ListRoomsRequest>) -> Answer<ListRoomsResponse> {
        let after = ask.into_inner().after;
        let rooms =
            [room("everybody", 1200), room("lobby", 87)].into_iter().filter(|r| r.name > after).collect();
        let missing = if after.is_empty() { Vec::new() } else { vec!["n3".into()] };
        ok(ListRoomsResponse { rooms, missing, more: false })
    }
    async fn get_room(&self, ask: Request<GetRoomRequest>) -> Answer<GetRoomResponse> {
        let (room, stream) = (Some(room(&ask.into_inner().name, 87)), "1.88100.4".into());
        ok(GetRoomResponse { room, stream, published: 5120, window_ms: 20, history: 50, missing: Vec::new() })
    }
}
