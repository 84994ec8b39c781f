//! Demands service while a lasting fault stands (G14). A few grains are called over and over through every worker.
//!
//! The workload's own calls may fail at any time, since the oracle judges only what they return. These calls must succeed
//! whenever their worker says that it is ready. Each one saves a state that is longer than a packet.

use std::{sync::Arc, time::Duration};

use millet::{client::Client, prelude::*};
use millet_workload::{Recorder, Stop};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Of each of the two types.
const GRAINS: u64 = 8;
const PAUSE: Duration = Duration::from_millis(150);
/// Less than a TTL, so that no call outwaits a failover.
const DEADLINE: Duration = Duration::from_millis(1_900);

/// What the calls have found so far.
#[derive(Default)]
pub struct Demand {
    /// For each worker, whether it was ready at the last look.
    pub ready: Vec<bool>,
    /// The calls through workers that were ready before and after them.
    pub calls: Vec<Demanded>,
    /// The most moves that a grain has counted.
    pub most_moves: u32,
}

/// One call through a ready worker.
pub struct Demanded {
    pub began: Duration,
    pub failure: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct Trail {
    session: Option<u64>,
    moves: u32,
    count: u64,
    padding: String,
}

impl Trail {
    fn touch(&mut self, session: u64) -> u32 {
        self.moves += u32::from(self.session.replace(session).is_some_and(|before| before != session));
        self.count += 1;
        // Digits of a hash, which no compression shortens to a packet.
        let word = |n: u64| format!("{:016x}", (self.count + n).wrapping_mul(0x9E37_79B9_7F4A_7C15));
        self.padding = (0..200).map(word).collect();
        self.moves
    }
}

macro_rules! canary {
    ($grain:ident, $service:ident, $name:literal, $options:expr) => {
        pub struct $grain {
            trail: Persistent<Trail>,
        }

        impl Grain for $grain {
            type Service = $service;

            fn options() -> GrainOptions {
                $options
            }

            fn create(c: &mut Create<'_, Self>) -> Self {
                Self { trail: c.state("trail") }
            }

            millet::states!(trail);
        }

        #[millet::grain(name = $name, key = int)]
        impl $grain {
            /// Returns how often the grain has moved.
            #[outside]
            async fn touch(&mut self, ctx: &Ctx<Self>) -> u32 {
                self.trail.touch(ctx.session().0)
            }
        }
    };
}

canary!(Leased, LeasedService, "canary.Leased", GrainOptions::default().placed(Placement::Hash));
canary!(Sharded, ShardedService, "canary.Sharded", GrainOptions::sharded(8));

/// Calls through the worker with this number until the load stops.
pub async fn demand(
    worker: usize,
    way: Client,
    found: Arc<Mutex<Demand>>,
    recorder: Arc<Recorder>,
    stop: Stop,
) {
    let is_ready = || found.lock().ready.get(worker) == Some(&true);
    for turn in (worker as u64 * 5..).take_while(|_| !*stop.borrow()) {
        tokio::time::sleep(PAUSE).await;
        let (began, key) = (Duration::from_micros(recorder.now()), turn / 2 % GRAINS);
        if !is_ready() {
            continue;
        }
        let answer = match turn % 2 {
            0 => way.call::<leased::Touch>(key, leased::TouchArgs {}, DEADLINE).await,
            _ => way.call::<sharded::Touch>(key, sharded::TouchArgs {}, DEADLINE).await,
        };
        let failure =
            answer.as_ref().err().map(|error| format!("call {turn} through worker {worker}: {error}"));
        let call = is_ready().then_some(Demanded { began, failure });
        let mut demand = found.lock();
        demand.calls.extend(call);
        demand.most_moves = demand.most_moves.max(answer.unwrap_or(0));
    }
}
