//! Lists grains, node by node or sorted across nodes, and counts them.
//!
//! The unsorted list is paged. Its token holds a node id and that node's cursor, so the server keeps no state.

use std::{cmp::Reverse, time::Duration};

use millet_core::model::SessionInfo;
use millet_proto::{
    admin::{
        CountGrainsRequest, CountGrainsResponse, GrainFilter, GrainOrder, GrainState, ListGrainsRequest,
        ListGrainsResponse, Page,
    },
    wire::{InspectGrainsRequest, InspectGrainsResponse, InspectSearchRequest},
};
use prost::Message;
use tonic::Status;

use crate::service::{Admin, ask_members::type_of};

const DEFAULT_ROWS: u32 = 100;
const MAX_ROWS: u32 = 10_000;
/// A page with long keys ends early, so that it fits into one message.
const PAGE_BYTES: usize = 2 * 1024 * 1024;
/// Requests to nodes per page. A search with few matches then returns a token instead of continuing.
const MAX_REQUESTS: usize = 256;
/// A search by key returns a token after this time, too.
const SEARCH_TIME: Duration = Duration::from_secs(2);

type NodeAnswers = Vec<(SessionInfo, Result<InspectGrainsResponse, Status>)>;

/// Lists the grains whose key contains `text`.
pub(in crate::service) async fn list(
    admin: &Admin,
    request: ListGrainsRequest,
    text: &str,
) -> Result<ListGrainsResponse, Status> {
    let Page { size, token } = request.page.unwrap_or_default();
    let size = match size {
        0 => DEFAULT_ROWS,
        n if n > MAX_ROWS => {
            return Err(Status::invalid_argument(format!("a page has at most {MAX_ROWS} rows, not {n}")));
        }
        n => n,
    };
    let order = GrainOrder::try_from(request.order)
        .map_err(|_| Status::invalid_argument(format!("{} is no order of grains", request.order)))?;
    let filter = request.filter.unwrap_or_default();
    check(admin, &filter)?;
    if order != GrainOrder::Unspecified && !text.is_empty() {
        return Err(Status::invalid_argument("a search by key has no order: leave one of them out"));
    }
    let ask = InspectGrainsRequest {
        cluster: admin.cluster()?.into(),
        order: order.into(),
        limit: size,
        filter: Some(filter),
        ..InspectGrainsRequest::default()
    };
    match order {
        GrainOrder::Unspecified => page(admin, ask, size as usize, &token, text).await,
        GrainOrder::Mailbox | GrainOrder::Running | GrainOrder::Idle if token.is_empty() => {
            ordered(admin, ask, size as usize, order).await
        }
        GrainOrder::Mailbox | GrainOrder::Running | GrainOrder::Idle => {
            Err(Status::invalid_argument("a list in an order has one page: leave the token out"))
        }
    }
}

pub(super) async fn count(admin: &Admin, request: CountGrainsRequest) -> Result<CountGrainsResponse, Status> {
    let filter = request.filter.unwrap_or_default();
    check(admin, &filter)?;
    let cluster = admin.cluster()?.into();
    let ask = InspectGrainsRequest { cluster, filter: Some(filter), count_only: true, ..Default::default() };
    let mut response = CountGrainsResponse::default();
    for (node, answer) in ask_nodes(admin, ask).await? {
        match answer {
            Ok(answer) => response.counts.extend(answer.counts.into_iter().map(|mut count| {
                (count.node, count.node_name) = (node.node.id.0, node.node.name.clone());
                count
            })),
            Err(_) => response.missing.push(node.node.name),
        }
    }
    Ok(response)
}

/// An unknown type or node in a filter is an error, not an empty list.
fn check(admin: &Admin, filter: &GrainFilter) -> Result<(), Status> {
    if !filter.r#type.is_empty() {
        type_of(&admin.directory()?.view(), &filter.r#type)?;
    }
    if !filter.node.is_empty() {
        admin.node_named(&filter.node)?;
    }
    Ok(())
}

/// Sends the request to every node that matches the filter.
async fn ask_nodes(admin: &Admin, ask: InspectGrainsRequest) -> Result<NodeAnswers, Status> {
    let node = ask.filter.as_ref().map_or("", |f| f.node.as_str());
    if node.is_empty() {
        let ask = &ask;
        return admin.ask_all(|mut c| async move { c.grains(ask.clone()).await }).await;
    }
    let node = admin.node_named(node)?;
    let answer = admin.ask(&node, |mut c| async move { c.grains(ask).await }).await;
    Ok(vec![(node, answer)])
}

