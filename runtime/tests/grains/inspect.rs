//! What people see of a node's grains: lists, counts, states, failures.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use millet_core::{GrainId, Key, store::StoreError};
use millet_directory::Residents;
use millet_runtime::{Create, GrainFilter, GrainOptions, GrainOrder, GrainPhase, GrainRow, Persistent};
use millet_testkit::until_async;
use tokio::{sync::Notify, task::JoinHandle};

use crate::common::{B, Bench, Heard, Kind, LONG, Probe, States, boxed, grain};

struct A;
impl Kind for A {
    const NAME: &'static str = "t.A";
    fn options() -> GrainOptions {
        GrainOptions::default().mailbox(100_000)
    }
}
/// With a state that is saved late, and collected quickly.
struct Kept;
impl Kind for Kept {
    const NAME: &'static str = "t.Kept";
    fn options() -> GrainOptions {
        GrainOptions::default().idle_after(Duration::from_millis(200))
    }
    fn states(c: &mut Create<'_, Probe<Self>>) -> States {
        let late = |s: Persistent<i64>| s.write_behind(Duration::from_secs(3600));
        States { one: Some(late(c.state("one"))), two: Some(c.state("two")), ..States::default() }
    }
}

const SECOND: Duration = Duration::from_secs(1);

/// A turn that has begun, and what lets it end.
async fn hold<K: Kind>(bench: &Bench, key: u64) -> (JoinHandle<Heard>, Arc<Notify>) {
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (e, r) = (entered.clone(), release.clone());
    let turn = tokio::spawn(bench.get::<K>(key).with_deadline(Duration::from_secs(60)).run(move |_, _| {
        boxed(async move {
            e.notify_one();
            r.notified().await;
            Ok(0)
        })
    }));
    entered.notified().await;
    (turn, release)
}

fn key(row: &GrainRow) -> u64 {
    match row.grain.key {
        Key::Int(n) => n,
        Key::Text(_) => panic!("integer keys here"),
    }
}

async fn row(bench: &Bench, id: &GrainId) -> Option<GrainRow> {
    bench.runtime.report(id, None).await.row
}

/// All pages of a list, through the text form of their cursors.
async fn pages(bench: &Bench, filter: &GrainFilter, limit: usize) -> Vec<Vec<GrainRow>> {
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let page = bench.runtime.page(filter, after.as_ref(), limit).await;
        pages.push(page.rows);
        let Some(next) = page.next else { return pages };
        after = Some(next.to_string().parse().expect("a cursor is read back"));
    }
}

/// Pages of any size hold every grain once, whatever comes and goes between them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_ten_thousand_grains_hold_each_once() {
    let bench = Bench::new(|b| b.grain::<Probe<A>>().grain::<Probe<B>>());
    for n in 0..10_000 {
        bench.get::<A>(n).tell_add(1).expect("taken");
    }
    bench.get::<B>(5).add(1).await.expect("runs");
    until_async("all are active", async || bench.runtime.stats().turns == 10_001, LONG).await;
    for limit in [7, 1000, 20_000] {
        let pages = pages(&bench, &GrainFilter::default(), limit).await;
        assert!(pages.iter().all(|p| p.len() <= limit));
        let all: Vec<_> = pages.iter().flatten().map(|r| r.grain.clone()).collect();
        assert_eq!(all.len(), 10_001);
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), 10_001, "none twice");
        assert_eq!(all.last(), Some(&grain::<B>(5)), "type by type");
    }
    let of_b = GrainFilter { ty: Some(grain::<B>(0).ty), ..GrainFilter::default() };
    assert_eq!(pages(&bench, &of_b, 10).await.concat().iter().map(key).collect::<Vec<_>>(), [5]);
    assert_eq!(
        bench.runtime.count(&GrainFilter::default()).await,
        [(grain::<A>(0).ty, 10_000), (grain::<B>(0).ty, 1)]
    );

    // Between two pages others come and go; those that stay are seen once.
    let (mut seen, mut after, mut fresh) = (Vec::new(), None, 10_000);
    loop {
        let page = bench.runtime.page(&GrainFilter::default(), after.as_ref(), 500).await;
        seen.extend(page.rows.iter().map(|r| r.grain.clone()));
        let Some(next) = page.next else { break };
        after = Some(next);
        for _ in 0..100 {
            fresh += 1;
            bench.get::<A>(fresh).add(1).await.expect("runs");
        }
    }
    assert_eq!(seen.iter().collect::<BTreeSet<_>>().len(), seen.len(), "none twice");
    assert!((0..10_000).all(|n| seen.contains(&grain::<A>(n))), "none left out");
}

