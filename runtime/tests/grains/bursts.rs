//! A tell behind many others takes a shorter path, and must fare as one behind a few.

use std::{assert_matches, sync::Arc};

use millet_core::ErrorKind;
use millet_runtime::GrainOptions;
use millet_testkit::until_async;
use parking_lot::Mutex;

use crate::common::{Bench, Do, Kind, LONG, boxed, hold};

const LIMIT: i64 = 8000;

struct Deep;
impl Kind for Deep {
    const NAME: &'static str = "t.Deep";
    fn options() -> GrainOptions {
        GrainOptions::default().mailbox(LIMIT as usize)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g6_senders_that_collide_fill_the_mailbox_exactly_and_each_keeps_its_order() {
    let bench = Bench::of::<Deep>();
    let (release, turn) = hold::<Deep>(&bench).await;
    let send = || {
        let (grain, ran) = (bench.get::<Deep>(1), Arc::new(Mutex::new(Vec::new())));
        let refused = (0..=LIMIT).find_map(|n| {
            let ran = ran.clone();
            let told = grain.0.tell::<Do<Deep>>(Box::new(move |g, _| {
                g.plain += 1;
                ran.lock().push(n);
                boxed(async { Ok(0) })
            }));
            Some((n, told.err()?))
        });
        (refused.expect("the mailbox has a limit"), ran)
    };
    let senders =
        std::thread::scope(|s| [(); 4].map(|()| s.spawn(send)).map(|t| t.join().expect("no panic")));
    release.notify_one();
    turn.await.expect("no panic").expect("runs");
    until_async("there is room", async || bench.get::<Deep>(1).get().await.is_ok(), LONG).await;
    assert_eq!(bench.get::<Deep>(1).get().await, Ok(LIMIT));
    for ((taken, refused), ran) in senders {
        assert_matches!(refused.kind(), ErrorKind::Overloaded { .. }, "{refused}");
        assert!(ran.lock().iter().copied().eq(0..taken));
    }
}
