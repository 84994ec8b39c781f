//! What the bank's workload writes into a history (G9 to G11).
//!
//! An [`Order`] is a tree of legs, each a turn of one account. An account stores a [`Posting`] for every leg that changes
//! it. Its journal of postings is read at the end, and gives the order of its versions.

use serde::{Deserialize, Serialize};

use crate::time::Micros;

/// What the store of a rush says of a commit that it leaves in doubt.
pub const LOST_COMMIT: &str = "the rush has cut the way to the store";

/// One line of the bank. Their order is that of real time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// A caller is about to make its first call with this order.
    Ordered(Order),
    /// A call with the order of this number, which began at this time, has ended.
    Ended(u64, Micros, End),
    /// An account as it was read at the end.
    Journal(Journal),
    /// This account did not answer at the end, for this reason.
    Unread(u64, String),
    /// A node has said that a message to this account pauses for so long, after repeated deaths of nodes (T17).
    Paused(u64, Micros),
}

/// What a caller asks for. The amounts of its legs add up to zero.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Order {
    /// No other order has it.
    pub number: u64,
    /// The caller calls the first. A parent comes before its children.
    pub legs: Vec<Leg>,
    /// It is a request with an id, which its caller repeats.
    pub is_once: bool,
    /// Its legs go on after an error of a joined call (T5).
    pub ignores_errors: bool,
    /// Its deadline may pass while it runs.
    pub is_hasty: bool,
}

/// One turn of an order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leg {
    /// Whose turn it is.
    pub account: u64,
    /// What it adds to the balance. `None`: it only reads.
    pub amount: Option<i64>,
    /// The index of the leg that starts it; 0 for the first.
    pub parent: usize,
    /// How it is started.
    pub via: Via,
    /// It returns an error after its change. A message does so only at its first try.
    pub refuses: bool,
}

/// How a leg is started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Via {
    /// A call of a plain method.
    Call,
    /// A tell.
    Tell,
    /// A call that begins a transaction, or joins its parent's.
    Transaction,
    /// A send to a plain method.
    Send,
    /// A send to a method that begins a transaction.
    SendTransaction,
    /// A send for this time of the wall clock, in milliseconds.
    SendAt(u64),
    /// A message of a topic.
    Topic,
}

/// How a call has ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// With what each leg of its turn or transaction saw after its own change.
    Answered(Vec<View>),
    /// With a leg's own error, which has that leg's view.
    Refused(View),
    /// It was aborted, or surely did not run.
    Failed(String),
    /// It may have had its effect.
    Unknown(String),
}

/// One version of an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct View {
    /// Whose it is.
    pub account: u64,
    /// The number of its postings.
    pub length: usize,
    /// The order of the last posting; 0 without any.
    pub last: u64,
    /// It starts at zero, and may be negative.
    pub balance: i64,
}

/// One stored change of an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Posting {
    /// The number of its order.
    pub order: u64,
    /// The index of its leg.
    pub leg: usize,
    /// What the leg's parent saw when it started the leg.
    pub cause: Option<View>,
    /// When its turn ran.
    pub at: Micros,
    /// The same by its node's wall clock, which may be wrong.
    pub wall_ms: u64,
    /// The version of the balance that its turn found.
    pub version: u64,
}

/// A whole account.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Journal {
    /// Whose it is.
    pub account: u64,
    /// Stored apart from the postings.
    pub balance: i64,
    /// The oldest first.
    pub postings: Vec<Posting>,
}

/// What the bank's checks compare with.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BankLimits {
    /// After so much time without a fault, a message has arrived and no account is locked.
    pub recovery_us: Micros,
    /// Fault kinds for which that time counts from their start, because other nodes take over.
    pub crash_kinds: Vec<String>,
    /// By how much two wall clocks may differ. `None`: by anything, so the times of timed sends are not judged.
    pub wall_error_us: Option<Micros>,
    /// The run is invalid unless it has reached the queue of commits.
    pub is_rush: bool,
}

impl Order {
    /// The first leg of the turn or transaction that `leg` is committed with.
    pub fn head(&self, mut leg: usize) -> usize {
        while leg > 0 && self.legs[leg].via == Via::Transaction {
            leg = self.legs[leg].parent;
        }
        leg
    }

    /// Whether a leg of its first transaction refuses, so that it can never commit.
    pub fn must_abort(&self) -> bool {
        (0..self.legs.len()).any(|leg| self.legs[leg].refuses && self.head(leg) == 0)
    }

    pub(crate) fn is_tree(&self) -> bool {
        !self.legs.is_empty() && self.legs.iter().enumerate().all(|(index, leg)| leg.parent < index.max(1))
    }
}

impl Via {
    /// Whether it is stored with its parent's commit, and must then arrive.
    pub fn is_message(self) -> bool {
        match self {
            Self::Send | Self::SendTransaction | Self::SendAt(_) | Self::Topic => true,
            Self::Call | Self::Tell | Self::Transaction => false,
        }
    }
}
