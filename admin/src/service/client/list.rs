//! Lists clients and rooms. Each gateway returns its first rows after a name; they are merged and cut to one page.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use millet_core::{ErrorKind, GrainId, envelope::no_context};
use millet_edge::{
    limits,
    protocol::{ListClients, ListRooms, Page, Request},
};
use millet_proto::admin::{
    ClientState, ListClientsRequest, ListClientsResponse, ListRoomsRequest, ListRoomsResponse, RoomState,
};
use tonic::Status;

use crate::service::{
    Admin,
    peers::{AT_ONCE, NODE_TIMEOUT},
};

const DEFAULT_ROWS: u16 = 100;
const MAX_ROWS: u16 = 1000;

pub(super) async fn clients(
    admin: &Admin,
    request: ListClientsRequest,
) -> Result<ListClientsResponse, Status> {
    let (page, size) = page(&request.after, request.limit)?;
    let mut clients = Vec::new();
    let missing = ask_gateways(admin, &ListClients(page), |node, rows| {
        clients.extend(rows.into_iter().map(|row| ClientState {
            user: row.user.to_string(),
            node: node.into(),
            address: row.address,
            connected_ms: row.connected_ms,
        }));
        clients.sort_by(|a, b| a.user.cmp(&b.user));
        clients.truncate(size + 1);
    })
    .await?;
    let more = clients.len() > size;
    // The next page begins after a name, so a user's devices stay on one page if they fit.
    let whole = clients.get(size).and_then(|next| clients.iter().position(|row| row.user == next.user));
    clients.truncate(whole.filter(|rows| *rows > 0).unwrap_or(size));
    Ok(ListClientsResponse { clients, missing, more })
}

pub(super) async fn rooms(admin: &Admin, request: ListRoomsRequest) -> Result<ListRoomsResponse, Status> {
    let (page, size) = page(&request.after, request.limit)?;
    let mut rooms = BTreeMap::new();
    let missing = ask_gateways(admin, &ListRooms(page), |node, rows| {
        for (name, members) in rows {
            let empty = RoomState { name: name.to_string(), ..RoomState::default() };
            add(rooms.entry(name).or_insert(empty), node, members);
            if rooms.len() > size + 1 {
                rooms.pop_last();
            }
        }
    })
    .await?;
    Ok(ListRoomsResponse {
        more: rooms.len() > size,
        rooms: rooms.into_values().take(size).collect(),
        missing,
    })
}

/// Counts a room's members at one gateway.
pub(super) fn add(room: &mut RoomState, node: &str, members: u64) {
    if members > 0 {
        room.members = room.members.saturating_add(members);
        room.nodes.push(node.into());
        room.nodes.sort();
    }
}

/// Hands `take` each gateway's name and answer. Returns the names of the nodes that gave none.
pub(super) async fn ask_gateways<R: Request>(
    admin: &Admin,
    request: &R,
    mut take: impl FnMut(&str, R::Reply),
) -> Result<Vec<String>, Status> {
    admin.cluster()?;
    let _turn = admin.fan_out()?;
    let (out, args) = (&admin.runtime()?.detached(), &request.encode());
    let all = admin.nodes()?.into_iter().map(|node| async move {
        let to = (GrainId::of_gateway(node.id), R::METHOD);
        (node.node.name, out.call(to, args.clone(), no_context(), NODE_TIMEOUT).await)
    });
    let (mut answers, mut missing) = (stream::iter(all).buffered(AT_ONCE), Vec::new());
    while let Some((node, outcome)) = answers.next().await {
        match R::reply(outcome) {
            Ok(reply) => take(&node, reply),
            // That node is not a gateway.
            Err(e) if matches!(e.kind(), ErrorKind::NoSuchGrain { .. }) => {}
            Err(_) => missing.push(node),
        }
    }
    Ok(missing)
}

/// The request to gateways, and the page size. One extra row shows whether more follow.
fn page(after: &str, limit: u32) -> Result<(Page, usize), Status> {
    let size = match u16::try_from(limit) {
        Ok(0) => DEFAULT_ROWS,
        Ok(size @ ..=MAX_ROWS) => size,
        _ => {
            return Err(Status::invalid_argument(format!("a page has at most {MAX_ROWS} rows, not {limit}")));
        }
    };
    if after.len() > limits::USER_BYTES {
        return Err(Status::invalid_argument("`after` is longer than any name; take the last one of a page"));
    }
    Ok((Page { after: after.into(), limit: size + 1 }, size.into()))
}
