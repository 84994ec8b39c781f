//! What players write into a history. A client is one device: it logs in once, and may resume many times.
//! Clients, calls, messages and gifts take their numbers from one counter.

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
    /// The gift of this number is about to be given to this user. One commit stores it and its confirmed push.
    Give(u64, u64),
    /// This call was answered, this message has its place in the stream, or this gift is committed.
    Done(u64),
    /// This call, message or gift surely had no effect, for this reason.
    Failed(u64, String),
    /// This call, message or gift may have had its effect, as may one without an end.
    Unknown(u64, String),
    /// The turns of this user's grain in their order, read when the user's last session should have ended.
    Journal(u64, Vec<Turn>),
    /// This user's stored gifts in their order, read when all clients have ended.
    Chest(u64, Vec<u64>),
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
    /// It got the confirmed push of this gift.
    Got(u64),
    /// It is about to watch the view of this user's chest.
    Watch(u64),
    /// That view has this value now.
    Saw(u64, Contents),
    /// That view has no value now, for this reason.
    NoView(u64, String),
    /// After the faults, it has waited for the pushes and the view of so many gifts, which its user's chest had stored.
    Awaited(usize),
    /// It has ended, for this reason.
    Gone(String),
}

/// The view of a chest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Contents {
    /// How many gifts it has.
    pub count: usize,
    /// The last few of them.
    pub newest: Vec<u64>,
    /// The sums of their numbers, by last digit. A gift changes one, so a patch that is lost leaves a wrong value.
    pub sums: [u64; 10],
}

impl Contents {
    /// The view of a chest with these gifts.
    pub fn of(gifts: &[u64]) -> Self {
        let mut sums = [0; 10];
        gifts.iter().for_each(|gift| sums[(gift % 10) as usize] += gift);
        Self { count: gifts.len(), newest: gifts[gifts.len().saturating_sub(3)..].to_vec(), sums }
    }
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
