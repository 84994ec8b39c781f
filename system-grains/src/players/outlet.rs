//! Drives the [`Owner`] of a stream inside its grain: sends appends off the turn, batches messages for a room's window,
//! applies backpressure to senders, and trims the replay buffer.

use std::time::Duration;

use millet_core::{BootTime, Epoch, ErrorKind, PlatformError, SessionId};
use millet_edge::{
    budget::Share,
    limits,
    protocol::{StreamName, ToStream},
    stream::{Appended, Image, Message, Owner},
};
use millet_runtime::{Ctx, Detached, Grain, Persistent};
use serde::{Deserialize, Serialize};

use crate::players::{Shared, ask_gateway};

/// Between two trims of a tail that gets no messages.
const TRIM: Duration = Duration::from_secs(5);

/// What has become of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Published {
    /// It has its offset.
    Yes,
    /// A gateway is behind, and the tail would drop what it has not got. The sender repeats it.
    Later,
}

/// A grain that owns a stream.
pub(crate) trait HasOutlet: Grain {
    fn outlet(&mut self) -> &mut Outlet;
}

pub(crate) struct Outlet {
    pub(crate) name: StreamName,
    pub(crate) owner: Owner,
    share: Share,
    /// Messages gather for this long before they are sent.
    pub(crate) window: Duration,
    is_batching: bool,
    is_trim_due: bool,
    /// Since when senders get [`Published::Later`] because a gateway is behind.
    backpressure_since: Option<BootTime>,
}

impl Outlet {
    /// Without a stream until [`Outlet::open`].
    pub(crate) fn new(name: StreamName, shared: &Shared) -> Self {
        let (owner, share) = (Owner::new(Epoch::default(), &mut None, BootTime(0)), shared.streams.share());
        Self {
            name,
            owner,
            share,
            window: Duration::ZERO,
            is_batching: false,
            is_trim_due: false,
            backpressure_since: None,
        }
    }

    /// Continues the stored stream, which is removed from the store first (E11), or begins a new one.
    pub(crate) async fn open<G: HasOutlet>(
        &mut self,
        ctx: &Ctx<G>,
        stored: &mut Persistent<Option<Box<Image>>>,
        history: u32,
    ) -> Result<(), String> {
        let mut image = stored.as_deref().cloned();
        self.owner = Owner::new(ctx.epoch(), &mut image, now(ctx));
        self.owner.tail.history = history;
        if stored.is_some() && image.is_none() {
            stored.clear(ctx).await.map_err(|e| e.to_string())?;
        }
        self.trim(ctx);
        self.send(ctx);
        Ok(())
    }

    pub(crate) fn publish<G: HasOutlet>(&mut self, ctx: &Ctx<G>, message: Message) -> Published {
        let (now, (bytes, patience)) = (now(ctx), limits::UNCONFIRMED);
        self.backpressure_since =
            self.owner.is_ahead_by(bytes).then(|| self.backpressure_since.unwrap_or(now));
        if self.backpressure_since.is_some_and(|since| now.since(since) < patience) {
            // Send the batch without waiting for the end of its window.
            self.is_batching = false;
            self.send(ctx);
            return Published::Later;
        }
        self.owner.publish(message, now);
        if !self.window.is_zero() && !self.is_batching {
            let timer = ctx.timer(self.window, None, |grain, ctx| {
                grain.outlet().is_batching = false;
                Box::pin(async { grain.outlet().send(ctx) })
            });
            self.is_batching = timer.is_set();
        }
        self.send(ctx);
        self.trim(ctx);
        Published::Yes
    }

    pub(crate) fn attach<G: HasOutlet>(&mut self, ctx: &Ctx<G>, gateway: SessionId) {
        self.owner.attach(gateway);
        self.send(ctx);
    }

    fn release_senders(&mut self) {
        self.backpressure_since.take_if(|_| !self.owner.is_ahead_by(limits::UNCONFIRMED.0));
    }

    fn send<G: HasOutlet>(&mut self, ctx: &Ctx<G>) {
        if self.is_batching {
            return;
        }
        for (gateway, append) in self.owner.appends() {
            let (out, request) = (ctx.detached(), ToStream { stream: self.name.clone(), append });
            let is_sent = ctx.spawn(send_append(out, gateway, request), move |grain, ctx, answer| {
                let answer = answer.ok().map(|answer| answer.unwrap_or(Appended::Unwanted));
                grain.outlet().owner.appended(gateway, answer);
                grain.outlet().release_senders();
                grain.outlet().send(ctx);
            });
            if !is_sent {
                self.owner.appended(gateway, None);
            }
        }
    }

    fn trim<G: HasOutlet>(&mut self, ctx: &Ctx<G>) {
        let tail = &mut self.owner.tail;
        tail.trim(now(ctx), self.share.hold(tail.bytes()));
        self.share.hold(tail.bytes());
        if tail.bytes() > 0 && !self.is_trim_due {
            let timer = ctx.timer(TRIM, None, |grain, ctx| {
                grain.outlet().is_trim_due = false;
                Box::pin(async { grain.outlet().trim(ctx) })
            });
            self.is_trim_due = timer.is_set();
        }
    }
}

/// An older gateway cannot read marks, and gets the append again without them.
async fn send_append(
    out: Detached,
    gateway: SessionId,
    mut request: ToStream,
) -> Result<Option<Appended>, PlatformError> {
    loop {
        match ask_gateway(&out, gateway, &request, limits::CALL_DEADLINE).await {
            Err(error)
                if matches!(error.kind(), ErrorKind::BadArgument { .. })
                    && request.append.messages.iter().any(Message::is_marked) =>
            {
                request.append = request.append.unmarked()
            }
            answer => return answer,
        }
    }
}

pub(crate) fn now<G: Grain>(ctx: &Ctx<G>) -> BootTime {
    ctx.detached().clock().boottime()
}
