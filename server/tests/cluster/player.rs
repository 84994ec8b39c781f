//! A client that logs in by its name, for the tests of what operators see and do.

use std::time::Duration;

use millet::{
    edge::{
        Socket,
        bot::{Bot, Heard, Options},
    },
    grain,
    prelude::*,
};
use tokio::{net::TcpStream, sync::mpsc};

const PATIENCE: Duration = Duration::from_secs(30);

/// A grain that logs in every client under the name that it gives.
pub struct Gate;

impl Grain for Gate {
    type Service = GateService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[grain(name = "test.Gate", key = int)]
impl Gate {
    /// Logs the client in.
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) {
        ctx.client().login(name).await.expect("named");
    }
}

pub struct Player {
    _bot: Bot,
    heard: mpsc::Receiver<String>,
}

impl Player {
    pub async fn named(gateway: &Node, name: &str) -> Self {
        let address = gateway.client_address().expect("a gateway");
        let dial = move || async move { Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Socket>) };
        let options =
            Options { dial: Box::new(move || Box::pin(dial())), token: None, patience: PATIENCE, seed: 1 };
        let (tell, heard) = mpsc::channel(64);
        let (bot, run) = Bot::new(options, move |heard| match heard {
            Heard::Event { stream, name, body } => drop(tell.try_send(format!("{stream}/{name} {body}"))),
            Heard::Offline { error } => drop(tell.try_send(error)),
            _ => {}
        });
        tokio::spawn(run);
        bot.call("test.Gate.enter", serde_json::json!({ "name": name })).await.expect("logged in");
        Self { _bot: bot, heard }
    }

    /// The next event as `stream/name body`, or why the session has ended.
    pub async fn hears(&mut self) -> String {
        tokio::time::timeout(PATIENCE, self.heard.recv()).await.expect("in time").expect("the bot runs")
    }
}
