//! Logs players in, and sends them messages. It has no state; each sender uses a key of its own.

use millet::{Ran, prelude::*};
use millet_oracle::history::Play;
use serde::Serialize;

use super::player::HALL;

#[millet::event(name = "news")]
#[derive(Serialize)]
struct News {
    message: u64,
}

/// A grain without state that logs players in and sends them messages.
pub struct Lobby;

impl Grain for Lobby {
    type Service = LobbyService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "proof.Lobby", key = int)]
impl Lobby {
    /// Believes every client. True if its gateway has taken the name.
    #[client(open)]
    async fn login(&self, ctx: &Ctx<Self>, user: u64) -> bool {
        ctx.client().login(user).await.is_ok()
    }

    /// Pushes a message to a user, or publishes it in the hall. Answers with the record of how that ended.
    #[outside]
    async fn announce(&self, ctx: &Ctx<Self>, message: u64, user: Option<u64>) -> Play {
        let sent = match user {
            Some(user) => ctx.user(user).push(&News { message }).await,
            None => ctx.room(HALL).publish(&News { message }).await.map(|()| true),
        };
        match sent {
            Ok(true) => Play::Done(message),
            Ok(false) => Play::Failed(message, "no session".into()),
            Err(error) => failure(message, error.ran(), error.to_string()),
        }
    }
}

/// The record of a call or a message that ended with an error.
pub(crate) fn failure(number: u64, ran: Ran, why: String) -> Play {
    match ran {
        Ran::No => Play::Failed(number, why),
        Ran::Yes | Ran::Unknown => Play::Unknown(number, why),
    }
}