/// A grain that is stuck in a turn is found by how long its turn lasts and by what waits for it, whether
/// that is in its mailbox or in the batch of its run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stuck_grain_is_found_among_ten_thousand() {
    let bench = Bench::of::<A>();
    bench.clock.stop();
    for n in 0..10_000 {
        bench.get::<A>(n).tell_add(1).expect("taken");
    }
    until_async("all turns have started", async || bench.runtime.stats().turns == 10_000, LONG).await;
    let all = GrainFilter::default();
    let are_idle =
        async || pages(&bench, &all, 10_000).await.iter().flatten().all(|r| r.phase == GrainPhase::Idle);
    until_async("all turns have ended", are_idle, LONG).await;
    let (turn, release) = hold::<A>(&bench, 77).await;
    for _ in 0..300 {
        bench.get::<A>(77).with_deadline(Duration::from_secs(60)).tell_add(1).expect("taken");
    }
    bench.clock.skip(Duration::from_secs(30));
    let long = GrainFilter { running: Duration::from_secs(20), ..GrainFilter::default() };
    let found = pages(&bench, &long, 100).await.concat();
    assert_eq!(found.iter().map(key).collect::<Vec<_>>(), [77]);
    let running = found[0].running.clone().expect("a turn");
    assert_eq!((running.what, found[0].phase, found[0].mailbox), ("Do", GrainPhase::Running, 300));
    assert_eq!(running.lasts, Duration::from_secs(30));
    assert_eq!((found[0].idle, found[0].activation.is_some()), (Duration::ZERO, true));
    assert_eq!(bench.runtime.count(&long).await, [(grain::<A>(0).ty, 1)]);
    let crowded = GrainFilter { mailbox: 300, ..GrainFilter::default() };
    assert_eq!(bench.runtime.count(&crowded).await, [(grain::<A>(0).ty, 1)]);
    assert_eq!(bench.runtime.count(&GrainFilter { mailbox: 301, ..crowded }).await, []);

    // Two more that are busy, for less long: the list has an order, and no more rows than asked for.
    let (second, release_second) = hold::<A>(&bench, 5).await;
    bench.clock.skip(SECOND);
    let (third, release_third) = hold::<A>(&bench, 9).await;
    let top = bench.runtime.top(&all, GrainOrder::Running, 2).await;
    assert_eq!(top.iter().map(key).collect::<Vec<_>>(), [77, 5]);
    let top = bench.runtime.top(&all, GrainOrder::Mailbox, 1).await;
    assert_eq!(top.iter().map(key).collect::<Vec<_>>(), [77]);
    bench.get::<A>(3).add(1).await.expect("runs");
    let top = bench.runtime.top(&all, GrainOrder::Idle, 20_000).await;
    assert_eq!(top.len(), 10_000);
    assert!(top.is_sorted_by(|a, b| a.idle >= b.idle));
    let unused = GrainFilter { idle: Duration::from_secs(20), ..GrainFilter::default() };
    assert_eq!(bench.runtime.count(&unused).await[0].1, 10_000 - 4, "four were used since");

    for release in [release, release_second, release_third] {
        release.notify_one();
    }
    for turn in [turn, second, third] {
        turn.await.expect("no panic").expect("runs");
    }
    until_async(
        "nothing waits",
        async || bench.runtime.count(&GrainFilter { mailbox: 1, ..all.clone() }).await.is_empty(),
        LONG,
    )
    .await;
}

/// What a run has taken out of the mailbox still waits.
#[tokio::test]
async fn messages_in_a_batch_count_as_waiting() {
    let bench = Bench::of::<A>();
    let (turn, release) = hold::<A>(&bench, 1).await;
    for _ in 0..4 {
        bench.get::<A>(1).tell_add(1).expect("taken");
    }
    let (entered, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (e, g) = (entered.clone(), go.clone());
    let mut stuck = Box::pin(bench.get::<A>(1).run(move |_, _| {
        boxed(async move {
            e.notify_one();
            g.notified().await;
            Ok(0)
        })
    }));
    assert!(futures::poll!(&mut stuck).is_pending());
    for _ in 0..7 {
        bench.get::<A>(1).tell_add(1).expect("taken");
    }
    assert_eq!(row(&bench, &grain::<A>(1)).await.expect("active").mailbox, 12);
    release.notify_one();
    turn.await.expect("no panic").expect("runs");
    tokio::select! {
        _ = &mut stuck => panic!("it is held"),
        () = entered.notified() => {}
    }
    assert_eq!(row(&bench, &grain::<A>(1)).await.expect("active").mailbox, 7, "all of them in the batch");
    go.notify_one();
    stuck.await.expect("runs");
    assert_eq!(bench.get::<A>(1).get().await, Ok(11));
    let idle = row(&bench, &grain::<A>(1)).await.expect("active");
    assert_eq!((idle.phase, idle.mailbox, idle.running), (GrainPhase::Idle, 0, None));
}

/// A grain is seen while it acquires its lease, and what is not active is not there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grain_that_waits_for_its_lease_is_seen() {
    let bench = Bench::of::<A>();
    assert_eq!(row(&bench, &grain::<A>(1)).await, None);
    let (claimed, go) = bench.owners.hold_claims();
    bench.get::<A>(1).tell_add(1).expect("taken");
    claimed.notified().await;
    bench.clock.skip(Duration::from_secs(8));
    let seen = row(&bench, &grain::<A>(1)).await.expect("in the catalog");
    assert_eq!((seen.phase, seen.mailbox, seen.grant), (GrainPhase::Claiming, 1, None));
    let waits = seen.running.expect("it waits");
    assert!(waits.what == "(acquiring its lease)" && waits.lasts > Duration::from_secs(7), "{waits:?}");
    go.notify_one();
    until_async(
        "it is idle",
        async || row(&bench, &grain::<A>(1)).await.is_some_and(|r| r.phase == GrainPhase::Idle),
        LONG,
    )
    .await;
}

