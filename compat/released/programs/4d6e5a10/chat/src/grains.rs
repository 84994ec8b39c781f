//! The chat itself: a door that logs users in, and a grain for each channel.

use millet::all::*;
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

#[derive(Serialize, Deserialize)]
pub struct Summary {
    messages: u64,
    last: Option<Said>,
}

#[derive(Grain)]
pub struct Door;

#[millet::grain(name = "chat.Door", key = text)]
impl Door {
    /// Believes any name. A real door would check a password here.
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(ctx.client().login(name).await?)
    }
}

#[derive(Grain)]
pub struct Channel {
    #[state("history")]
    history: Persistent<Vec<Said>>,
}

#[millet::grain(name = "chat.Channel", key = text)]
impl Channel {
    /// Lets the caller into the channel's room, and returns the last 50 messages.
    #[client(any)]
    async fn join(&self, ctx: &Ctx<Self>) -> CallResult<Vec<Said>> {
        ctx.room(ctx.key()).join(user(ctx)).await?;
        Ok(self.history.to_vec())
    }

    #[client(any)]
    async fn say(&mut self, ctx: &Ctx<Self>, text: String) -> CallResult<()> {
        if !(1..=500).contains(&text.chars().count()) {
            return Err("a message has 1 to 500 characters".into());
        }
        let said = Said { number: self.history.last().map_or(1, |s| s.number + 1), user: user(ctx), text };
        self.history.retain(|old| old.number + 50 > said.number);
        self.history.push(said.clone());
        self.history.save(ctx).await?; // Before anybody sees it.
        Ok(ctx.room(ctx.key()).publish(&said).await?)
    }

    /// Members can watch this, and see each change.
    #[view(room = "{key}")]
    async fn summary(&self) -> Summary {
        let last = self.history.last().cloned();
        Summary { messages: last.as_ref().map_or(0, |said| said.number), last }
    }

    #[client(any)]
    async fn typing(&self, ctx: &Ctx<Self>) -> CallResult<()> {
        Ok(ctx.room(ctx.key()).publish(&Typing { user: user(ctx) }).await?)
    }
}

fn user(ctx: &Ctx<Channel>) -> String {
    ctx.client().user().unwrap_or_default().to_owned()
}