async fn ordered(
    admin: &Admin,
    ask: InspectGrainsRequest,
    size: usize,
    order: GrainOrder,
) -> Result<ListGrainsResponse, Status> {
    let mut response = ListGrainsResponse::default();
    for (node, answer) in ask_nodes(admin, ask).await? {
        match answer {
            Ok(answer) => response.grains.extend(named(answer.grains, &node)),
            Err(_) => response.missing.push(node.node.name),
        }
    }
    response.grains.sort_by_cached_key(|g| Reverse(rank(g, order)));
    response.grains.truncate(size);
    let mut bytes = 0;
    response.grains.retain(|g| {
        bytes += g.encoded_len();
        bytes <= PAGE_BYTES
    });
    Ok(response)
}

/// The sort key. The sort is stable, so ties keep each node's order by name.
fn rank(grain: &GrainState, order: GrainOrder) -> u64 {
    match order {
        GrainOrder::Mailbox => grain.mailbox.into(),
        GrainOrder::Running => grain.running_ms,
        GrainOrder::Idle => grain.idle_ms,
        GrainOrder::Unspecified => 0,
    }
}

async fn page(
    admin: &Admin,
    ask: InspectGrainsRequest,
    size: usize,
    token: &str,
    text: &str,
) -> Result<ListGrainsResponse, Status> {
    let (first, cursor) = cursor(token)?;
    let only = ask.filter.as_ref().map_or("", |f| f.node.as_str());
    let nodes = if only.is_empty() { admin.nodes()? } else { vec![admin.node_named(only)?] };
    let mut response = ListGrainsResponse::default();
    let (mut bytes, mut asks) = (0, 0);
    let until = admin.world.clock.boottime().after(SEARCH_TIME);
    for node in nodes.iter().filter(|s| s.node.id.0 >= first) {
        let mut cursor = if node.node.id.0 == first { cursor.clone() } else { String::new() };
        loop {
            let rows_left = size.saturating_sub(response.grains.len());
            let is_late = !text.is_empty() && admin.world.clock.boottime() >= until;
            if rows_left == 0 || is_late || bytes >= PAGE_BYTES || asks >= MAX_REQUESTS {
                response.next_token = format!("{}:{cursor}", node.node.id.0);
                return Ok(response);
            }
            asks += 1;
            let limit = u32::try_from(rows_left).unwrap_or(MAX_ROWS);
            let ask = InspectGrainsRequest { limit, token: cursor, ..ask.clone() };
            let answer = match page_of(admin, node, ask, text).await {
                Ok(answer) => answer,
                Err(_) => {
                    response.missing.push(node.node.name.clone());
                    break;
                }
            };
            bytes += answer.grains.iter().map(Message::encoded_len).sum::<usize>();
            response.grains.extend(named(answer.grains, node));
            cursor = answer.next_token;
            if cursor.is_empty() {
                break;
            }
        }
    }
    Ok(response)
}

async fn page_of(
    admin: &Admin,
    node: &SessionInfo,
    ask: InspectGrainsRequest,
    text: &str,
) -> Result<InspectGrainsResponse, Status> {
    if text.is_empty() {
        return admin.ask(node, |mut c| async move { c.grains(ask).await }).await;
    }
    let ask = InspectSearchRequest { list: Some(ask), key_contains: text.into() };
    let mut peer = admin.console_at(&node.node.peer_addr);
    admin.ask(node, |_| async move { peer.search(ask).await }).await
}

/// Splits a page token into node id and cursor.
fn cursor(token: &str) -> Result<(u64, String), Status> {
    if token.is_empty() {
        return Ok((0, String::new()));
    }
    let read = token.split_once(':').and_then(|(node, cursor)| Some((node.parse().ok()?, cursor.to_owned())));
    read.ok_or_else(|| {
        Status::invalid_argument("this token is of no list of grains: begin again without one")
    })
}

fn named(rows: Vec<GrainState>, node: &SessionInfo) -> impl Iterator<Item = GrainState> {
    rows.into_iter().map(|mut row| {
        (row.node, row.node_name) = (node.node.id.0, node.node.name.clone());
        row
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_names_a_node_and_its_own_place() {
        assert_eq!(cursor("").ok(), Some((0, String::new())));
        assert_eq!(cursor("7:").ok(), Some((7, String::new())));
        assert_eq!(cursor("7:realm.Player/3/ta:b").ok(), Some((7, "realm.Player/3/ta:b".into())));
        for bad in ["7", "x:y", ":", "-1:x"] {
            assert!(cursor(bad).is_err_and(|e| e.code() == tonic::Code::InvalidArgument), "{bad}");
        }
    }
}
