//! The grain `millet.Room`: numbers a room's messages and sends them to the gateways that have members.
//!
//! Gateways attach more often than idle grains are collected, so a room with members stays active (E12).

use std::{sync::Arc, time::Duration};

use millet_core::SessionId;
use millet_edge::{
    protocol::{self, StreamName},
    stream::{Image, Message, Position},
};
use millet_runtime::{Create, Ctx, EndReason, Grain, GrainOptions, Persistent};
use serde::{Deserialize, Serialize};

use crate::players::{
    SHARDS, Shared,
    outlet::{HasOutlet, Outlet, Published},
};

/// How a room treats its messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RoomOptions {
    /// How long messages gather before they are sent, in milliseconds.
    pub window_ms: u64,
    /// How many of the newest messages a new member gets.
    pub history: u32,
}

impl RoomOptions {
    /// Lets messages gather for this long, a second at most. Each member then gets them in one write.
    #[must_use]
    pub fn window(self, window: Duration) -> Self {
        Self { window_ms: u64::try_from(window.as_millis()).unwrap_or(u64::MAX), ..self }
    }

    /// Gives a new member so many of the newest messages, as far as they fit into 16 KiB. A crash of the room's node
    /// loses them. A page that was reloaded is no new member: give it [`RoomHandle::history`](crate::players::RoomHandle::history).
    #[must_use]
    pub fn history(self, messages: u32) -> Self {
        Self { history: messages, ..self }
    }
}

/// How a room stands.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoomStatus {
    /// The position after its newest message.
    pub head: Position,
    /// The options that the room has now.
    pub options: RoomOptions,
    /// The node sessions of the gateways that follow it.
    pub gateways: Vec<SessionId>,
}

/// The grain of one room.
pub struct Room {
    options: Persistent<RoomOptions>,
    image: Persistent<Option<Box<Image>>>,
    outlet: Outlet,
    shared: Arc<Shared>,
}

impl Grain for Room {
    type Service = RoomService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let shared = c.resource();
        let outlet = Outlet::new(StreamName::Room(c.key().to_string().into()), &shared);
        Self { options: c.state("options"), image: c.state("stream"), outlet, shared }
    }

    millet_runtime::states!(options, image);

    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.outlet.open(ctx, &mut self.image, self.options.history).await?;
        self.apply_options();
        for gateway in self.shared.orphans.take(&self.outlet.name) {
            self.outlet.attach(ctx, gateway);
        }
        Ok(())
    }

    async fn deactivate(&mut self, _: &Ctx<Self>, why: EndReason) {
        // No session has a position in a room that has been idle.
        if why != EndReason::Idle || self.outlet.owner.tail.bytes() > 0 {
            *self.image = Some(Box::new(self.outlet.owner.image()));
        }
    }
}

#[millet_macros::grain(name = "millet.Room", key = text, crate = crate)]
impl Room {
    /// Gives a message its offset.
    async fn publish(&mut self, ctx: &Ctx<Self>, message: Message) -> Published {
        self.outlet.publish(ctx, message)
    }

    /// A gateway wants the stream.
    #[idempotent]
    async fn attach(&mut self, ctx: &Ctx<Self>, request: protocol::Attach) {
        self.outlet.attach(ctx, request.gateway);
    }

    /// Stores the options.
    #[idempotent]
    async fn configure(&mut self, _ctx: &Ctx<Self>, options: RoomOptions) {
        if *self.options != options {
            *self.options = options;
            self.apply_options();
        }
    }

    /// The messages that every new member would get, as JSON.
    async fn history(&self, _ctx: &Ctx<Self>) -> Vec<Message> {
        let tail = &self.outlet.owner.tail;
        let head = tail.head().offset;
        let first = head.saturating_sub(self.options.history.into()).max(tail.base().offset);
        let current = (first..).zip(tail.after(first)).filter(|(at, _)| !tail.is_replaced_before(*at, head));
        current.filter_map(|(_, message)| message.unmarked()).collect()
    }

    /// How it stands.
    async fn status(&self, _ctx: &Ctx<Self>) -> RoomStatus {
        let owner = &self.outlet.owner;
        RoomStatus { head: owner.tail.head(), options: *self.options, gateways: owner.followers().collect() }
    }
}

impl Room {
    fn apply_options(&mut self) {
        self.outlet.window = Duration::from_millis(self.options.window_ms);
        self.outlet.owner.tail.history = self.options.history;
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.shared.orphans.leave(self.outlet.name.clone(), self.outlet.owner.followers().collect());
    }
}

impl HasOutlet for Room {
    fn outlet(&mut self) -> &mut Outlet {
        &mut self.outlet
    }
}
