//! The chat itself: a door that logs users in, and a grain for each channel.

use millet::prelude::*;
use serde::{Deserialize, Serialize};

#[millet::event(name = "said")]
#[derive(Clone, Serialize, Deserialize)]
pub struct Said {
    number: u64,
    user: String,
    text: String,
}

#[millet::event(name = "typing")]
#[derive(Serialize)]
pub struct Typing {
    user: String,
}

pub struct Door;

impl Grain for Door {
    type Service = DoorService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "chat.Door", key = text)]
impl Door {
    /// Believes any name. A real door would check a password here.
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> Result<(), String> {
        ctx.client().login(name).await.map_err(|e| e.to_string())
    }
}

pub struct Channel {
    history: Persistent<Vec<Said>>,
}

impl Grain for Channel {
    type Service = ChannelService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { history: c.state("history") }
    }
    millet::states!(history);
}

#[millet::grain(name = "chat.Channel", key = text)]
impl Channel {
    /// Lets the caller into the channel's room, and returns the last 50 messages.
    #[client(any)]
    async fn join(&self, ctx: &Ctx<Self>) -> Result<Vec<Said>, String> {
        ctx.room(ctx.key()).join(user(ctx)).await.map_err(|e| e.to_string())?;
        Ok(self.history.to_vec())
    }

    #[client(any)]
    async fn say(&mut self, ctx: &Ctx<Self>, text: String) -> Result<(), String> {
        if !(1..=500).contains(&text.chars().count()) {
            return Err("a message has 1 to 500 characters".into());
        }
        let said = Said { number: self.history.last().map_or(1, |s| s.number + 1), user: user(ctx), text };
        self.history.retain(|old| old.number + 50 > said.number);
        self.history.push(said.clone());
        self.history.save(ctx).await.map_err(|e| e.to_string())?; // Before anybody sees it.
        ctx.room(ctx.key()).publish(&said).await.map_err(|e| e.to_string())
    }

    #[client(any)]
    async fn typing(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.room(ctx.key()).publish(&Typing { user: user(ctx) }).await.map_err(|e| e.to_string())
    }
}

fn user(ctx: &Ctx<Channel>) -> String {
    ctx.client().user().unwrap_or_default().to_owned()
}
