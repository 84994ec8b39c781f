//! The orgs that a user has left, and those that have banned the user. Pure.
//!
//! An org decides by its own table of bans. This copy lets the user's export and erasure find them.

use serde::{Deserialize, Serialize};

use crate::{Code, KitError};

/// So many orgs can still ban a user who has left them.
const KEPT_DEPARTURES: usize = 16;
/// A user with so many bans enters no further org. A refusal of the next ban would make the user immune instead.
const MAX_BANS: usize = 200;

/// What is stored of a user's former orgs.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OrgHistory {
    /// The last 16 orgs that the user has left or was removed from, newest first.
    pub left: Vec<Departure>,
    /// The keys of the orgs that have banned the user. A lifted ban stays for a moment, so a key can be there twice.
    pub banned_from: Vec<String>,
}

/// The end of a membership or an application.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Departure {
    /// The org's key.
    pub org: String,
    /// Tells that org from later ones with its key. Unknown while a node of 0.1.1 runs.
    pub founding: Option<u64>,
}

impl OrgHistory {
    pub(super) fn record_departure(&mut self, org: String, founding: Option<u64>) {
        self.left.retain(|other| other.org != org);
        self.left.insert(0, Departure { org, founding });
        self.left.truncate(KEPT_DEPARTURES);
    }

    pub(super) fn has_left(&self, org: &str, founding: u64) -> bool {
        self.left.iter().any(|left| left.org == org && left.founding.is_none_or(|own| own == founding))
    }

    pub(super) fn check_may_enter(&self) -> Result<(), KitError> {
        Code::Limit.unless(
            self.banned_from.len() < MAX_BANS,
            "too many orgs have banned you; ask one to lift its ban",
        )
    }
}
