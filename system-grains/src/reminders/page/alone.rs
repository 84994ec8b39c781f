//! Lets one suspected reminder run at a time in the whole cluster (T17). The first root page gives the permit.
//!
//! A node's own permit is not enough, because pages on two nodes may call grains on the same third one.

use std::time::Duration;

use millet_core::{CallError, ErrorKind, Method, PlatformError, envelope::no_context, limits};
use millet_runtime::Detached;
use tokio::{
    sync::{OwnedMutexGuard, oneshot},
    time::{sleep, timeout},
};

use super::page::{EnterAlone, EnterAloneArgs, LeaveAlone, LeaveAloneArgs};
use crate::reminders::{
    suspects::DEATH_SEEN_WITHIN_MS,
    table::{Id, ROOTS},
};

/// No permit is given so soon after a death: other stored work that ends a process runs then.
const QUIET_MS: u64 = 10_000;
/// A permit lasts for a call of a minute, and the wait for a death.
const PERMIT_MS: u64 = 60_000 + DEATH_SEEN_WITHIN_MS;
/// After so long a reminder runs with its node's permit only.
const PATIENCE: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(200);

/// Who has the cluster's permit, and since when. Pure, and not stored: a death ends the permit anyway.
#[derive(Default)]
pub(super) struct Holder(Option<(Id, u64)>);

impl Holder {
    pub(super) fn enter(&mut self, id: Id, death_ms: u64, now_ms: u64) -> bool {
        self.0.take_if(|(own, since_ms)| {
            *own == id || *since_ms <= death_ms || now_ms.abs_diff(*since_ms) > PERMIT_MS
        });
        let is_given = self.0.is_none() && now_ms.abs_diff(death_ms) >= QUIET_MS;
        if is_given {
            self.0 = Some((id, now_ms));
        }
        is_given
    }

    pub(super) fn leave(&mut self, id: &Id) {
        self.0.take_if(|(own, _)| own == id);
    }
}

/// The permits of this node and of the cluster.
pub(super) struct Permit {
    out: Detached,
    id: Id,
    _of_node: OwnedMutexGuard<()>,
}

impl Permit {
    pub(super) async fn acquire(out: Detached, id: Id) -> Self {
        let (of_node, args) = (out.alone().await, EnterAloneArgs { id: id.clone() });
        let entering = async {
            loop {
                match ask::<EnterAlone>(&out, &args).await {
                    Ok(true) => return,
                    // An older build has the page.
                    Err(CallError::Platform(error))
                        if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) =>
                    {
                        return;
                    }
                    Ok(false) | Err(_) => {}
                }
                sleep(POLL).await;
            }
        };
        timeout(PATIENCE, entering).await.unwrap_or_default();
        Self { out, id, _of_node: of_node }
    }

    /// Keeps both until the sender of `ended` is dropped.
    pub(super) async fn keep_until(self, ended: oneshot::Receiver<()>) {
        let _either_way = timeout(Duration::from_millis(PERMIT_MS), ended).await;
        let _else_it_expires = ask::<LeaveAlone>(&self.out, &LeaveAloneArgs { id: self.id }).await;
    }
}

/// Whether a node dies, or has died, beyond the `known_count` of deaths.
pub(super) async fn sees_death(out: &Detached, known_count: u64) -> bool {
    let death = async {
        while out.deaths().count == known_count {
            sleep(POLL).await;
        }
    };
    timeout(Duration::from_millis(DEATH_SEEN_WITHIN_MS), death).await.is_ok()
}

async fn ask<M: Method>(out: &Detached, args: &M::Args) -> Result<M::Res, CallError<M::Error>> {
    let (to, args) =
        ((super::id(ROOTS.start), M::INFO.id), M::encode_args(args).map_err(PlatformError::new)?);
    M::decode_result(out.call(to, args, no_context(), limits::DEFAULT_DEADLINE).await)
}
