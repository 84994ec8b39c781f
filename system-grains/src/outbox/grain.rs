//! The grain `millet.Outbox`: the confirmed pushes of one user, under the user's id. No login waits for it (E18).
//!
//! A client fetches after each login, resume and hint, and repeats a fetch until it is answered. The hint leaves *before*
//! the push's commit, and the fetch waits behind that turn. So no crash leaves a stored push without its hint.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, SystemTime},
};

use millet_core::{PlatformError, sabotage, wait::Backoff};
use millet_edge::stream::Message;
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent, Table};
use serde::{Deserialize, Serialize};

use crate::{
    outbox::{
        Confirmed, OutboxStatus,
        head::{CALL_BOUND, Head, Missed, SEND_BOUND},
        hint,
        push::millis,
    },
    players::MissedPushes,
};

/// As many as `millet.User` has.
const SHARDS: u32 = 64;
/// An outbox stays active for so long after its last use.
const IDLE: Duration = Duration::from_secs(30);
/// A fetch brings at most so many pushes, and no further one once it has so many bytes.
const FETCH_PUSHES: usize = 128;
const FETCH_BYTES: usize = 64 * 1024;
/// Between two removals of expired pushes from an outbox that nobody uses.
const SWEEP: Duration = Duration::from_secs(7 * 24 * 3600);
/// Between the tries of a hint. Each is a commit.
const HINT_PAUSES: Backoff = Backoff::from_millis(1000, LONGEST_PAUSE_MS);
const LONGEST_PAUSE_MS: u64 = 8000;
/// The event that tells a client of pushes that it will not get.
const MISSED: &str = "millet.missed";

/// A push in the table.
#[derive(Clone, Serialize, Deserialize)]
struct Waiting {
    id: String,
    message: Message,
    expires_ms: u64,
}

/// A push as a client gets it.
#[derive(Serialize, Deserialize)]
pub struct Fetched {
    id: String,
    event: String,
    json: String,
}

/// The outbox of one user.
pub struct Outbox {
    head: Persistent<Head>,
    pushes: Table<u64, Waiting>,
    /// A hint was given since the last fetch.
    is_hinted: bool,
    /// This activation has taken a push, so more are likely.
    has_added: bool,
    metrics: Arc<MissedPushes>,
}

impl Grain for Outbox {
    type Service = OutboxService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS).idle_after(IDLE).message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            head: c.state("head"),
            pushes: c.table("pushes"),
            is_hinted: false,
            has_added: false,
            metrics: c.resource(),
        }
    }

    millet_runtime::states!(head, pushes);

    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if self.head.hint_ms != 0 {
            self.back_up_hint(ctx, 0);
        }
        Ok(())
    }
}

#[millet_macros::grain(name = "millet.Outbox", key = text, crate = crate)]
impl Outbox {
    /// Removes the pushes with the ids `handled`. Returns the oldest others, except events with a name in `skip`.
    #[client]
    async fn fetch(&mut self, ctx: &Ctx<Self>, handled: Vec<String>, skip: Vec<String>) -> Vec<Fetched> {
        let handled = BTreeSet::from_iter(handled);
        let removed = self.remove(|push| handled.contains(&push.id));
        self.expire(now_ms(ctx));
        if self.head.notice.as_ref().is_some_and(|(id, _)| handled.contains(id)) {
            self.head.notice = None;
        }
        if self.head.owes_notice() {
            self.head.make_notice(ctx.epoch());
        }
        self.is_hinted = false;
        let batch = self.batch(&BTreeSet::from_iter(skip));
        if batch.is_empty() && !self.has_added {
            ctx.deactivate_when_idle();
        }
        sabotage!(E19, self.pushes.extend(removed));
        batch
    }

    /// Takes a sent push. One that does not fit is not parked: parked messages never expire, and would stop its senders.
    async fn add(&mut self, ctx: &Ctx<Self>, push: Confirmed) -> Result<(), PlatformError> {
        self.expire(now_ms(ctx));
        if let Err(error) = push.check() {
            self.count_drop();
            tracing::warn!(user = ?ctx.text_key(), ?error, "a malformed confirmed push is dropped");
        } else if SEND_BOUND.allows(self.pushes.len() + 1, self.head.bytes + size(&push.message)) {
            self.insert(ctx, push)?;
        } else {
            self.count_drop();
            let (user, dropped) = (ctx.text_key(), self.head.missed.dropped);
            if dropped.is_power_of_two() {
                tracing::warn!(
                    ?user,
                    dropped,
                    "a full outbox drops confirmed pushes; send fewer, or let them expire sooner"
                );
            }
        }
        self.hint(ctx, 0).await
    }

    /// Takes a push, or refuses it without any change.
    #[once(id)]
    async fn add_once(&mut self, ctx: &Ctx<Self>, id: String, push: Confirmed) -> Result<(), PlatformError> {
        drop(id);
        push.check()?;
        let OutboxStatus { waiting, bytes, .. } = self.status(ctx).await;
        if !CALL_BOUND.allows(waiting + 1, bytes + size(&push.message)) {
            return Err(CALL_BOUND.refusal());
        }
        self.add(ctx, push).await
    }

    /// How it stands.
    async fn status(&self, ctx: &Ctx<Self>) -> OutboxStatus {
        let (mut status, now_ms) = (self.head.status(), now_ms(ctx));
        for (_, push) in self.pushes.iter().filter(|(_, push)| push.expires_ms > now_ms) {
            status.waiting += 1;
            status.bytes += size(&push.message);
        }
        status.expired += (self.pushes.len() - status.waiting) as u64;
        status
    }

