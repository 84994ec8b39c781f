//! Enforces each player's quota of stored answers (`rules/allowance.rs`). Usage is counted in the grain's table, and also
//! on the node, for players who spread their requests over many grains.

use std::time::Duration;

use millet_core::{Envelope, ErrorKind, PlatformError};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::{
    borrowed::BorrowedGrain,
    history::causes::USER,
    rules::allowance::Used,
    state::{Record, RequestKey},
};

/// Before a login, the connection stands for the player.
const CONNECTION: &str = "millet.connection";
/// What a row takes beside its key and answer.
const ROW_BYTES: usize = 80;
/// In all grains of a type on one node, a player may store so many times what one grain allows.
const GRAINS: u64 = 2;

/// The player whose call has led to a request, as a hash with the grain's type.
#[derive(Clone, Copy)]
pub(super) struct Player(u128);

impl Player {
    pub(super) fn of(call: &Envelope) -> Option<Self> {
        let entry = |wanted| call.context.iter().find(|(name, _)| name == wanted);
        let (_, name) = entry(USER).or_else(|| entry(CONNECTION))?;
        Some(Self(xxh3_128_with_seed(name.as_bytes(), call.target.ty.id())))
    }

    /// Of the row that has the end of its period, and the bytes in place of a digest. It expires as an answer does.
    fn key(self) -> RequestKey {
        (0, format!("{:x}", self.0))
    }
}

impl BorrowedGrain<'_> {
    /// Refuses a new request of a player who is at the bound.
    pub(super) async fn admit(&mut self, player: Player) -> Result<(), PlatformError> {
        let (limit, now_ms) = (self.active.resident.settings().player_answer_bytes, self.now_ms());
        let on_node = self.active.node().allowances.lock().used(player.0);
        let here = self.used(player).await?.refuses_for_ms(limit, now_ms);
        let Some(wait_ms) = here.max(on_node.refuses_for_ms(limit.saturating_mul(GRAINS), now_ms)) else {
            return Ok(());
        };
        let what = format!(
            "the stored answers of this player's requests have reached {limit} bytes (`player_answer_bytes`)"
        );
        Err(ErrorKind::Overloaded { retry_after: Duration::from_millis(wait_ms), what }.into())
    }

    /// Counts an answer that the turn stores.
    pub(super) async fn charge(
        &mut self,
        player: Player,
        key: &RequestKey,
        record: &Record,
    ) -> Result<(), PlatformError> {
        let answer =
            Used { until_ms: record.until_ms, bytes: (ROW_BYTES + key.1.len() + record.answer.len()) as u64 };
        self.active.node().allowances.lock().add(player.0, answer, self.now_ms());
        let Used { until_ms, bytes } = self.used(player).await?.with(answer, self.now_ms());
        let count = Record { until_ms, digest: bytes, ..Record::default() };
        self.requests().await?.insert(player.key(), count).await.map(drop)
    }

    async fn used(&mut self, player: Player) -> Result<Used, PlatformError> {
        let count = self.requests().await?.get(&player.key()).await?.unwrap_or_default();
        Ok(Used { until_ms: count.until_ms, bytes: count.digest })
    }
}
