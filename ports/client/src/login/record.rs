//! What `millet.User` stores, which logins that allows, and the answer to a login.

use std::sync::Arc;

use millet_core::{GrainType, KeyKind, sabotage};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{Farewell, Reason, connection_id::ConnectionId, stream::Position};

/// The first half of a secret's SHA-256. Only the client and its gateway ever see the secret itself (E31).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct SecretHash(pub [u32; 4]);

impl SecretHash {
    /// Hashes a secret.
    pub fn of(secret: &str) -> Self {
        let hash = Sha256::digest(secret);
        let (words, _) = hash.as_slice().as_chunks();
        Self(std::array::from_fn(|at| u32::from_be_bytes(words[at])))
    }
}

/// A login or a resume. The gateway repeats it until it has an answer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Login {
    /// The new connection.
    pub connection: ConnectionId,
    /// The new connection's secret.
    pub secret: SecretHash,
    /// The secrets that a resume shows; none for a login.
    pub resumes: Vec<SecretHash>,
    /// When the client's token was issued, if it has shown a valid one; 0 if that does not say.
    pub token_ms: Option<u64>,
    /// The methods that hear of the user's coming and going.
    pub hooks: Vec<Hook>,
}

/// A method marked JOINED or LEFT. Gateways name them, since the node that keeps a user need not know the user's grains.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Hook {
    /// The type of the grain; the user's id is its key.
    pub ty: GrainType,
    /// The kind of that key.
    pub keys: KeyKind,
    /// The method's name.
    pub method: Arc<str>,
    /// Whether the method is marked LEFT; if not, it is marked JOINED.
    pub is_left: bool,
    /// Its arguments are protobuf, else MessagePack.
    pub is_protobuf: bool,
}

/// The three stored steps of a session (E20).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub enum Presence {
    /// LEFT was answered, or the user has never come.
    #[default]
    Out,
    /// JOINED may have been called.
    Here,
    /// LEFT may have been called.
    Leaving,
}

/// The login record of one user.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The number of the current or last session.
    pub session: u64,
    /// How far that session is.
    pub presence: Presence,
    /// JOINED was answered. A login does not wait to store this; the next change or the session's reminder does.
    pub is_announced: bool,
    /// The session's connection, also during the grace period.
    pub current: Option<Current>,
    /// Older connections whose end is not confirmed (E4).
    pub unconfirmed: Vec<ConnectionId>,
    /// The session's rooms. They are stored, so they outlive a node that is both the user's and the gateway (E27).
    pub rooms: Rooms,
    /// All that the session's logins and resumes have named.
    pub hooks: Vec<Hook>,
    /// What was left of the grace period when the last activation ended.
    pub grace_left_ms: Option<u64>,
    /// The last kick.
    pub kick: Option<Kick>,
}

/// The current connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Current {
    /// Names the connection and its gateway.
    pub connection: ConnectionId,
    pub(super) secret: SecretHash,
    /// The client came with a token, so a resume needs one too.
    pub(super) has_token: bool,
    /// The latest `iat` of the session's tokens. The issuer's clock may be ahead of ours.
    #[serde(default)]
    pub(super) token_ms: u64,
    pub(super) since: Position,
    pub(super) inherited: u64,
    /// The session began with another device's rooms, and no client has resumed it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_heir: bool,
}

/// The rooms of a session.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Rooms {
    /// Rises with every change.
    pub version: u64,
    /// In the order in which they were joined.
    pub list: Vec<Membership>,
    /// The rooms that were left last.
    #[serde(default)]
    pub left: Departures,
}

/// The memberships that have ended last. A client may not have got their last messages yet (C2).
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Departures {
    /// A build that does not know this list keeps it in the store, also beyond the end of its session.
    pub(super) session: u64,
    /// Oldest first.
    pub(crate) list: Vec<Departure>,
    /// The version of the newest one that no longer fits into the list.
    pub(crate) forgotten: u64,
}

/// The end of one membership.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Departure {
    pub(crate) membership: Membership,
    /// The room's position at the leave, if it is known.
    pub(crate) until: Option<Position>,
    /// The version of [`Rooms`] that the leave made.
    pub(crate) version: u64,
}

/// A session in one room.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Membership {
    /// The room's name.
    pub room: Arc<str>,
    /// The room's position at the join.
    pub since: Position,
    /// The member also gets so many messages from before.
    pub history: u32,
    /// The version of [`Rooms`] that the join made.
    pub joined: u64,
}

/// What is remembered of a kick.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Kick {
    /// What the client is told.
    pub reason: String,
    /// When it happened, since 1970.
    pub at_ms: u64,
    pub(super) session: u64,
    /// Of the connection that it ended: a client that has missed the farewell hears it when it resumes.
    pub(super) secret: Option<SecretHash>,
}

impl Kick {
    pub(super) fn farewell(&self) -> Farewell {
        Farewell { reason: Reason::Kicked, text: Some(self.reason.clone()) }
    }
}

impl Record {
    /// Why a login does not count (E4, E30).
    pub(super) fn refusal(&self, login: &Login) -> Option<Farewell> {
        if let Some(kick) = &self.kick {
            if kick.secret.is_some_and(|secret| secret == login.secret || login.resumes.contains(&secret)) {
                return Some(kick.farewell());
            }
            if login.token_ms.is_some_and(|issued| issued <= kick.at_ms) {
                return Some(Reason::TokenRevoked.into());
            }
        }
        let has_token = login.token_ms.is_some();
        let has_secret = self.current.is_some_and(|current| login.resumes.contains(&current.secret));
        sabotage!(E4Current, let has_secret = true);
        let reason = match self.current {
            _ if login.resumes.is_empty() => None,
            Some(current) if has_secret => (current.has_token && !has_token).then_some(Reason::BadToken),
            Some(_) if has_token => Some(Reason::OldSecret),
            // An unauthenticated client must not learn whether the user is online.
            Some(_) | None => Some(Reason::SessionEnded),
        };
        reason.map(Farewell::from)
    }
}

/// The answer to a login.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Admit {
    /// The session's number.
    pub session: u64,
    /// Where the user's stream begins for this client.
    pub since: Position,
    /// The client hears rooms that were joined up to this version from now on: they were an earlier client's.
    pub inherited: u64,
    /// The session's rooms.
    pub rooms: Rooms,
    /// When the user was last kicked, since 1970.
    pub revoked_ms: Option<u64>,
}
