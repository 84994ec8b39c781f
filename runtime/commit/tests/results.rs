//! Results of marked methods that cannot reach their callers.

use millet::{all::*, testing::Cluster};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::stage::{SECOND, assert_error};

#[derive(Debug, Serialize, Deserialize)]
pub enum Loot {
    Text(String),
    #[serde(skip)]
    Unwritable,
}

fn loot(bytes: Option<usize>) -> Loot {
    bytes.map_or(Loot::Unwritable, |bytes| Loot::Text("x".repeat(bytes)))
}

#[derive(Grain)]
pub struct Chest {
    #[state("opened")]
    opened: Persistent<u32>,
}

#[millet::grain(name = "test.Chest", key = int)]
impl Chest {
    #[transaction]
    async fn open(&mut self, bytes: Option<usize>) -> Loot {
        *self.opened += 1;
        loot(bytes)
    }

    #[transaction]
    async fn peek(&self, bytes: Option<usize>) -> Loot {
        loot(bytes)
    }

    #[transaction]
    async fn open_other(&mut self, ctx: &Ctx<Self>, bytes: Option<usize>) -> Result<(), PlatformError> {
        *self.opened += 1;
        Ok(ctx.get::<Chest>(2).open(bytes).await.map(drop)?)
    }

    async fn opened(&self) -> u32 {
        *self.opened
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_whose_result_cannot_be_sent_aborts_at_once() {
    let cluster = Cluster::start(2, |node| node.grain::<Chest>()).await.unwrap();
    let chest = cluster.get::<Chest>(1);
    chest.open_other(Some(1)).await.unwrap();
    let start = Instant::now();
    for bytes in [None, Some(millet::core::limits::MESSAGE_BYTES + 1)] {
        let words = "is rolled back: the turn ran, but its result cannot be sent";
        assert_error(chest.open(bytes).await, "Aborted", words);
        assert_error(chest.peek(bytes).await, "Aborted", words);
        assert_error(chest.open_other(bytes).await, "Aborted", words);
    }
    // The time is simulated, and passes only in the pauses between attempts.
    assert!(start.elapsed() < SECOND, "{:?}", start.elapsed());
    assert_eq!([chest.opened().await, cluster.get::<Chest>(2).opened().await], [Ok(1), Ok(1)]);
}
