//! Holds a turn in the node until the row lets it go on. The `seal` of a strike carries an order and a gate's number.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use prost::Message as _;
use tokio::sync::Semaphore;

use crate::abuse::{
    call::{Connection, STRIKE, WATCH, framed},
    child::Target,
    node::arena::{Report, StrikeRequest},
    timing::LIMIT,
};

/// The key of the grain that opens gates and reports on them.
pub const KEEPER: &str = "1";
/// What a whole turn adds to its grain's total. A turn that is torn at its gate adds half.
pub const WHOLE_TURN: u64 = 6;

const WAIT: u8 = 0;
const ASK: u8 = 1;
const OPEN: u8 = 2;
const REACHED: &str = "reached";

/// A gate that no other row uses. It is closed at first.
#[derive(Clone, Copy)]
pub struct Gate(u8);

impl Gate {
    pub fn unused() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// One of the thousand grain keys that belong to this gate.
    pub fn key(self, n: u64) -> u64 {
        (u64::from(self.0) + 1) * 1_000 + n
    }

    /// A strike whose turn waits at this gate.
    pub fn waiting(self) -> Vec<u8> {
        self.strike(WAIT)
    }

    /// A strike that opens this gate for good.
    pub fn opening(self) -> Vec<u8> {
        self.strike(OPEN)
    }

    pub async fn open(self, target: &Target) -> Result<(), String> {
        report(target, STRIKE, KEEPER, &self.opening()).await.map(drop)
    }

    /// Whether a turn has come to this gate.
    pub async fn is_reached(self, target: &Target) -> Result<bool, String> {
        Ok(report(target, STRIKE, KEEPER, &self.strike(ASK)).await?.text == REACHED)
    }

    /// Waits until one has.
    pub async fn reached(self, target: &Target) -> Result<(), String> {
        let asking = async {
            while !self.is_reached(target).await? {}
            Ok(())
        };
        tokio::time::timeout(LIMIT, asking).await.map_err(|_| "the turn never started")?
    }

    fn strike(self, order: u8) -> Vec<u8> {
        StrikeRequest { force: 3, seal: [order, self.0].into_iter().collect(), ..Default::default() }
            .encode_to_vec()
    }
}

/// What the turns of a grain have added up, once those before have ended.
pub async fn total(target: &Target, key: &str) -> Result<u64, String> {
    Ok(report(target, WATCH, key, &[]).await?.total)
}

async fn report(target: &Target, path: &str, key: &str, message: &[u8]) -> Result<Report, String> {
    let answer =
        Connection::open(target.api).await?.call(path, &[("millet-key", key)], framed(message)).await;
    if answer.is_ok() {
        Report::decode(answer.message).map_err(|e| e.to_string())
    } else {
        Err(answer.short())
    }
}

/// The node's side: carries out the order in `seal`, and returns the text of the report.
pub async fn obey(seal: &[u8]) -> &'static str {
    static GATES: [(AtomicBool, Semaphore); 256] =
        [const { (AtomicBool::new(false), Semaphore::const_new(0)) }; 256];
    let &[order, gate] = seal else { return "" };
    let (is_reached, waiting) = &GATES[usize::from(gate)];
    if order == WAIT {
        is_reached.store(true, Ordering::SeqCst);
        drop(waiting.acquire().await);
    } else if order == OPEN {
        // This ends every wait, also later ones.
        waiting.close();
    }
    if is_reached.load(Ordering::SeqCst) { REACHED } else { "" }
}
