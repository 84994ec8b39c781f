//! The records of the audit log.

use serde::{Deserialize, Serialize};

use crate::{Goods, KitError, error::check_size, mail::Letter};

/// Who acts, and why. The caller states both; only [`Record::token`] is verified.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct By {
    /// The GM's name: 1 to 255 bytes.
    pub operator: String,
    /// 1 to 1,000 bytes, such as a ticket's number. Users never see it.
    pub reason: String,
}

/// What a GM has done. Each variant holds the arguments of the method, or of the desk's order, of its name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the methods of `GmRef` and `desk::Order` describe them")]
pub enum Act {
    Find { prefix: String },
    Inspect,
    Grant { goods: Goods },
    Revoke { goods: Goods },
    Mail { letter: Letter },
    MailAll { letter: Letter, number: u64 },
    Recall { number: u64 },
    Ban { seconds: u64, message: String },
    Unban,
    Erase,
    Reverse { entry: u64 },
    Refund { shop: String, receipt: String },
    Rename { name: String },
    Assign { shop: String, receipt: String },
    AllowSandbox { seconds: u64, count: u32 },
    RemoveMessage { report: u64 },
    CloseReport { report: u64 },
}

/// One line of the audit log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Record {
    /// Counts from 1, without gaps.
    pub id: u64,
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// Who has acted, as the caller says.
    pub by: By,
    /// The verified name of the caller's token; empty if it has none. `None` for a call without a token.
    pub token: Option<String>,
    /// The user concerned.
    pub user: Option<String>,
    /// What was done.
    pub act: Act,
    /// False while a ban, an unban or an erasure is under way.
    pub is_done: bool,
}

impl By {
    /// A GM's name and reason.
    pub fn new(operator: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { operator: operator.into(), reason: reason.into() }
    }

    pub(crate) fn check(&self) -> Result<(), KitError> {
        check_size("the bytes of the operator's name", self.operator.len(), 1..=255)?;
        check_size("the bytes of the reason", self.reason.len(), 1..=1_000)
    }
}

impl Act {
    /// Whether it cannot be part of a transaction, and so follows its record.
    pub(super) fn is_deferred(&self) -> bool {
        matches!(self, Self::Ban { .. } | Self::Unban | Self::Erase)
    }
}