/// States are shown as they are, unsaved changes too; nobody's use of the grain, nothing saved by it.
#[tokio::test(start_paused = true)]
async fn states_are_shown_without_saving_or_using_the_grain() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    bench.get::<Kept>(1).add(42).await.expect("runs");
    let report = bench.runtime.report(&id, Some(SECOND)).await;
    assert_eq!(report.states, [("one".to_owned(), "42".to_owned()), ("two".to_owned(), "0".to_owned())]);
    assert_eq!(report.notes, ["state \"one\" has changes that are not saved yet"]);
    assert_eq!(bench.store.count("save"), 0);
    assert_eq!(bench.runtime.report(&id, None).await.states, []);
    let is_collected = async || {
        bench.runtime.report(&id, Some(SECOND)).await;
        bench.runtime.activations() == 0
    };
    until_async("it is collected although it is looked at", is_collected, LONG).await;
    assert_eq!(bench.store.count("save"), 1, "the last one, of the write-behind state");
    let gone = bench.runtime.report(&id, Some(SECOND)).await;
    assert_eq!((gone.row, gone.states), (None, vec![]));
    assert_eq!(bench.runtime.activations(), 0, "looking activates nothing");
}

/// A busy grain is not waited for any longer than asked, however often it is looked at; readers go on
/// meanwhile.
#[tokio::test(start_paused = true)]
async fn a_busy_grain_says_that_it_is_busy() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    let (turn, release) = hold::<Kept>(&bench, 1).await;
    let looks = (0..20).map(|_| bench.runtime.report(&id, Some(Duration::from_millis(30))));
    let busy = futures::future::join_all(looks).await;
    assert!(busy.iter().all(|r| r.states.is_empty() && r.row.is_some()));
    let says = |text: &str| busy.iter().filter(|r| r.notes[0].contains(text)).count();
    assert_eq!((says("it was busy for 30ms"), says("too many look at it")), (8, 12));
    let again = bench.runtime.report(&id, Some(Duration::from_millis(1))).await;
    assert!(again.notes[0].contains("it was busy"), "those who went away made room: {:?}", again.notes);
    release.notify_one();
    turn.await.expect("no panic").expect("runs");
    let report = bench.runtime.report(&id, Some(LONG)).await;
    assert_eq!(report.states.len(), 2, "{:?}", report.notes);

    // A reader that lasts, and someone who waits to look: other readers join all the same.
    let (e, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (entered, released) = (e.clone(), go.clone());
    let reader = tokio::spawn(bench.get::<Kept>(1).look(move |_, _| {
        boxed(async move {
            entered.notify_one();
            released.notified().await;
            Ok(0)
        })
    }));
    e.notified().await;
    let mut look = Box::pin(bench.runtime.report(&id, Some(LONG)));
    assert!(futures::poll!(&mut look).is_pending());
    assert_eq!(bench.get::<Kept>(1).with_deadline(SECOND * 5).get().await, Ok(0));
    assert!(futures::poll!(&mut look).is_pending());
    go.notify_one();
    assert_eq!(look.await.states.len(), 2);
    reader.await.expect("no panic").expect("runs");
}

/// R12: what is shown is an output: not under a frozen or an ended session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r12_states_are_not_shown_without_the_right_to_run() {
    let bench = Bench::of::<A>();
    bench.get::<A>(1).add(1).await.expect("runs");
    bench.owners.freeze();
    let report = bench.runtime.report(&grain::<A>(1), Some(LONG)).await;
    assert!(report.notes[0].contains("frozen"), "{:?}", report.notes);
    bench.owners.thaw();
    let report = bench.runtime.report(&grain::<A>(1), Some(LONG)).await;
    assert_eq!(report.notes, Vec::<String>::new());
    bench.owners.die();
    let report = bench.runtime.report(&grain::<A>(1), Some(LONG)).await;
    assert!(report.notes[0].contains("right to run the grain has ended"), "{:?}", report.notes);
}

