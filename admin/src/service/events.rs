//! Streams past and new cluster events from this node's metadata member.

use std::{collections::VecDeque, sync::Arc};

use futures::{StreamExt, stream, stream::BoxStream};
use millet_core::{Revision, model::ShardState};
use millet_proto::admin::{Event, EventKind, WatchEventsRequest, WatchEventsResponse};
use millet_raft_meta::{
    Member,
    history::{self, Became, Holder, Kind, Kinds, LeaseChange, Since, What},
};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::Status;

use super::Admin;

/// Events read under one lock of the history.
const PAGE: usize = 256;
/// Operators read no more than this, and apart from lease events a member keeps little more.
const MAX_BACKLOG: u32 = 10_000;

/// Concurrent streams, for operators and a few collectors. Each delays the apply thread by microseconds per batch.
pub(super) const WATCHERS: usize = 64;

type Item = Result<WatchEventsResponse, Status>;

struct EventStream {
    member: Arc<Member>,
    more: watch::Receiver<u64>,
    from: Since,
    kinds: Kinds,
    once: bool,
    ready: VecDeque<WatchEventsResponse>,
    /// Counts against [`WATCHERS`].
    _permit: OwnedSemaphorePermit,
}

pub(super) fn watch(admin: &Admin, request: &WatchEventsRequest) -> Result<BoxStream<'static, Item>, Status> {
    let member = (*admin.member).clone().ok_or_else(|| {
        Status::failed_precondition(
            "this node has no metadata member: ask one that has (milletctl meta status)",
        )
    })?;
    if request.backlog > MAX_BACKLOG {
        return Err(Status::invalid_argument(format!("a backlog has at most {MAX_BACKLOG} events")));
    }
    let kinds = request.kinds.iter().map(|kind| kind_of(*kind)).collect::<Result<_, _>>()?;
    let from = match (request.after, request.after_index) {
        (0, _) => Since::Last(request.backlog as usize),
        // A client that does not know event indexes sends 0, and means the whole revision.
        (after, 0) => Since::Revision(Revision(after)),
        (after, index) => Since::Event(Revision(after), index),
    };
    let permit = admin.watchers.clone().try_acquire_owned().map_err(|_| {
        Status::resource_exhausted(format!(
            "{WATCHERS} streams of events are open at this node: end one, or ask another node"
        ))
    })?;
    let more = member.told().ok_or_else(stopping)?;
    let (once, ready) = (request.once, VecDeque::new());
    let told = EventStream { member, more, from, kinds, once, ready, _permit: permit };
    Ok(stream::unfold(told, |mut told| async move { Some((told.next().await?, told)) }).boxed())
}

fn stopping() -> Status {
    Status::unavailable("its metadata member does not run (yet, or any more); ask another node")
}

fn kind_of(kind: i32) -> Result<Kind, Status> {
    match EventKind::try_from(kind) {
        Ok(EventKind::Session) => Ok(Kind::Session),
        Ok(EventKind::Lease) => Ok(Kind::Lease),
        Ok(EventKind::Shard) => Ok(Kind::Shard),
        Ok(EventKind::Leader) => Ok(Kind::Leader),
        Ok(EventKind::Member) => Ok(Kind::Member),
        Ok(EventKind::Unspecified) | Err(_) => {
            Err(Status::invalid_argument(format!("{kind} is no kind of event")))
        }
    }
}

impl EventStream {
    /// The next event, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<Item> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Some(Ok(event));
            }
            self.more.borrow_and_update();
            let Some(page) = self.member.events(self.from, &self.kinds, PAGE) else {
                // Report the error once, then end the stream.
                return (!std::mem::replace(&mut self.once, true)).then(|| Err(stopping()));
            };
            self.from = Since::Number(page.upto);
            let nothing = page.events.is_empty();
            self.ready.extend(
                page.events.into_iter().map(|e| WatchEventsResponse { event: Some(event(e)), gap: false }),
            );
            match self.ready.front_mut() {
                Some(first) => first.gap = page.gap,
                None if page.gap => return Some(Ok(WatchEventsResponse { event: None, gap: true })),
                None => {}
            }
            if nothing && (self.once || self.more.changed().await.is_err()) {
                return None;
            }
        }
    }
}

fn event(e: history::Event) -> Event {
    let mut told = Event { revision: e.revision.0, index: e.index, time_ms: e.time_ms, ..Event::default() };
    let of = |told: &mut Event, of: Option<Holder>| {
        let of = of.map(|of| (of.node.0, of.name.to_string()));
        (told.node, told.node_name) = of.unwrap_or_default();
    };
    let kind = match e.what {
        What::Session { session, of: whose, became } => {
            of(&mut told, Some(whose));
            told.session = session.0;
            told.what = match became {
                Became::Opened => "opened",
                Became::Alive => "alive",
                Became::Draining => "draining",
                Became::Ended(_) => "ended",
            }
            .into();
            if let Became::Ended(cause) = became {
                told.why = cause.text().into();
            }
            EventKind::Session
        }
        What::Lease { ty, change, session, of: whose, grant, from } => {
            of(&mut told, Some(whose));
            (told.session, told.grant, told.what) = (session.0, grant.index, change.text().into());
            told.subject = ty.map(|ty| ty.to_string()).unwrap_or_default();
            if let (LeaseChange::Moved, Some(from)) = (change, from) {
                told.why = format!("given by {}", from.name);
            }
            EventKind::Lease
        }
        What::Shard { ty, shard, state, of: whose, to } => {
            of(&mut told, whose);
            told.subject = format!("{ty}/{}", shard.0);
            (told.session, told.grant) = state.holder().map_or((0, 0), |(s, grant)| (s.0, grant.index));
            told.what = match state {
                ShardState::Free => "free",
                ShardState::Assigned { .. } => "assigned",
                ShardState::Revoking { .. } => "revoking",
            }
            .into();
            told.why = to.map(|to| format!("to {}", to.name)).unwrap_or_default();
            EventKind::Shard
        }
        What::Leader { group, leader, term } => {
            told.subject = format!("group {group}");
            (told.what, told.why) = match leader {
                Some((id, addr)) => ("elected".into(), format!("member {id} at {addr}, term {term}")),
                None => ("lost".into(), format!("term {term}")),
            };
            EventKind::Leader
        }
        What::Member { step, text } => {
            (told.what, told.subject) = (step.into(), text);
            EventKind::Member
        }
    };
    told.kind = kind.into();
    told
}