    /// Repeats a hint that has failed.
    async fn hint_again(&mut self, ctx: &Ctx<Self>, due_ms: u64, failures: u32) -> Result<(), PlatformError> {
        if self.head.hint_ms != due_ms {
            return Ok(());
        }
        self.head.hint_ms = 0;
        if self.pushes.is_empty() { Ok(()) } else { self.hint(ctx, failures).await }
    }

    /// Removes expired pushes from the store.
    async fn sweep(&mut self, ctx: &Ctx<Self>, due_ms: u64) -> Result<(), PlatformError> {
        if self.head.sweep_ms != due_ms {
            return Ok(());
        }
        self.head.sweep_ms = 0;
        self.expire(now_ms(ctx));
        self.plan_sweep(ctx)
    }
}

impl Outbox {
    fn insert(&mut self, ctx: &Ctx<Self>, push: Confirmed) -> Result<(), PlatformError> {
        let (id, expires_ms) = (self.head.next_id(ctx.epoch()), now_ms(ctx).saturating_add(push.lifetime_ms));
        self.head.bytes += size(&push.message);
        self.head.earliest_ms = self.head.earliest_ms.min(expires_ms);
        self.pushes.insert(self.head.last, Waiting { id, message: push.message, expires_ms });
        self.has_added = true;
        self.plan_sweep(ctx)
    }

    /// Changes no state if nothing matches, so that a fetch without news writes nothing.
    fn remove(&mut self, matches: impl Fn(&Waiting) -> bool) -> Vec<(u64, Waiting)> {
        let found = self.pushes.iter().filter(|(_, push)| matches(push));
        let found: Vec<_> = found.map(|(number, push)| (*number, push.clone())).collect();
        for (number, push) in &found {
            self.pushes.remove(number);
            self.head.bytes = self.head.bytes.saturating_sub(size(&push.message));
        }
        found
    }

    fn count_drop(&mut self) {
        self.head.missed.dropped += 1;
        self.metrics.dropped.fetch_add(1, Relaxed);
    }

    fn expire(&mut self, now_ms: u64) {
        if self.pushes.is_empty() || now_ms < self.head.earliest_ms {
            return;
        }
        let expired = self.remove(|push| push.expires_ms <= now_ms);
        self.head.missed.expired += expired.len() as u64;
        self.metrics.expired.fetch_add(expired.len() as u64, Relaxed);
        self.head.earliest_ms = self.pushes.iter().map(|(_, push)| push.expires_ms).min().unwrap_or(u64::MAX);
    }

    fn batch(&self, skip: &BTreeSet<String>) -> Vec<Fetched> {
        let notice = self.head.notice.clone().map(|(id, Missed { expired, dropped })| {
            let json = format!(r#"{{"expired":{expired},"dropped":{dropped}}}"#);
            Fetched { id, event: MISSED.into(), json }
        });
        let (mut batch, mut bytes) = (Vec::from_iter(notice.filter(|_| !skip.contains(MISSED))), 0);
        for (_, Waiting { id, message, .. }) in self.pushes.iter() {
            if batch.len() == FETCH_PUSHES || bytes >= FETCH_BYTES {
                break;
            }
            if !skip.contains(message.name()) {
                bytes += size(message);
                batch.push(Fetched {
                    id: id.clone(),
                    event: message.name().into(),
                    json: millet_codec::json::quote_long_integers(message.json()).into(),
                });
            }
        }
        batch
    }

    fn plan_sweep(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if self.pushes.is_empty() || self.head.sweep_ms > now_ms(ctx) {
            return Ok(());
        }
        self.head.sweep_ms = now_ms(ctx) + millis(SWEEP);
        ctx.send_after::<OutboxService>(ctx.key().clone(), SWEEP).sweep(self.head.sweep_ms)
    }

    /// Makes the client fetch after this turn. If that fails, the next try is a timed send in the turn's commit.
    async fn hint(&mut self, ctx: &Ctx<Self>, failures: u32) -> Result<(), PlatformError> {
        if self.head.hint_ms > now_ms(ctx) + LONGEST_PAUSE_MS {
            // The wall clock has gone back, so that try is far away.
            self.head.hint_ms = 0;
        }
        if self.is_hinted || self.head.hint_ms > now_ms(ctx) {
            return Ok(());
        }
        sabotage!(E19Hint, {
            ctx.timer(Duration::ZERO, None, |_, ctx| {
                Box::pin(async { _ = hint::give(ctx.detached(), ctx.text_key()).await })
            });
            return Ok(());
        });
        self.is_hinted = hint::give(ctx.detached(), ctx.text_key()).await;
        sabotage!(E19Again, return Ok(()));
        if self.is_hinted {
            return Ok(());
        }
        let pause = HINT_PAUSES.after(failures);
        self.head.hint_ms = now_ms(ctx) + millis(pause);
        self.back_up_hint(ctx, failures.saturating_add(1));
        ctx.send_after::<OutboxService>(ctx.key().clone(), pause)
            .hint_again(self.head.hint_ms, failures.saturating_add(1))
    }

    /// A timed send is late if the wall clock goes back, and a timer is not. Only the first of the two has an effect.
    fn back_up_hint(&self, ctx: &Ctx<Self>, failures: u32) {
        let due_ms = self.head.hint_ms;
        ctx.timer(Duration::from_millis(LONGEST_PAUSE_MS), None, move |outbox, ctx| {
            Box::pin(async move {
                if let Err(error) = outbox.hint_again(ctx, due_ms, failures).await {
                    tracing::warn!(user = ?ctx.text_key(), %error, "the next try of a hint was not stored");
                }
            })
        });
    }
}

fn size(message: &Message) -> usize {
    message.name().len() + message.json().len()
}

fn now_ms(ctx: &Ctx<Outbox>) -> u64 {
    ctx.now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}
