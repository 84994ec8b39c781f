//! Transactions that lose one of their grains before they hand their commit to a queue. All times are simulated.

use millet::testing::{StoreFault, Writes};
use tokio::join;

use crate::{
    queue::after,
    stage::{SECOND, ScriptService, Stage, Step::*},
};

/// The store checks one token for each state of a commit. Merged, the old activation's change would pass under the new one's.
#[tokio::test(start_paused = true)]
async fn q4_the_change_of_a_dead_activation_does_not_merge_with_that_of_the_next() {
    let mut stage = Stage::start().await;
    let (near, far) = (stage.near().await, stage.far().await);
    let (host, [shop, root, buyer]) = (stage.host_of(far).await, [1, near, far].map(|key| stage.get(key)));
    let _trap = stage.cluster.inject(Writes::of::<ScriptService>(1), StoreFault::Delay(SECOND));
    let (old, (), under_way, _, new) = join!(
        root.atomic(vec![Join(far, vec![Put(1)]), First(0, WaitMs(7500).into()), Join(1, vec![Put(1)])]),
        after(100, async { stage.cluster.crash(host) }),
        after(7000, async { shop.atomic(vec![Put(3), WaitMs(100)]).await }),
        after(7050, async { shop.atomic(vec![]).await }),
        after(7200, async { buyer.atomic(vec![Put(2), Join(1, vec![Put(2)])]).await }),
    );
    assert_eq!((old, under_way, new), (Ok(0), Ok(1), Ok(1)));
    assert_eq!([stage.log(far).await, stage.log(1).await], [vec![2, 1], vec![3, 2, 1]]);
}
