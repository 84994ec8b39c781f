//! Grains that let a client do everything that the edge offers, to anybody. The example `edge-node` hosts them too.

use std::{fmt::Display, time::Duration};

use millet::prelude::*;
use serde::{Deserialize, Serialize};

/// The one event.
#[millet::event(name = "note")]
#[derive(Serialize, Deserialize)]
pub struct Note {
    /// Its text.
    pub text: String,
}

/// What `echo` answers.
#[derive(Serialize, Deserialize)]
pub struct Echo {
    text: String,
    key: String,
    user: Option<String>,
}

/// A user's own grain.
pub struct Player {
    log: Persistent<Vec<String>>,
}

impl Grain for Player {
    type Service = PlayerService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(8)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { log: c.state("log") }
    }

    millet::states!(log);
}

#[millet::grain(name = "test.Player", key = text)]
impl Player {
    /// Logs in as anybody, with the password `secret`.
    #[client(open)]
    async fn sign_in(&self, ctx: &Ctx<Self>, user: String, password: String) -> Result<String, String> {
        // Named before the check: a method that fails logs nobody in.
        ctx.client().login(&user).await.map_err(text)?;
        if password == "secret" { Ok(user) } else { Err("wrong password".into()) }
    }

    /// Logs `joined N`. A user whose id begins with `guest` gets the note `welcome`, and joins `lobby`.
    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.log.push(format!("joined {}", ctx.client().session().unwrap_or_default()));
        if ctx.key().to_string().starts_with("guest") {
            ctx.user(ctx.key()).push(&Note { text: "welcome".into() }).await.map_err(text)?;
            ctx.room("lobby").join(ctx.key()).await.map_err(text)?;
        }
        Ok(())
    }

    /// Logs `left N`.
    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) {
        self.log.push(format!("left {}", ctx.client().session().unwrap_or_default()));
    }

    #[client]
    async fn echo(&self, ctx: &Ctx<Self>, text: String) -> Echo {
        Echo { text, key: ctx.key().to_string(), user: ctx.client().user().map(str::to_owned) }
    }

    /// Logs a text after so many milliseconds.
    #[client]
    async fn write(&mut self, _ctx: &Ctx<Self>, text: String, after_ms: u64) {
        // tidy: sleep: a turn that takes its time is the load
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        self.log.push(text);
    }

    #[client(any)]
    async fn log(&self, _ctx: &Ctx<Self>) -> Vec<String> {
        self.log.clone()
    }

    #[client(any)]
    async fn context(&self, ctx: &Ctx<Self>) -> Vec<(String, String)> {
        ctx.context().to_vec()
    }

    #[client]
    async fn join(&self, ctx: &Ctx<Self>, room: String) -> Result<bool, String> {
        ctx.room(room).join(ctx.key()).await.map_err(text)
    }

    #[client]
    async fn leave(&self, ctx: &Ctx<Self>, room: String) -> Result<(), String> {
        ctx.room(room).leave(ctx.key()).await.map_err(text)
    }

    /// Takes the user of this grain out of a room.
    #[client(any)]
    async fn expel(&self, ctx: &Ctx<Self>, room: String) -> Result<(), String> {
        ctx.room(room).leave(ctx.key()).await.map_err(text)
    }

    #[client]
    async fn publish(&self, ctx: &Ctx<Self>, room: String, text: String) -> Result<(), String> {
        ctx.room(room).publish(&Note { text }).await.map_err(self::text)
    }

    /// Sends one member a text's bytes, as the event `voice`.
    #[client]
    async fn whisper(&self, ctx: &Ctx<Self>, room: String, to: String, text: String) -> Result<(), String> {
        ctx.room(room).only([to]).publish_bytes("voice", text.as_bytes()).await.map_err(self::text)
    }

    /// Publishes in the room that has the grain's key as its name.
    #[client(any)]
    async fn say(&self, ctx: &Ctx<Self>, text: String) -> Result<(), String> {
        ctx.room(ctx.key()).publish(&Note { text }).await.map_err(self::text)
    }

    #[client(any)]
    async fn announce(&self, ctx: &Ctx<Self>, text: String) -> Result<(), String> {
        ctx.everybody().publish(&Note { text }).await.map_err(self::text)
    }

    /// Answers with so many copies of a text, as a result or as an error.
    #[client]
    async fn repeat(
        &self,
        _ctx: &Ctx<Self>,
        text: String,
        times: u32,
        fails: bool,
    ) -> Result<String, String> {
        if fails { Err(text.repeat(times as usize)) } else { Ok(text.repeat(times as usize)) }
    }

    #[client]
    async fn push(&self, ctx: &Ctx<Self>, user: String, text: String) -> Result<bool, String> {
        ctx.user(user).push(&Note { text }).await.map_err(self::text)
    }

    #[client]
    async fn kick(&self, ctx: &Ctx<Self>, user: String, reason: String) -> Result<bool, String> {
        ctx.user(user).kick(reason).await.map_err(text)
    }

    /// Has a reminder log `name`, or cancels it. Not for clients.
    async fn remind(
        &self,
        ctx: &Ctx<Self>,
        name: String,
        after_ms: Option<u64>,
        every_ms: Option<u64>,
    ) -> Result<(), String> {
        let (reminder, args) = (ctx.reminder(&name), player::WriteArgs { text: name, after_ms: 0 });
        let Some(after) = after_ms.map(Duration::from_millis) else {
            return reminder.cancel().await.map_err(text);
        };
        reminder.set::<player::Write>(args, after, every_ms.map(Duration::from_millis)).await.map_err(text)
    }
}

fn text(error: impl Display) -> String {
    error.to_string()
}
