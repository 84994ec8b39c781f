//! What operators do to grains: ending activations, moving them. No call is lost by it, none runs twice.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use millet_core::{SessionId, ShardId};
use millet_directory::{HandedTo, Residents};
use millet_runtime::{Deactivated, EndReason, GrainOptions, Migrated};
use millet_testkit::until_async;
use tokio::{sync::Notify, task::JoinHandle};

use crate::common::{Bench, Heard, Kept, Kind, LONG, Probe, boxed, grain};

struct Stub;
impl Kind for Stub {
    const NAME: &'static str = "t.Stub";
    fn options() -> GrainOptions {
        GrainOptions::sharded(1)
    }
}

const SOON: Duration = Duration::from_millis(30);
const THERE: SessionId = SessionId(77);

async fn hold<K: Kind>(bench: &Bench, key: u64) -> (JoinHandle<Heard>, Arc<Notify>) {
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (e, r) = (entered.clone(), release.clone());
    let turn = tokio::spawn(bench.get::<K>(key).run(move |_, _| {
        boxed(async move {
            e.notify_one();
            r.notified().await;
            Ok(0)
        })
    }));
    entered.notified().await;
    (turn, release)
}

/// What is active ends after `deactivate` and a save, and gives its lease up; what is not active is said.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_ends_an_activation_in_good_order() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    assert_eq!(bench.runtime.deactivate(&id, LONG).await, Deactivated::NotActive);
    bench.get::<Kept>(1).add(5).await.expect("runs");
    let grant = bench.owners.grant_of(&id).expect("held");
    assert_eq!(bench.store.count("save"), 0);
    assert_eq!(bench.runtime.deactivate(&id, LONG).await, Deactivated::Ended);
    assert_eq!(bench.runtime.activations(), 0);
    assert_eq!(bench.hooks.ends.lock()[..], [(id.clone(), EndReason::Operator)]);
    assert_eq!(bench.store.count("save"), 1, "its state is saved first");
    assert_eq!(bench.owners.given_up.lock()[..], [(id.clone(), grant)]);
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(5));
    assert_eq!(bench.runtime.deactivate(&grain::<Stub>(1), LONG).await, Deactivated::NotActive);
}

/// R13: deactivated again and again under load, every call is answered and runs once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_deactivation_loses_and_doubles_no_call() {
    let bench = Bench::of::<Kept>();
    let (stop, calls) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicI64::new(0)));
    let callers = [(); 8].map(|()| {
        let (g, stop, calls) = (bench.get::<Kept>(1), stop.clone(), calls.clone());
        tokio::spawn(async move {
            while !stop.load(Ordering::SeqCst) {
                g.add(1).await.expect("answered");
                calls.fetch_add(1, Ordering::SeqCst);
            }
        })
    });
    let mut ended = 0;
    while ended < 100 || calls.load(Ordering::SeqCst) < 100 {
        ended += u32::from(bench.runtime.deactivate(&grain::<Kept>(1), LONG).await == Deactivated::Ended);
    }
    stop.store(true, Ordering::SeqCst);
    for caller in callers {
        caller.await.expect("no panic");
    }
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(calls.load(Ordering::SeqCst)), "each once");
}

/// A turn that runs is not cut short: who asked hears so in time, and what waited runs on the next activation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_activation_ends_after_its_turn_and_what_waits_runs_on_the_next() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    let (turn, release) = hold::<Kept>(&bench, 1).await;
    let behind: Vec<_> = (0..5)
        .map(|_| {
            tokio::spawn({
                let g = bench.get::<Kept>(1);
                async move { g.add(1).await }
            })
        })
        .collect();
    assert_eq!(bench.runtime.deactivate(&id, SOON).await, Deactivated::Later);
    assert_eq!(bench.runtime.deactivate(&id, SOON).await, Deactivated::Later);
    assert!(bench.hooks.ends.lock().is_empty());
    release.notify_one();
    turn.await.expect("no panic").expect("it ran to its end");
    for call in behind {
        call.await.expect("no panic").expect("not lost");
    }
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(5));
    assert_eq!(bench.hooks.activations.load(Ordering::SeqCst), 2);
    assert_eq!(bench.hooks.ends.lock().len(), 1);
}

