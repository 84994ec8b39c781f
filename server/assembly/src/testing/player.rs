//! A player in a test: a client that speaks the real protocol with the gateways of a cluster in memory.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use millet_edge::{
    Socket,
    bot::{Bot, Dial, Failure, Heard, Options},
};
use millet_world::World;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;

use super::PATIENCE;

/// What a player keeps until the test reads it.
const UNREAD: usize = 65_536;
/// A gateway that is silent for so long is asked for a sign of life, as the SDK does.
const SILENCE: Duration = Duration::from_secs(2);

/// The addresses of all gateways that a cluster has started. Those that have gone refuse connections.
pub(super) type Gateways = Arc<Mutex<Vec<SocketAddr>>>;

/// A client of the gateways; see [`Cluster::player`](super::Cluster::player). Dropping it breaks its connection.
pub struct Player {
    bot: Bot,
    heard: mpsc::Receiver<Heard>,
}

impl Player {
    /// Connects to `first`, or else to the oldest of `gateways` that runs, now and after each loss.
    pub(super) fn new(world: &World, first: SocketAddr, gateways: Gateways) -> Self {
        let net = world.net.clone();
        let dial: Dial = Box::new(move || {
            let (net, gateways) = (net.clone(), gateways.lock().clone());
            Box::pin(async move {
                for gateway in std::iter::once(first).chain(gateways) {
                    if let Ok(stream) = net.connect(&gateway.to_string()).await {
                        return Ok(Box::new(stream) as Box<dyn Socket>);
                    }
                }
                Err(io::ErrorKind::ConnectionRefused.into())
            })
        });
        let (hear, heard) = mpsc::channel(UNREAD);
        let options = Options { dial, token: None, patience: SILENCE, seed: world.entropy.next_u64() };
        let (bot, running) = Bot::new(options, move |heard| {
            let is_full = matches!(hear.try_send(heard), Err(mpsc::error::TrySendError::Full(_)));
            assert!(!is_full, "a player has {UNREAD} events that the test has not read");
        });
        world.io.spawn("player", running);
        Self { bot, heard }
    }

    /// Calls a route, such as `chat.Channel/lobby.say`, with arguments by name. Log in by calling an open method.
    ///
    /// # Errors
    /// What a client would be told (docs/clients/protocol.md).
    pub async fn call(&self, route: &str, args: Value) -> Result<Value, Failure> {
        self.bot.call(route, args).await
    }

    /// As [`call`](Self::call), under a request id: a `#[once]` method gives a repeat the first answer.
    ///
    /// # Errors
    /// The same.
    pub async fn call_as(&self, request: &str, route: &str, args: Value) -> Result<Value, Failure> {
        self.bot.call_as(request, route, args).await
    }

    /// Watches a view, such as `chat.Channel/lobby.summary`, also on later connections.
    ///
    /// # Errors
    /// What a client would be told.
    pub async fn watch(&self, view: &str) -> Result<WatchedView, Failure> {
        let (show, values) = mpsc::channel(UNREAD);
        let id = self.bot.watch(view, move |value| {
            let is_full = matches!(show.try_send(value), Err(mpsc::error::TrySendError::Full(_)));
            assert!(!is_full, "a view has {UNREAD} values that the test has not read");
        });
        Ok(WatchedView { id: id.await?, values })
    }

    /// Ends a watch.
    ///
    /// # Errors
    /// The same.
    pub async fn unwatch(&self, view: WatchedView) -> Result<(), Failure> {
        self.bot.unwatch(view.id).await
    }

    /// The next thing that happens to the player: an event, a gap, a login, a loss.
    ///
    /// # Panics
    /// If nothing happens for a minute, or the session is over and that was heard already.
    pub async fn heard(&mut self) -> Heard {
        let heard = tokio::time::timeout(PATIENCE, self.heard.recv()).await;
        heard.expect("the player hears something within a minute").expect("the player's session goes on")
    }

    /// The body of the next event with this name. Whatever comes before it is dropped.
    ///
    /// # Panics
    /// If it does not come within a minute.
    pub async fn event(&mut self, name: &str) -> Value {
        let search = async {
            loop {
                match self.heard().await {
                    Heard::Event { name: heard, body, .. } if heard == name => return body,
                    _ => {}
                }
            }
        };
        let found = tokio::time::timeout(PATIENCE, search).await;
        found.unwrap_or_else(|_| panic!("no event {name:?} came within {PATIENCE:?}"))
    }
}

/// Every value of a view that a [`Player`] is shown.
pub struct WatchedView {
    id: u16,
    values: mpsc::Receiver<Result<Value, Failure>>,
}

impl WatchedView {
    /// The next value.
    ///
    /// # Errors
    /// Why the view has none now. The watch goes on.
    ///
    /// # Panics
    /// If nothing comes for a minute, or the player was dropped.
    pub async fn next(&mut self) -> Result<Value, Failure> {
        let next = tokio::time::timeout(PATIENCE, self.values.recv()).await;
        next.expect("the view changes within a minute").expect("the player is not dropped")
    }

    /// The next value that `fits`. Whatever comes before it is dropped.
    ///
    /// # Panics
    /// If it does not come within a minute.
    pub async fn until(&mut self, fits: impl Fn(&Value) -> bool) -> Value {
        let mut last = None;
        let search = async {
            loop {
                match self.values.recv().await.expect("the player is not dropped") {
                    Ok(value) if fits(&value) => return value,
                    other => last = Some(other),
                }
            }
        };
        let found = tokio::time::timeout(PATIENCE, search).await;
        found.unwrap_or_else(|_| panic!("no value has fitted within {PATIENCE:?}; the last was {last:?}"))
    }
}
