//! Calls that come together, in the frame of a lane, and whose answers go back to it.

use std::{assert_matches, collections::BTreeMap, sync::Arc, sync::mpsc::sync_channel, time::Duration};

use millet_core::{Envelope, ErrorKind, MethodId, Outcome};
use millet_directory::{Answers, Residents};
use millet_testkit::until_async;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::common::{A, B, Bench, LONG, envelope, grain, hold};

/// A lane: its task waits on the grains' threads for what there is to write.
struct Lane {
    waiting: mpsc::Sender<(u64, Outcome)>,
    written: Mutex<BTreeMap<u64, Outcome>>,
}

impl Lane {
    fn open() -> Arc<Self> {
        let (waiting, mut answers) = mpsc::channel(1000);
        let lane = Arc::new(Self { waiting, written: Mutex::default() });
        let writer = Arc::downgrade(&lane);
        tokio::spawn(async move {
            while let Some((id, outcome)) = answers.recv().await {
                let Some(lane) = writer.upgrade() else { return };
                assert!(lane.written.lock().insert(id, outcome).is_none(), "call {id} is answered twice");
            }
        });
        lane
    }
    /// What was written, integers as text.
    fn written(&self) -> BTreeMap<u64, String> {
        let value = |bytes: &[u8]| match bytes.try_into() {
            Ok(bytes) => i64::from_le_bytes(bytes).to_string(),
            Err(_) => format!("{} bytes", bytes.len()),
        };
        let said = |outcome: &Outcome| match outcome {
            Ok(bytes) => value(bytes),
            Err(error) => format!("{error:?}"),
        };
        self.written.lock().iter().map(|(id, outcome)| (*id, said(outcome))).collect()
    }
}

impl Answers for Lane {
    fn answer(&self, id: u64, outcome: Outcome) -> bool {
        self.waiting.try_send((id, outcome)).expect("room");
        true
    }
}

/// On one of the grains' threads, where lanes are read.
async fn deliver(bench: &Bench, lane: &Arc<Lane>, calls: Vec<Envelope>) {
    let (runtime, lane) = (bench.runtime.clone(), lane.clone() as Arc<dyn Answers>);
    let read = tokio::spawn(async move { runtime.deliver((0..).zip(calls).collect(), &lane) });
    read.await.expect("no panic");
}

/// Neither those before it, whose answers are to be written, nor those behind it, nor one that had to wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn g5_a_turn_that_blocks_its_thread_holds_up_no_other_of_its_frame() {
    const CALLS: u64 = 30;
    let (bench, lane) = (Bench::of::<A>(), Lane::open());
    for key in 0..CALLS {
        bench.get::<A>(key).get().await.expect("active");
    }
    let (claimed, go) = bench.owners.hold_claims();
    for blocked in [5, 1, CALLS - 1] {
        // Every `Add` waits for this lock, without letting its thread go.
        let (hooks, (locked, is_locked), (unlock, wait)) =
            (bench.hooks.clone(), sync_channel(1), sync_channel::<()>(1));
        let holder = std::thread::spawn(move || {
            let _held = hooks.effects.lock();
            locked.send(()).expect("the test waits");
            wait.recv_timeout(2 * LONG).expect("the test unlocks");
        });
        is_locked.recv_timeout(LONG).expect("locked");
        lane.written.lock().clear();
        let call = |n| match n {
            _ if n == blocked => envelope::<A>(n, "Add", 1),
            // Not active yet: its claim has to wait.
            _ if n + 1 == blocked => envelope::<A>(CALLS + n, "Get", 0),
            _ => envelope::<A>(n, "Get", 0),
        };
        deliver(&bench, &lane, (0..CALLS).map(call).collect()).await;
        claimed.notified().await;
        go.notify_one();
        let others = async || lane.written().len() as u64 == CALLS - 1;
        until_async("all others are answered", others, LONG).await;
        assert!(!lane.written().contains_key(&blocked));
        unlock.send(()).expect("the holder waits");
        holder.join().expect("no panic");
        until_async("it is answered, too", async || lane.written().len() as u64 == CALLS, LONG).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_one_frame_to_one_grain_run_in_their_order() {
    let (bench, lane) = (Bench::of::<A>(), Lane::open());
    deliver(&bench, &lane, (0..500).map(|n| envelope::<A>(n % 5, "Add", 1)).collect()).await;
    until_async("all are answered", async || lane.written().len() == 500, LONG).await;
    let expected = (0..500).map(|n| (n, (n / 5 + 1).to_string())).collect();
    assert_eq!(lane.written(), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_of_a_frame_is_answered_once_whatever_becomes_of_it() {
    let (bench, lane) = (Bench::of::<A>(), Lane::open());
    let fine = || envelope::<A>(1, "Add", 1);
    let moved = ErrorKind::Moved { holder: None, node: None, grant: None };
    bench.owners.refuse.lock().insert(grain::<A>(9), moved);
    let calls = vec![
        fine(),
        Envelope { args: vec![1].into(), ..fine() },
        Envelope { method: MethodId::of("Nothing"), ..fine() },
        Envelope { target: grain::<B>(1), ..fine() },
        Envelope { one_way: true, ..fine() },
        Envelope { target: grain::<A>(9), ..fine() },
        Envelope { deadline: bench.owners.now(), ..fine() },
        fine(),
    ];
    deliver(&bench, &lane, calls).await;
    until_async("all are answered", async || lane.written().len() == 8, LONG).await;
    let expected = ["1", "8 bytes", "no method", "no grain", "0 bytes", "moved", "deadline", "3"];
    for (answer, expected) in lane.written().values().zip(expected) {
        assert!(answer.contains(expected), "{answer} instead of {expected}");
    }
}

/// What a lane says at a call's deadline tells what is in its way, and whether it has run (R13).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_a_call_that_waits_behind_a_long_turn_is_said_not_to_have_run() {
    let (bench, lane) = (Bench::of::<A>(), Lane::open());
    let (release, turn) = hold::<A>(&bench).await;
    bench.clock.skip(Duration::from_secs(1));
    let since = bench.owners.now();
    deliver(&bench, &lane, vec![envelope::<A>(1, "Add", 1)]).await;
    let late = bench.runtime.overdue(&grain::<A>(1), since);
    assert_matches!(&late, ErrorKind::DeadlineExceeded { blocker: Some(b) } if b.contains("Do"), "{late}");
    release.notify_one();
    turn.await.expect("no panic").expect("runs");
    until_async("the call runs after it", async || lane.written().len() == 1, LONG).await;
    let over = bench.runtime.overdue(&grain::<A>(1), since);
    assert_matches!(over, ErrorKind::Unknown { .. }, "{over}");
}
