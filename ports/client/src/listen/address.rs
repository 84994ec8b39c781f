//! Calls to `millet.Gateway/{node session}`: answered outside the catalog, without mailbox or lease (E26).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::{
    BootTime, BoxFuture, Envelope, ErrorKind, GrainId, GrainType, Grant, Outcome, PlatformError, SessionId,
    ShardId,
};
use millet_directory::{Answers, Residents};
use tokio::sync::oneshot;

use super::{Gateway, fanout, hub::Hub, inbox::Input, survey};
use crate::{
    connection_id::Stage,
    protocol::{
        ClientRow, Count, Hint, Later, ListClients, ListRooms, Load, NotTaken, Ordered, Page, Request,
        StreamName, ToStream, encode,
    },
    view::Changed,
};

/// A node's grains, and its gateway beside them.
pub(super) struct WithGateway {
    pub(super) gateway: Arc<Gateway>,
    pub(super) residents: Arc<dyn Residents>,
}

impl WithGateway {
    fn answer(&self, envelope: Envelope) -> BoxFuture<'static, Outcome> {
        let is_meant = |hub: &Arc<Hub>| Some(hub.session()) == envelope.target.gateway();
        let known = self.gateway.hub.read().clone().filter(is_meant);
        let hub = known.or_else(|| self.gateway.current_hub().filter(is_meant));
        Box::pin(async move {
            let answer = match &hub {
                Some(hub) => answer(hub, &envelope).await,
                None => Err(ErrorKind::Fenced),
            };
            // A hub that is over drops its connections without waiting for their calls.
            let answer = if hub.is_some_and(|hub| hub.is_over()) { Err(no_answer()) } else { answer };
            answer.map_err(|kind| PlatformError::new(kind).at(&envelope.target).into())
        })
    }
}

async fn answer(
    hub: &Arc<Hub>,
    Envelope { method, args, deadline, .. }: &Envelope,
) -> Result<Bytes, ErrorKind> {
    let now = hub.deps.clock.boottime();
    Ok(match *method {
        ToStream::METHOD => {
            encode(&hub.feeds.append(ToStream::decode(args)?, now, |members| fanout::start(hub, members)))
        }
        Ordered::METHOD => encode(&order(hub, Ordered::decode(args)?, deadline.since(now)).await?),
        Later::METHOD => encode(&later(hub, Later::decode(args)?, deadline.since(now)).await?),
        Load::METHOD => encode(&survey::load(hub)),
        Changed::METHOD => {
            hub.views.changed(&Changed::decode(args)?.0);
            encode(&())
        }
        Count::METHOD => encode(&hub.feeds.members(&StreamName::Room(Count::decode(args)?.room))),
        Hint::METHOD => {
            hub.feeds.hint(&StreamName::User(Hint::decode(args)?.user));
            encode(&hub.policy.routes.has_outbox())
        }
        ListClients::METHOD => encode(&clients(hub, &ListClients::decode(args)?.0, now)),
        ListRooms::METHOD => encode(&rooms(hub, &ListRooms::decode(args)?.0)),
        other => return Err(ErrorKind::NoSuchMethod { method: format!("millet.Gateway.#{:08x}", other.0) }),
    })
}

async fn order(hub: &Hub, order: Ordered, within: Duration) -> Result<Stage, ErrorKind> {
    let Some(inbox) = hub.inbox(order.number) else { return Ok(Stage::Ended) };
    let (reply, stage) = oneshot::channel();
    inbox.tell(Input::Order(Box::new(order), reply));
    tokio::time::timeout(within, stage).await.ok().and_then(Result::ok).ok_or_else(no_answer)
}

async fn later(hub: &Hub, later: Later, within: Duration) -> Result<Result<(), NotTaken>, ErrorKind> {
    let Some(inbox) = hub.inbox(later.number) else { return Ok(Err(NotTaken::Gone)) };
    let (reply, taken) = oneshot::channel();
    inbox.tell(Input::Later(Box::new(later), reply));
    tokio::time::timeout(within, taken).await.ok().and_then(Result::ok).ok_or_else(no_answer)
}

fn clients(hub: &Hub, page: &Page, now: BootTime) -> Vec<ClientRow> {
    let inboxes = hub.inboxes();
    let users = inboxes.iter().filter_map(|inbox| Some((inbox.user.get()?, inbox)));
    let mut users: Vec<_> = users.filter(|(user, inbox)| **user > page.after && !inbox.has_ended()).collect();
    users.sort_unstable_by_key(|(user, _)| *user);
    let rows = users.into_iter().take(page.limit.into()).map(|(user, inbox)| ClientRow {
        user: user.clone(),
        address: inbox.forwarded_for.get().map_or_else(|| inbox.from.to_string(), ToString::to_string),
        connected_ms: u64::try_from(now.since(inbox.since).as_millis()).unwrap_or(u64::MAX),
    });
    rows.collect()
}

fn rooms(hub: &Hub, page: &Page) -> Vec<(Arc<str>, u64)> {
    let mut names = hub.feeds.rooms();
    names.retain(|name| *name > page.after);
    names.sort_unstable();
    let counted = names.into_iter().map(|name| (name.clone(), hub.feeds.members(&StreamName::Room(name))));
    counted.filter(|(_, members)| *members > 0).take(page.limit.into()).collect()
}

fn no_answer() -> ErrorKind {
    ErrorKind::Unknown { why: "the gateway's connection has not answered".into() }
}

impl Residents for WithGateway {
    fn dispatch(&self, envelope: Envelope) -> BoxFuture<'static, Outcome> {
        match envelope.target.gateway() {
            Some(_) => self.answer(envelope),
            None => self.residents.dispatch(envelope),
        }
    }

    fn deliver(&self, mut calls: Vec<(u64, Envelope)>, to: &Arc<dyn Answers>) {
        for (id, envelope) in calls.extract_if(.., |(_, envelope)| envelope.target.gateway().is_some()) {
            let to = to.clone();
            let mut answering = self.answer(envelope).map(move |outcome| {
                to.answer(id, outcome);
            });
            if (&mut answering).now_or_never().is_none() {
                self.gateway.deps.spawner.spawn("order for a connection", Box::pin(answering));
            }
        }
        self.residents.deliver(calls, to);
    }

    fn overdue(&self, grain: &GrainId, since: BootTime) -> ErrorKind {
        grain.gateway().map_or_else(|| self.residents.overdue(grain, since), |_| no_answer())
    }

    fn session_ended(&self, session: SessionId) {
        self.residents.session_ended(session);
    }

    fn session_frozen(&self, session: SessionId) {
        self.residents.session_frozen(session);
    }

    fn keeps_shard<'a>(&'a self, ty: &'a GrainType, shard: ShardId, grant: Grant) -> BoxFuture<'a, bool> {
        self.residents.keeps_shard(ty, shard, grant)
    }

    fn has_work(&self) -> bool {
        self.residents.has_work()
    }

    fn drain_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        until: BootTime,
    ) -> BoxFuture<'a, bool> {
        self.residents.drain_shard(ty, shard, grant, until)
    }

    fn close_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        until: BootTime,
    ) -> BoxFuture<'a, bool> {
        self.residents.close_shard(ty, shard, grant, until)
    }

    fn outranked(&self, grain: &GrainId, grant: Grant) {
        self.residents.outranked(grain, grant);
    }

    fn drain(&self, until: BootTime) -> BoxFuture<'_, usize> {
        self.residents.drain(until)
    }

    fn activations(&self) -> u64 {
        self.residents.activations()
    }
}
