//! Turns that share a commit.

use futures::future::join_all;
use millet::{
    Ran,
    prelude::GrainOptions,
    testing::{StoreFault, Writes, grain_id, pass},
};

use crate::stage::{SECOND, ScriptService, Stage, Step::*};

#[tokio::test(start_paused = true)]
async fn turns_run_during_a_commit_and_share_the_next_and_their_outputs_keep_their_order() {
    let mut stage = Stage::with(GrainOptions::hot).await;
    let (one, host) = (stage.get(1), stage.host_of(1).await);
    stage.cluster.slow_store(SECOND / 5);
    let turns = (0..100).map(|item| {
        one.plain(vec![WaitMs(1), Add(item), Tell(2, vec![Add(item)]), Post(3, vec![Add(item)])])
    });
    // The node leaves while commits are under way.
    let leave = async {
        pass(SECOND * 3 / 10).await;
        stage.cluster.leave(host).await
    };
    assert_eq!(tokio::join!(join_all(turns), leave).0.into_iter().find(Result::is_err), None);
    pass(5 * SECOND).await;
    let log = stage.log(1).await;
    assert_eq!((log.len(), &stage.log(2).await, &stage.log(3).await), (100, &log, &log));
    let commits = stage.cluster.store().look(&grain_id::<ScriptService>(1), "log").await.unwrap().version.0;
    assert!(commits <= 4, "{commits}");
}

/// Shows G2a.
#[tokio::test(start_paused = true)]
async fn nothing_leaves_that_has_seen_a_change_which_is_then_lost() {
    let stage = Stage::with(GrainOptions::hot).await;
    let one = stage.get(1);
    stage.log(1).await;
    stage.cluster.slow_store(SECOND);
    let _trap = stage.cluster.inject(Writes::any(), StoreFault::LoseRequest);
    let behind = async {
        pass(SECOND / 10).await;
        let last = async {
            pass(SECOND / 10).await;
            one.plain(vec![Tell(2, vec![Add(1)]), Call(2, vec![Add(2)])]).await
        };
        let (read, write, calls) = tokio::join!(one.notes(), one.plain(vec![Add(2)]), last);
        [read.unwrap_err().ran(), write.unwrap_err().ran(), calls.unwrap_err().ran()]
    };
    let (first, behind) = tokio::join!(one.plain(vec![Add(1)]), behind);
    assert_eq!((first.unwrap_err().ran(), behind), (Ran::Unknown, [Ran::Unknown; 3]));
    assert_eq!([stage.log(1).await, stage.log(2).await], [[0; 0]; 2]);
}
