//! The grains behind players' connections, `millet.User` and `millet.Room`, and the handles by which other grains use them.
//!
//! A gateway can crash at any time, so whatever must outlive a socket lives here. These are ordinary sharded grains on the
//! public API. They get a single activation, fencing and failover from the platform, and add no consensus of their own.
//! The rules are the pure state machines `millet_edge::login` and `millet_edge::stream`; this module is their driver. The
//! opening of `millet-edge` walks a resume through both crates.
//!
//! Invariants:
//!
//! - A turn only decides and saves. Calls to gateways and to the application's grains run off the turn (E23). So a JOINED
//!   method can push to its own user without a deadlock.
//! - A session's record is stored before the work that depends on it starts (E3, E20).
//! - A push or publish returns when its message has an offset, so a sender that awaits each keeps their order (E17). It does
//!   not wait for delivery, and is no part of the sender's commit.
//! - Messages are in memory only. An orderly move hands them to the next activation (E11); after a crash, clients get a gap.
//!
//! For example, a grain calls `ctx.room("inn").publish(&event)`. `handles` encodes the event and calls the grain in `room`.
//! Its `outlet` assigns the offset, and sends one append to each gateway that has members. If a gateway is far behind, the
//! room answers `Published::Later`, and the handle retries (backpressure).
//!
//! - `user`: `millet.User`, with one user's sessions and stream. `hooks`: calls JOINED and LEFT. `watches`: reports the
//!   connections of a dead gateway as closed.
//! - `room`: `millet.Room`, with one room's stream. `orphans`: remembers its gateways when an activation fails.
//! - `outlet`: drives the stream of either grain.
//! - `handles`: `ctx.client()`, `ctx.user(id)`, `ctx.room(name)`, `ctx.everybody()`. `later`: deferred replies.
//! - `parts`: views that differ by watcher. `grid`: a spatial index for them.
//! - `bans`: `millet.Bans`, the banned addresses. `missed`: counts confirmed pushes that no client will get.

mod bans;
mod grid;
mod handles;
mod hooks;
mod later;
mod missed;
mod orphans;
mod outlet;
mod parts;
mod room;
mod user;
mod watches;

use std::{sync::Arc, time::Duration};

pub use bans::{AddressBans, install_bans};
pub use grid::{BadPosition, Grid};
pub use handles::{Client, ClientCtx, RoomHandle, RoomSender, UserHandle};
pub use later::LaterReply;
use millet_core::{GrainId, PlatformError, SessionId, envelope::no_context, world::Spawner};
use millet_edge::{budget::Budget, protocol::Request};
use millet_runtime::{Detached, RuntimeBuilder, later::Relay};
pub use missed::MissedPushes;
pub use outlet::Published;
pub use parts::Parts;
pub use room::{Room, RoomOptions, RoomStatus};
pub use user::{SessionStatus, User, UserStatus};

/// Shards of `millet.User`, and of `millet.Room`: so many workers can share each.
const SHARDS: u32 = 64;
/// Before a call that has failed is repeated.
const RETRY: Duration = Duration::from_millis(100);

/// Makes a node host users and rooms, which need reminders too. The arguments are those of [`Shared::new`].
pub fn install(builder: RuntimeBuilder, grace: Duration, streams: Arc<Budget>) -> RuntimeBuilder {
    Shared::new(grace, streams).install(builder)
}

/// The resource that [`User`] and [`Room`] need.
pub struct Shared {
    grace: Duration,
    streams: Arc<Budget>,
    orphans: orphans::Orphans,
    watches: Arc<watches::Watches>,
}

impl Shared {
    /// A session outlives its connection by `grace`. The tails of streams share `streams`.
    pub fn new(grace: Duration, streams: Arc<Budget>) -> Self {
        Self::with_spawner(grace, streams, Arc::new(watches::CurrentRuntime))
    }

    /// As [`Shared::new`], but the tasks that watch gateways belong to `spawner`.
    #[doc(hidden)]
    pub fn with_spawner(grace: Duration, streams: Arc<Budget>, spawner: Arc<dyn Spawner>) -> Self {
        Self { grace, streams, orphans: orphans::Orphans::default(), watches: watches::Watches::new(spawner) }
    }

    /// As [`install`], with this resource.
    #[doc(hidden)]
    pub fn install(self, builder: RuntimeBuilder) -> RuntimeBuilder {
        builder.grain::<User>().grain::<Room>().resource(self).resource(Relay(later::defer))
    }
}

/// Asks a gateway. `None`: its node session has ended.
async fn ask_gateway<R: Request>(
    out: &Detached,
    gateway: SessionId,
    request: &R,
    within: Duration,
) -> Result<Option<R::Reply>, PlatformError> {
    let to = (GrainId::of_gateway(gateway), R::METHOD);
    match R::reply(out.call(to, request.encode(), no_context(), within).await) {
        Ok(reply) => Ok(Some(reply)),
        // The wait also spaces repeated calls.
        Err(error) => {
            tokio::time::timeout(RETRY, out.session_ended(gateway)).await.map(|()| None).map_err(|_| error)
        }
    }
}

/// Programs written against 0.1.1 use these signatures.
const _: fn(RuntimeBuilder, Duration, Arc<Budget>) -> RuntimeBuilder = install;
const _: fn(Duration, Arc<Budget>) -> Shared = Shared::new;
