//! The rules of a queue, as a program declares them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::all::*;

use super::{Match, Queue, pairing::Pairing};
use crate::{Code, KitError};

/// Each user of a match is sent the list of all.
const MATCH_USERS: usize = 64;

/// The rules of a queue. By default all users have the same rating, and a search ends after two minutes.
#[derive(Clone)]
#[must_use]
pub struct Mode {
    pub(super) pairing: Pairing,
    pub(crate) board: Option<String>,
    pub(super) default_rating: i64,
    pub(super) timeout: Duration,
    pub(super) on_match: OnMatch,
}

type OnMatch = Arc<dyn Fn(&Ctx<Queue>, &Match) -> Result<(), PlatformError> + Send + Sync>;

/// The resource with the declared queues.
pub(crate) type Modes = BTreeMap<String, Mode>;

impl Mode {
    /// Matches of `count` teams with `size` users each.
    ///
    /// # Panics
    /// Unless a match has 1 to 64 users.
    pub fn teams(count: usize, size: usize) -> Self {
        assert!(
            (1..=MATCH_USERS).contains(&count.saturating_mul(size)),
            "a match has 1 to {MATCH_USERS} users"
        );
        Self {
            pairing: Pairing { team_count: count, team_size: size, spread: 100, spread_per_second: 10 },
            board: None,
            default_rating: 0,
            timeout: Duration::from_secs(120),
            on_match: Arc::new(|_, _| Ok(())),
        }
    }

    /// A user's rating is the score on this board, or `default` without one.
    pub fn rated_by(self, board: &str, default: i64) -> Self {
        Self { board: Some(board.to_owned()), default_rating: default, ..self }
    }

    /// A party accepts a match whose ratings differ by `at_first`, and by `per_second` more for each second that it has
    /// waited. The defaults are 100 and 10.
    pub fn spread(self, at_first: u64, per_second: u64) -> Self {
        Self { pairing: Pairing { spread: at_first, spread_per_second: per_second, ..self.pairing }, ..self }
    }

    /// Ends a search after this time.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Calls `start` for each match. It may run again after a fault, and only its sends take effect exactly once.
    pub fn on_match(
        self,
        start: impl Fn(&Ctx<Queue>, &Match) -> Result<(), PlatformError> + Send + Sync + 'static,
    ) -> Self {
        Self { on_match: Arc::new(start), ..self }
    }

    pub(super) fn of(ctx: &Ctx<impl Grain>, queue: &str) -> CallResult<Self, KitError> {
        let mode = ctx.resource::<Modes>()?.get(queue).cloned();
        Ok(mode.ok_or_else(|| Code::NotFound.error("there is no such queue; declare it with Kit::queue"))?)
    }
}