/// Panics, failed activations and failed saves are remembered with what failed and when.
#[tokio::test(start_paused = true)]
async fn the_last_failures_of_a_grain_are_shown() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    let panics = |n: u64| bench.get::<Kept>(n).run(|_, _| panic!("boom (this test panics on purpose)"));
    panics(1).await.expect_err("panics");
    until_async("it has ended", async || bench.runtime.activations() == 0, LONG).await;
    bench.clock.skip(SECOND * 10);
    *bench.hooks.fail_activate.lock() = Some("no table".into());
    bench.get::<Kept>(1).get().await.expect_err("not activated");
    *bench.hooks.fail_activate.lock() = None;
    bench.clock.skip(SECOND * 10);
    bench.store.fail_saves.lock().push_back((StoreError::Unknown("link lost".into()), false));
    let save = bench
        .get::<Kept>(1)
        .run(|g, ctx| boxed(async move { g.one().save(ctx).await.map(|()| 0).map_err(|e| e.to_string()) }));
    save.await.expect_err("not saved");
    let report = bench.runtime.report(&id, None).await;
    let shown: Vec<_> = report.failures.iter().map(|f| (f.method, f.ago.as_secs())).collect();
    assert_eq!(shown, [("Do", 0), ("(being activated)", 10), ("Do", 20)]);
    let what: Vec<_> = report.failures.iter().map(|f| f.what.as_str()).collect();
    assert!(what[0].contains("link lost") && what[1].contains("no table"), "{what:?}");
    assert!(what[2].starts_with("panicked: boom"), "{what:?}");
    assert!(bench.runtime.report(&grain::<Kept>(2), None).await.failures.is_empty());
}

/// Grains in quarantine are listed with what is left of it, one page after the other, and released.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grains_in_quarantine_are_listed_and_released() {
    let bench = Bench::of::<A>();
    for n in 0..5 {
        for _ in 0..3 {
            let heard = bench.get::<A>(n).run(|_, _| panic!("boom (this test panics on purpose)")).await;
            heard.expect_err("panics");
            until_async("it has ended", async || bench.runtime.activations() == 0, LONG).await;
        }
    }
    bench.get::<A>(9).add(1).await.expect("runs");
    bench.clock.skip(SECOND * 20);
    let filter = GrainFilter { quarantined: true, ..GrainFilter::default() };
    let listed = pages(&bench, &filter, 2).await;
    assert!(listed.iter().all(|p| p.len() <= 2));
    assert_eq!(listed.concat().iter().map(key).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
    let left = listed[0][0].quarantined.expect("it lasts");
    assert!(left <= SECOND * 40 && left > SECOND * 25, "{left:?}");
    assert_eq!(bench.runtime.count(&filter).await, [(grain::<A>(0).ty, 5)]);
    let seen = row(&bench, &grain::<A>(3)).await.expect("in quarantine");
    assert_eq!((seen.phase, seen.quarantined.is_some()), (GrainPhase::Quarantined, true));

    bench.get::<A>(3).get().await.expect_err("in quarantine");
    assert!(bench.runtime.release(&grain::<A>(3)));
    assert!(!bench.runtime.release(&grain::<A>(3)), "once");
    assert!(!bench.runtime.release(&grain::<A>(9)), "nothing keeps it");
    assert_eq!(bench.get::<A>(3).get().await, Ok(0));
    assert_eq!(bench.runtime.count(&filter).await, [(grain::<A>(0).ty, 4)]);
}

/// Lists that run beside calls neither stop nor disturb them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_run_beside_calls() {
    let bench = Arc::new(Bench::of::<Kept>());
    let stop = Arc::new(AtomicBool::new(false));
    let began = Arc::new(Notify::new());
    let lists = tokio::spawn({
        let (bench, stop, began) = (bench.clone(), stop.clone(), began.clone());
        async move {
            let mut n = 0;
            while !stop.load(Ordering::SeqCst) {
                began.notify_one();
                pages(&bench, &GrainFilter::default(), 3).await;
                bench.runtime.top(&GrainFilter::default(), GrainOrder::Idle, 3).await;
                bench.runtime.report(&grain::<Kept>(n % 10), Some(SECOND)).await;
                n += 1;
            }
            n
        }
    });
    began.notified().await;
    for round in 1..=200 {
        let calls = (0..10).map(|n| {
            let g = bench.get::<Kept>(n);
            async move { g.add(1).await }
        });
        for heard in futures::future::join_all(calls).await {
            assert_eq!(heard, Ok(round));
        }
    }
    stop.store(true, Ordering::SeqCst);
    assert!(lists.await.expect("no panic") > 0);
}
