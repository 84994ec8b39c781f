//! What players write into a history. A client is one device: it logs in once, and may resume many times.
//! Clients, calls and messages take their numbers from one counter.

use serde::{Deserialize, Serialize};

use crate::time::Micros;

/// What a player did or saw.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Play {
    /// The client of this number did or saw something.
    Client(u64, Step),
    /// The message of this number is about to be sent to this stream.
    Send(u64, String),
    /// This call was answered, or this message has its place in the stream.
    Done(u64),
    /// This call or message surely had no effect, for this reason.
    Failed(u64, String),
    /// This call or message may have had its effect, as may one without an end.
    Unknown(u64, String),
    /// The turns of this user's grain in their order, read when the user's last session should have ended.
    Journal(u64, Vec<Turn>),
}

/// What one client did or saw.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// It is about to log in as this user.
    Login(u64),
    /// Its login was answered, with this session.
    Online(u64),
    /// It has resumed this session.
    Resumed(u64),
    /// It is about to send this call to its user's grain.
    Call(u64),
    /// It must get what is sent to this stream from now on.
    Listens(String),
    /// It got this message in this stream.
    Heard(u64, String),
    /// It was told of a gap in this stream.
    Gap(String),
    /// After the faults, it has waited in each stream for a message sent since this instant.
    Waited(Micros),
    /// It has ended, for this reason.
    Gone(String),
}

/// One stored turn of a user's grain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Turn {
    /// JOINED, for this session.
    Joined(u64),
    /// The call of this number.
    Call(u64),
    /// LEFT, for this session.
    Left(u64),
}

/// What the checks of players compare with.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PlayerLimits {
    /// So many clients must be online after the faults. 0: the run has no players.
    pub count: usize,
    /// How long a call may still start after it has left its gateway.
    pub call_us: Micros,
    /// Fault kinds that end no gateway's node session, and so excuse no late call (C1).
    pub mild_kinds: Vec<String>,
}
