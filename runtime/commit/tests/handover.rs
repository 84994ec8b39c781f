//! Graceful deploys under calls between grains of one sharded type (G3c).

use std::{cell::Cell, time::Duration};

use futures::future::join_all;
use millet::{
    all::*,
    testing::{Cluster, pass},
};

const PLAYERS: u64 = 64;
const CALLERS: u64 = 8;

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(4))]
struct Player {
    #[state("visits")]
    visits: PagedTable<u8, u64>,
}

#[millet::grain(name = "handover.Player", key = int)]
impl Player {
    /// Reads a row, and passes the visit on to so many friends with higher keys.
    async fn visit(&mut self, ctx: &Ctx<Self>, friends: u64) -> Result<(), PlatformError> {
        let count = self.visits.get(&0).await?.unwrap_or(0);
        pass(Duration::from_millis(20)).await;
        if friends > 0 {
            ctx.get::<Self>(ctx.int_key() + PLAYERS).visit(friends - 1).await?;
        }
        self.visits.insert(0, count + 1).await.map(drop)
    }
}

#[tokio::test(start_paused = true)]
async fn g3c_rollouts_fail_no_call_within_a_shard() -> Result<(), Box<dyn std::error::Error>> {
    let build = |node: NodeBuilder| node.grain::<Player>();
    let mut cluster = Cluster::start(2, build).await?;
    let caller = cluster.add_caller().await?;
    cluster.slow_store(Duration::from_millis(2));
    let players = Vec::from_iter((0..PLAYERS).map(|key| cluster.node(caller).get::<Player>(key)));
    let is_over = Cell::new(false);
    let play = async |first: u64| {
        let mut errors = Vec::new();
        for player in players.iter().skip(first as usize).step_by(CALLERS as usize).cycle() {
            errors.extend(player.visit(2).await.err());
            if is_over.get() {
                break;
            }
        }
        errors
    };
    let deploy = async {
        for _ in 0..3 {
            let rolled = cluster.roll_out(build, async |_| pass(Duration::from_secs(1)).await).await;
            rolled.expect("the new nodes start");
        }
        is_over.set(true);
    };
    let (errors, ()) = tokio::join!(join_all((0..CALLERS).map(play)), deploy);
    assert_eq!(errors.concat(), []);
    Ok(())
}
