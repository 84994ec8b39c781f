//! What a player can do, and the task that keeps its connection open between calls.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Context as _, Result};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

/// One call. Those that read answer with a number, and the others with 0.
pub enum Act {
    Rename(String),
    Score(u64),
    /// Counts the named rows among the best so many.
    Top(u64),
    /// Adds one piece of gold.
    Earn,
    Balance,
    Save(Value),
    /// Returns the saved field `n`.
    Load,
    /// Asks this user, or accepts.
    Befriend(Arc<str>),
    /// Counts the friends.
    Friends,
    /// Writes to this user.
    Say(Arc<str>),
    /// Ends the session. The connection closes afterwards.
    LogOut,
}

/// A running game server with its database.
pub trait Backend {
    /// A connection to it.
    type Session: Session;

    /// Its port for clients.
    fn address(&self) -> SocketAddr;

    /// Kills the server, starts it again, and waits until it is ready. Its database stays up.
    fn restart(&mut self) -> Result<()>;
}

/// The connection of a player who is logged in.
pub trait Session: Send + Sized + 'static {
    /// Logs the player with this number in by a device, and signs up if that is new. Returns the user's id too.
    fn log_in(server: SocketAddr, number: u64) -> impl Future<Output = Result<(Self, String)>> + Send;

    /// Makes one call.
    fn act(&mut self, act: Act) -> impl Future<Output = Result<u64>> + Send;

    /// Takes one push, and answers heartbeats meanwhile. It may be dropped while it waits.
    fn listen(&mut self) -> impl Future<Output = Result<()>> + Send;
}

/// A player who is logged in. Dropping it closes the connection.
pub struct Player {
    /// The user's id.
    pub id: Arc<str>,
    acts: mpsc::Sender<(Act, oneshot::Sender<Result<u64>>)>,
}

impl Player {
    /// Logs in, and starts the connection's task.
    pub async fn log_in<S: Session>(server: SocketAddr, number: u64) -> Result<Self> {
        let (mut session, id) = S::log_in(server, number).await?;
        let (acts, mut asked) = mpsc::channel::<(Act, oneshot::Sender<_>)>(1);
        tokio::spawn(async move {
            loop {
                let next = tokio::select! {
                    next = asked.recv() => next,
                    heard = session.listen() => if heard.is_ok() { continue } else { None },
                };
                let Some((act, answer)) = next else { return };
                let is_last = matches!(act, Act::LogOut);
                if answer.send(session.act(act).await).is_err() || is_last {
                    return;
                }
            }
        });
        Ok(Self { id: id.into(), acts })
    }

    /// Makes one call.
    pub async fn act(&self, act: Act) -> Result<u64> {
        let (answer, answered) = oneshot::channel();
        // If the task has ended, `answer` is dropped with the act.
        drop(self.acts.send((act, answer)).await);
        answered.await.context("the server has ended the connection")?
    }
}

/// The secret of a player's device.
pub fn device(number: u64) -> String {
    format!("device-{number:029}")
}

/// The text of every chat message.
pub const TEXT: &str = "Another round?";
