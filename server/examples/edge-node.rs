//! A node for the tests of clients in other languages. It reads its settings from the environment, makes the cluster
//! with `--init`, prints its addresses as one line of JSON when it is ready, and leaves on SIGTERM.
//! The variables `CONFIRMED_PUSHES` and `ADDRESS_BANS` turn those on. `HEROES` adds the grains for the test of the console.

#[path = "../tests/edge/grains.rs"]
mod grains;
mod heroes;
mod values;

use std::time::Duration;

use millet::{
    Node,
    clients::AddressBans,
    config::Config,
    confirmed::{Confirmed, ConfirmedPush},
    prelude::*,
};

/// Logs every turn, so that a test sees what a client has repeated.
struct Till {
    log: Persistent<Vec<String>>,
    /// The value of both views. It is not saved.
    shown: serde_json::Value,
}

impl Grain for Till {
    type Service = TillService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { log: c.state("log"), shown: serde_json::Value::Null }
    }
    millet::states!(log);
}

#[millet::grain(name = "test.Till", key = text)]
impl Till {
    #[view]
    async fn own(&self, _: &Ctx<Self>) -> serde_json::Value {
        self.shown.clone()
    }

    #[view(room = "till:{key}")]
    async fn shared(&self, _: &Ctx<Self>) -> serde_json::Value {
        self.shown.clone()
    }

    #[client(any)]
    #[idempotent]
    async fn show(&mut self, _: &Ctx<Self>, json: String) -> Result<serde_json::Value, String> {
        self.shown = serde_json::from_str(&json).map_err(|e| e.to_string())?;
        Ok(self.shown.clone())
    }

    #[client(any)]
    async fn plain(&mut self, _: &Ctx<Self>, text: String) -> String {
        self.log.push(text);
        self.log.join(" ")
    }

    #[client]
    async fn give(
        &mut self,
        ctx: &Ctx<Self>,
        to: String,
        event: String,
        texts: Vec<String>,
        seconds: u64,
    ) -> Result<(), PlatformError> {
        texts.iter().try_for_each(|text| {
            let push = Confirmed::json(&event, &serde_json::json!(text).to_string())?;
            ctx.user(&to).push_confirmed(ctx, push.expires_after(Duration::from_secs(seconds)))
        })
    }

    /// Sends the JSON as a plain push, as an event of the user's room of the same name, and as a confirmed push.
    #[client]
    async fn relay(&mut self, ctx: &Ctx<Self>, json: String) -> Result<(), PlatformError> {
        let user = ctx.user(ctx.text_key());
        user.push_json("note", &json).await?;
        ctx.room(ctx.key()).publish_json("note", &json).await?;
        user.push_confirmed(ctx, Confirmed::json("note", &json)?)
    }

    /// For each of `keys`, publishes the newest-only note `KEY TEXT` in the room that is named like this grain.
    #[client(any)]
    async fn place(&self, ctx: &Ctx<Self>, keys: Vec<String>, text: String) -> Result<(), PlatformError> {
        for key in keys {
            let note = grains::Note { text: format!("{key} {text}") };
            ctx.room(ctx.key()).newest(key).publish(&note).await?;
        }
        Ok(())
    }

    /// Bans an IP address, or else a user.
    #[client]
    async fn ban(&self, ctx: &Ctx<Self>, whom: String, reason: String) -> Result<(), PlatformError> {
        let time = Duration::from_secs(1000);
        if whom.parse::<std::net::IpAddr>().is_ok() {
            AddressBans::new(ctx.detached()).ban(whom, time, reason).await
        } else {
            ctx.user(whom).ban(time, reason).await
        }
    }

    #[client]
    async fn waiting(&self, ctx: &Ctx<Self>, user: String) -> Result<usize, PlatformError> {
        Ok(ctx.user(user).outbox().await?.waiting)
    }

    #[client(any)]
    #[once]
    async fn buy(&mut self, ctx: &Ctx<Self>, text: String) -> String {
        self.plain(ctx, text).await
    }

    #[client(any)]
    #[idempotent]
    async fn set(&mut self, ctx: &Ctx<Self>, text: String) -> String {
        self.plain(ctx, text).await
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_env_filter("warn,openraft=off").with_writer(std::io::stderr).init();
    let init = std::env::args().any(|argument| argument == "--init");
    let mut builder = Node::builder();
    if std::env::var_os("CONFIRMED_PUSHES").is_some() {
        builder = builder.confirmed_pushes();
    }
    if std::env::var_os("ADDRESS_BANS").is_some() {
        builder = builder.address_bans();
    }
    if std::env::var_os("HEROES").is_some() {
        builder =
            builder.reminders().grain::<heroes::Hero>().grain::<heroes::Monster>().grain::<heroes::Quest>();
    }
    let node = builder
        .config(Config::from_env()?)
        .grain::<grains::Player>()
        .grain::<Till>()
        .grain::<values::Values>()
        .init(init)
        .start()
        .await?;
    let at = node.addresses();
    println!(
        "{}",
        serde_json::json!({ "client": node.client_address(), "peer": at.peer, "api": at.api, "admin": at.admin })
    );
    node.until_signal().await?;
    Ok(())
}
