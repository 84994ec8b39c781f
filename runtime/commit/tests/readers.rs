//! Transactions that share a grain through methods with `&self` (Q10). All times are simulated.

use futures::future::join_all;
use millet::testing::pass;
use tokio::{join, time::Instant};

use crate::{
    queue::after,
    stage::{SECOND, Stage, Step, Step::*},
};

/// For two seconds, transactions begin that each hold grain 1 for 200 ms. All must succeed.
async fn overlapping(stage: &Stage, step: Step) {
    let read = async |key: u32| {
        let steps = vec![step.clone(), Put(1), WaitMs(200)];
        after(50 * (key - 10), async { stage.get(key.into()).atomic(steps).await }).await
    };
    assert_eq!(join_all((10..50).map(read)).await, vec![Ok(1); 40]);
}

#[tokio::test(start_paused = true)]
async fn q10_a_writer_or_a_plain_turn_gets_a_grain_that_readers_share() {
    for (key, step, is_plain) in [(2, Join(1, vec![Put(1)]), false), (1, Put(1), false), (1, Put(1), true)] {
        let (stage, began) = (Stage::start().await, Instant::now());
        let write = async {
            let grain = stage.get(key);
            if is_plain { grain.plain(vec![step]).await } else { grain.atomic(vec![step]).await }.unwrap();
            began.elapsed()
        };
        let ((), written) = join!(overlapping(&stage, Read(1, vec![])), after(510, write));
        assert!(
            (SECOND * 7 / 10..SECOND).contains(&written),
            "it waits only for earlier readers: {written:?}"
        );
        assert!(began.elapsed() < 3 * SECOND, "readers share the grain again: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn q10_readers_that_go_on_to_write_or_send_take_turns() {
    let stage = Stage::start().await;
    let began = Instant::now();
    let run = async |item: u32| {
        let post = Read(1, vec![Post(2, vec![Put(item)])]);
        let effect = if item.is_multiple_of(2) { post } else { Join(1, vec![Put(item)]) };
        let last = if item < 30 { Need(0) } else { Refuse };
        stage.get(item.into()).atomic(vec![Read(1, vec![]), WaitMs(10), effect, last]).await.is_ok()
    };
    assert!(join_all((10..40).map(run)).await.into_iter().eq((10..40).map(|item| item < 30)));
    assert!(began.elapsed() < SECOND, "no wait has ended by a time-out: {:?}", began.elapsed());
    pass(SECOND).await;
    let mut items = [stage.log(1).await, stage.log(2).await].concat();
    items.sort_unstable();
    assert_eq!(items, Vec::from_iter(10..30));
}

#[tokio::test(start_paused = true)]
async fn q10_a_reader_that_calls_another_grain_closes_no_ring() {
    let stage = Stage::start().await;
    let (one, two, began) = (stage.get(1), stage.get(2), Instant::now());
    let older = one.read(vec![WaitMs(100), Read(2, vec![])]);
    let younger = after(10, async { two.atomic(vec![Put(1), Read(1, vec![])]).await });
    assert_eq!(join!(older, younger), (Ok(0), Ok(1)));
    assert!(began.elapsed() < SECOND / 2, "no wait has ended by a time-out: {:?}", began.elapsed());
}
