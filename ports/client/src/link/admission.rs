//! A connection's stage, which is the gateway's half of C1: it opens at most once, and a close is final (E2).
//!
//! ```plain
//! Anonymous -> Waiting -> Open
//! any of these -> Closing -> Ended, once none of its calls can start a turn
//! ```

use millet_core::sabotage;

use crate::connection_id::Stage;

/// The stage of a connection, which logs in at most once.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Admission(Stage);

impl Admission {
    /// Begins the login. False if one has begun before.
    pub fn ask(&mut self) -> bool {
        self.step(self.0 == Stage::Anonymous, Stage::Waiting)
    }

    /// The login was answered. False if the connection does not wait for that (E2).
    pub fn admit(&mut self) -> bool {
        sabotage!(E2Final, self.step(self.is_closing(), Stage::Waiting));
        self.step(self.0 == Stage::Waiting, Stage::Open)
    }

    /// Ends it. False if it was ended before.
    pub fn end(&mut self) -> bool {
        self.step(!self.is_closing(), Stage::Closing)
    }

    /// Whether it was ended.
    pub fn is_closing(self) -> bool {
        self.0 == Stage::Closing
    }

    /// What the gateway answers. `has_calls`: a call of the connection may still start a turn (E2).
    pub fn stage(self, has_calls: bool) -> Stage {
        debug_assert!(self.0 != Stage::Ended, "`Ended` is computed, never stored");
        sabotage!(E2Calls, let has_calls = false);
        if self.is_closing() && !has_calls { Stage::Ended } else { self.0 }
    }

    /// Whether the client's calls may leave, and messages may go to it. `is_valid`: the gateway's node session, by a
    /// clock that was read just now (E6).
    pub fn may_pass(self, is_valid: bool) -> bool {
        sabotage!(E6, let is_valid = true);
        !self.is_closing() && is_valid
    }

    fn step(&mut self, may: bool, to: Stage) -> bool {
        if may {
            self.0 = to;
        }
        may
    }
}