/// R1, R23: a moved grain is saved, its grant is dead here, and calls and tells that waited follow it: none is lost,
/// none runs twice.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r23_a_moved_grain_takes_its_callers_along() {
    let bench = Bench::of::<Kept>();
    let there = Bench::with_store(bench.store.clone(), |b| b.grain::<Probe<Kept>>());
    // Their grants are of one store: the receiver's are higher.
    there.owners.next.store(1_000, Ordering::SeqCst);
    *bench.owners.elsewhere.lock() = Some(there.runtime.clone());
    let id = grain::<Kept>(1);
    assert_eq!(bench.runtime.migrate(&id, THERE, LONG).await, Migrated::NotActive);
    bench.get::<Kept>(1).add(5).await.expect("runs");
    let old = bench.owners.grant_of(&id).expect("held");
    let (turn, release) = hold::<Kept>(&bench, 1).await;
    let behind: Vec<_> = (0..5)
        .map(|_| {
            tokio::spawn({
                let g = bench.get::<Kept>(1);
                async move { g.add(1).await }
            })
        })
        .collect();
    bench.get::<Kept>(1).tell_add(100).expect("taken");
    assert_eq!(bench.runtime.migrate(&id, THERE, SOON).await, Migrated::Later, "a turn runs");
    release.notify_one();
    turn.await.expect("no panic").expect("it ran to its end, here");
    for call in behind {
        call.await.expect("no panic").expect("followed it");
    }
    until_async("the tell, too", async || there.get::<Kept>(1).get().await == Ok(110), LONG).await;
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(110));
    assert_eq!(bench.runtime.stats().tells_lost, 0);
    assert_eq!(bench.hooks.ends.lock()[..], [(id.clone(), EndReason::Migrated)]);
    assert_eq!(bench.owners.given_up.lock()[..], [(id.clone(), old)]);
    assert_eq!((bench.runtime.activations(), there.runtime.activations()), (0, 1));
    assert_eq!(there.hooks.effects.lock().len(), 6);
}

/// With nobody waiting, the answer says who holds the lease now.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_answers_with_the_new_holder() {
    let bench = Bench::of::<Kept>();
    bench.get::<Kept>(1).add(5).await.expect("runs");
    let moved = bench.runtime.migrate(&grain::<Kept>(1), THERE, LONG).await;
    let Migrated::Handed(HandedTo::Holder(holder)) = moved else { panic!("{moved:?}") };
    assert_eq!(holder.session, THERE);
    assert_eq!(bench.store.count("save"), 1, "flushed first");
    until_async("it is gone", async || bench.runtime.activations() == 0, LONG).await;
}

/// What ends in another way is not moved: its lease is given up, or gone with its session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grain_whose_last_save_fails_is_not_moved() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    bench.get::<Kept>(1).add(5).await.expect("runs");
    let lost = millet_core::store::StoreError::Unknown("link lost".into());
    bench.store.fail_saves.lock().push_back((lost, false));
    assert_eq!(bench.runtime.migrate(&id, THERE, LONG).await, Migrated::Ended);
    assert_eq!(bench.owners.given_up.lock().len(), 1);
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(0), "it is here again");

    let (turn, release) = hold::<Kept>(&bench, 1).await;
    let mut moving = Box::pin(bench.runtime.migrate(&id, THERE, LONG));
    assert!(futures::poll!(&mut moving).is_pending());
    let old = bench.owners.die();
    bench.runtime.session_ended(old);
    release.notify_one();
    assert_eq!(moving.await, Migrated::Ended);
    drop(turn.await);
    assert_eq!(bench.owners.given_up.lock().len(), 1, "a dead session gives nothing up");
}

/// Grains of sharded types move with their shard.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sharded_grain_is_not_moved_alone() {
    let bench = Bench::of::<Stub>();
    let grant = millet_core::Grant { generation: 1, index: 50 };
    bench.owners.sharded.lock().insert(Stub::NAME.into(), grant);
    bench.get::<Stub>(1).add(5).await.expect("runs");
    assert_eq!(bench.runtime.migrate(&grain::<Stub>(1), THERE, LONG).await, Migrated::Sharded);
    let row = bench.runtime.report(&grain::<Stub>(1), None).await.row.expect("active still");
    assert_eq!((row.shard, row.grant), (Some(ShardId(0)), Some(grant)));
    assert_eq!(bench.runtime.deactivate(&grain::<Stub>(1), LONG).await, Deactivated::Ended);
    assert_eq!(bench.get::<Stub>(1).get().await, Ok(0), "a fresh one");
}
