//! Lists inboxes and shows their messages, from this node's store.

use futures::future::try_join_all;
use millet_core::{
    GrainId,
    store::{Incoming, MessageId, Page},
};
use millet_proto::admin::{
    InboxMessage, InboxState, ListInboxesRequest, ListInboxesResponse, ShowInboxRequest, ShowInboxResponse,
};
use millet_runtime::commit::inbox::Message;
use millet_runtime::commit::sweeps::{Counts, FIRST_PARKED, Reader, count};
use tonic::Response;

use super::{ids, store};
use crate::service::{Admin, Answer, data::status, inspect::name_of};

/// The inboxes that one step of a list looks at. It holds a page of each in memory.
const INBOXES: usize = 64;

pub(super) async fn list(admin: &Admin, request: ListInboxesRequest) -> Answer<ListInboxesResponse> {
    let ListInboxesRequest { r#type, key, parked: only_parked, token } = request;
    let (store, after) = (store(admin)?, ids::parse_token(&token)?);
    let (ty, key) = match key {
        None if r#type.is_empty() => (None, None),
        key => admin.stored_subject(r#type, key, &token).await.map(|(ty, key)| (Some(ty), key))?,
    };
    let Page { items: mut grains, has_more } = match ty.clone().zip(key) {
        Some((ty, key)) => Page { items: vec![GrainId { ty, key }], has_more: false },
        None if only_parked => store.parked(after.as_ref(), INBOXES).await.map_err(status)?,
        None => store.due(MessageId::NEVER_MS, after.as_ref(), INBOXES).await.map_err(status)?,
    };
    let next_token = grains.last().filter(|_| has_more).map(ids::token).unwrap_or_default();
    grains.retain(|grain| ty.as_ref().is_none_or(|ty| *ty == grain.ty));
    let now_ms = admin.world.clock.wall_ms();
    let reads =
        Vec::from_iter(grains.iter().map(|grain| count(&*store, grain, MessageId::default(), now_ms)));
    let counts = try_join_all(reads).await.map_err(status)?;
    let inboxes = grains.iter().zip(counts).filter_map(|(grain, Counts { due, timed, parked, late_ms })| {
        let is_wanted = parked > 0 || (!only_parked && due + timed > 0);
        is_wanted.then(|| InboxState { name: Some(name_of(grain)), due, timed, parked, late_ms })
    });
    Ok(Response::new(ListInboxesResponse { inboxes: inboxes.collect(), next_token }))
}

pub(in crate::service) async fn show(admin: &Admin, request: ShowInboxRequest) -> Answer<ShowInboxResponse> {
    let (store, grain) = (store(admin)?, admin.stored_grain(request.name).await?);
    let from = if request.token.is_empty() { MessageId::default() } else { ids::parse_id(&request.token)? };
    let mut reader = Reader::new(&*store, &grain, if request.parked { from.max(FIRST_PARKED) } else { from });
    let page = reader.next_page().await.map_err(status)?.unwrap_or_default();
    Ok(Response::new(ShowInboxResponse {
        messages: page.into_iter().map(|message| shown(admin, &grain, message)).collect(),
        next_token: reader.position().map(ids::id_text).unwrap_or_default(),
    }))
}

fn shown(admin: &Admin, receiver: &GrainId, Incoming { id, body }: Incoming) -> InboxMessage {
    let (state, due_ms) = match id.due_ms {
        MessageId::NEVER_MS => ("parked", 0),
        due_ms if due_ms > admin.world.clock.wall_ms() => ("timed", due_ms),
        due_ms => ("due", due_ms),
    };
    let stored =
        InboxMessage { id: ids::id_text(id), state: state.into(), due_ms, ..InboxMessage::default() };
    let Some(Message { from, method, args, sent_ms, parked, .. }) = Message::decode(&body) else {
        return InboxMessage {
            arguments: body,
            reason: "this build cannot read the message".into(),
            ..stored
        };
    };
    let json =
        admin.arguments_to_json.get().and_then(|to_json| to_json(receiver.ty.as_str(), &method, &args));
    let (parked_ms, reason) = parked.map(|parked| (parked.at_ms, parked.why)).unwrap_or_default();
    InboxMessage {
        sender: Some(name_of(&from)),
        method,
        arguments: if json.is_none() { args } else { Default::default() },
        arguments_json: json.unwrap_or_default(),
        sent_ms,
        parked_ms,
        reason,
        ..stored
    }
}
