//! Answers what other nodes ask of this node itself ([`NodeCall`]).

use std::{
    future::ready,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::{
    BoxFuture, Envelope, ErrorKind, GrainId, GrainType, Key, Outcome, PlatformError, labels, limits, pool,
};
use millet_directory::{NodeCall, Placement};

use super::steer::{MoveFor, hand_over};
use crate::{Runtime, activation::host::Host, deps::Deps};

/// An image's grain is woken after each of these times, in case its old node could not ask for that. Then the image is
/// dropped: its lease will not come.
const WAKE_AFTER_S: [u64; 4] = [1, 2, 4, 8];
const DROP_AFTER: Duration = Duration::from_secs(15);

impl Runtime {
    /// The outcome of an envelope for no hosted type.
    pub(crate) fn not_for_a_grain(&self, envelope: &Envelope) -> BoxFuture<'static, Outcome> {
        let target = envelope.target.clone();
        let answer = match target.addressed().filter(|_| target.gateway().is_none()) {
            Some(to) if self.deps.owners.own_session().is_some_and(|own| own.id() == to) => {
                self.answer(envelope)
            }
            Some(_) => Err(ErrorKind::Fenced),
            None => Err(self.unknown(&target.ty)),
        };
        answer.map_or_else(
            |kind| ready(Err(PlatformError::new(kind).at(&target).into())).boxed(),
            |answer| answer.map(Ok).boxed(),
        )
    }

    fn answer(&self, envelope: &Envelope) -> Result<BoxFuture<'static, Bytes>, ErrorKind> {
        let answer = match NodeCall::of(envelope)? {
            NodeCall::Labels => NodeCall::encode(self.deps.labels.get()),
            NodeCall::Room => NodeCall::encode(&self.room()),
            NodeCall::Keys { ty, selector, names_workers } => self.keys(&ty, &selector, names_workers)?,
            NodeCall::Image { grain, image } => self.keep_image(grain, image).map(|()| Bytes::new())?,
            NodeCall::Wake(grain) => {
                self.leasing(&grain)?.wake_unless_failing(&grain.key);
                Bytes::new()
            }
            NodeCall::Move { grain, to } => {
                let host = self.leasing(&grain)?;
                // This node may hold the lease unused, and only an activation gives a lease away.
                host.wake_unless_failing(&grain.key);
                let limit = envelope.deadline.since(self.deps.clock.boottime());
                return Ok(hand_over(host, &grain.key, to, limit, MoveFor::Version)
                    .map(|_| Bytes::new())
                    .boxed());
            }
        };
        Ok(ready(answer).boxed())
    }

    /// The host of a grain that has a lease of its own.
    fn leasing(&self, grain: &GrainId) -> Result<&Arc<Host>, ErrorKind> {
        let keys = self.services.iter().find(|service| service.name == grain.ty.as_str()).map(|s| s.keys);
        let host = self.hosts.by_name.get(&grain.ty).filter(|host| host.options.has_leases());
        host.filter(|_| keys == Some(grain.key.kind())).ok_or_else(|| self.unknown(&grain.ty))
    }

    /// How many more activations this node takes before it ends idle ones.
    fn room(&self) -> u64 {
        let free = self.deps.room().map_or(u64::MAX, |room| room.high_water().saturating_sub(room.used()));
        if self.deps.owners.takes_grains() { free } else { 0 }
    }

    fn keys(&self, ty: &GrainType, selector: &str, names_workers: bool) -> Result<Bytes, ErrorKind> {
        let host = self.hosts.by_name.get(ty).ok_or_else(|| self.unknown(ty))?;
        let is_meant = labels::matches(self.deps.labels.get(), selector)
            .map_err(|why| ErrorKind::BadArgument { why })?;
        let keys = match host.options.placement {
            Placement::Pool(_) if !names_workers => {
                let why =
                    format!("{ty} is a pool: upgrade Millet on the calling node to call all its workers");
                return Err(ErrorKind::BadArgument { why });
            }
            _ if !is_meant => Vec::new(),
            Placement::Pool(workers) => {
                (0..workers).map(|number| pool::worker_key(self.deps.owners.node(), number)).collect()
            }
            Placement::PerNode => vec![Key::Int(self.deps.owners.node().0)],
            _ => {
                let arriving = self.deps.arrivals.lock().keys(ty);
                [arriving, host.keys(limits::TARGETS + 1, 0)].concat()
            }
        };
        let (keys, limit) = (NodeCall::encode(&keys), limits::MESSAGE_BYTES);
        match keys.len() <= limit {
            true => Ok(keys),
            false => {
                Err(ErrorKind::TooLarge { what: format!("a list of keys of {} bytes", keys.len()), limit })
            }
        }
    }

    fn keep_image(&self, grain: GrainId, image: Bytes) -> Result<(), ErrorKind> {
        let (deps, host) = (&self.deps, self.leasing(&grain)?);
        let refused =
            |what: &str| ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what: what.into() };
        if !host.grain.migrates {
            return Err(ErrorKind::BadArgument {
                why: format!("{} does not migrate in this build", grain.ty),
            });
        }
        if !deps.owners.takes_grains() {
            return Err(refused("the node is leaving or frozen"));
        }
        let room = deps.room().filter(|_| host.is_bounded);
        let place = room.map(|room| room.take().ok_or_else(|| refused("the node is full"))).transpose()?;
        let number =
            deps.arrivals.lock().put(&grain, image, place).ok_or_else(|| refused("too many images wait"))?;
        deps.spawner
            .spawn("await-arrival", await_arrival(deps.clone(), Arc::downgrade(host), grain, number).boxed());
        Ok(())
    }
}

async fn await_arrival(deps: Arc<Deps>, host: Weak<Host>, grain: GrainId, number: u64) {
    for seconds in WAKE_AFTER_S {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let waits = deps.arrivals.lock().still_has(&grain, number);
        let Some(host) = host.upgrade().filter(|_| waits) else { return };
        host.wake_unless_failing(&grain.key);
    }
    tokio::time::sleep(DROP_AFTER).await;
    let mut arrivals = deps.arrivals.lock();
    if arrivals.still_has(&grain, number) {
        arrivals.remove(&grain);
        deps.counters.images_lost.add(1);
        tracing::warn!(%grain, "the image of a migrating grain is dropped: its lease has not come");
    }
}
