//! What operators do to a stored state: they see it as it lies there, and write it in the name of the next
//! activation, whatever the last one does.

use std::{assert_matches, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::{
    ErrorKind, GrainId, Ran,
    store::{StateStore, StoreError, Token, Version, Write},
};
use millet_runtime::{NotWritten, StateWrite, StateWritten};

use crate::common::{Bench, Kept, Kind, LONG, Stub, grain, hold};

fn write(value: Option<&'static str>, if_version: Option<u64>) -> StateWrite {
    let value = value.map(|v| Bytes::from_static(v.as_bytes()));
    StateWrite { state: "one".into(), value, if_version: if_version.map(Version), unread: false }
}

/// The version that a write made.
async fn wrote(bench: &Bench, id: &GrainId, write: StateWrite) -> Result<Version, NotWritten> {
    bench.runtime.write_state(id, write, LONG).await.map(|written| written.version)
}

/// What no build of the grain can load, written behind its back.
async fn spoil<K: Kind>(bench: &Bench, key: u64) {
    let forced = StateWrite { unread: true, ..write(Some("\"many\""), None) };
    bench.runtime.write_state(&grain::<K>(key), forced, LONG).await.expect("written");
}

async fn mended<K: Kind>() {
    let bench = Bench::of::<K>();
    let id = grain::<K>(1);
    spoil::<K>(&bench, 1).await;
    let error = bench.get::<K>(1).get().await.expect_err("no number");
    assert!(error.ran() == Ran::No && error.to_string().contains("expected a number, found text"), "{error}");

    let seen = bench.runtime.stored_states(&id).await.expect("seen").remove(0);
    assert_eq!(
        (seen.name, seen.version, seen.value),
        ("one", Version(1), Some(Bytes::from_static(b"\"many\"")))
    );
    assert!(seen.problem.is_some_and(|p| p.contains("expected a number")));

    let refused = bench.runtime.write_state(&id, write(Some("7"), Some(9)), LONG).await;
    assert_eq!(refused, Err(NotWritten::Version { stored: Version(1), wanted: Version(9) }));
    let unfit = bench.runtime.write_state(&id, write(Some("[]"), Some(1)), LONG).await;
    assert_matches!(&unfit, Err(NotWritten::Unfit(why)) if why.contains("found a list"));
    assert_eq!(wrote(&bench, &id, write(Some("7"), Some(1))).await, Ok(Version(2)));
    assert_eq!(bench.get::<K>(1).get().await, Ok(7), "at once, though it has failed before");
    assert_eq!(wrote(&bench, &id, write(None, None)).await, Ok(Version(3)));
    assert_eq!(bench.get::<K>(1).get().await, Ok(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_that_cannot_be_loaded_is_seen_and_replaced() {
    mended::<Kept>().await;
    mended::<Stub>().await;
}

/// Each write is answered just before its activation fails to load, so the next one comes while that ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_meets_a_failing_activation_is_carried_out() {
    let bench = Bench::of::<Kept>();
    for _ in 0..10_000 {
        spoil::<Kept>(&bench, 1).await;
    }
    let stored = bench.runtime.stored_states(&grain::<Kept>(1)).await.expect("seen");
    assert_eq!(stored[0].version, Version(10_000));
}

/// R2, R3: the last activation has ended before the write, and whatever of it is still on its way is refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r3_nobody_active_before_overwrites_what_an_operator_wrote() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    assert_eq!(bench.get::<Kept>(1).add(5).await, Ok(5));
    // Its change, which is saved late, is saved first: the condition is about what is stored then.
    let late = bench.runtime.write_state(&id, write(Some("9"), Some(0)), LONG).await;
    assert_eq!(late, Err(NotWritten::Version { stored: Version(1), wanted: Version(0) }));
    assert_eq!(wrote(&bench, &id, write(Some("9"), Some(1))).await, Ok(Version(2)));
    let grant = bench.owners.grant_of(&id).expect("held by the activation that wrote");
    let old = Token {
        epoch: millet_core::Epoch { grant, activation: 1 },
        session: millet_core::SessionId(u64::MAX),
    };
    let stale = Write { grain: &id, slot: "one", shard: None, token: old, version: Version(2) };
    let refused = bench.store.inner.save(stale, Bytes::from_static(b"5")).await;
    assert_matches!(refused, Err(StoreError::Fenced { .. }));
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(9));

    // What is said to be replaced is what was saved at the end, not what lay there before.
    assert_eq!(bench.get::<Kept>(1).add(91).await, Ok(100));
    let written = bench.runtime.write_state(&id, write(None, None), LONG).await;
    assert_eq!(written, Ok(StateWritten { was: Version(3), was_bytes: Some(3), version: Version(4) }));
}

/// A turn that does not end keeps the write from being made, and nothing is left of it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_comes_too_late_is_not_made_later() {
    let bench = Bench::of::<Kept>();
    let (release, turn) = hold::<Kept>(&bench).await;
    let soon = Duration::from_millis(30);
    let late = bench.runtime.write_state(&grain::<Kept>(1), write(Some("9"), None), soon).await;
    assert_eq!(late, Err(NotWritten::Late(soon)));
    release.notify_one();
    assert_eq!(turn.await.expect("no panic"), Ok(0));
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(0));
}

/// Nobody would hear of it, and who asks again has looked at what is stored by then.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_nobody_waits_for_any_more_is_not_made_later() {
    let bench = Bench::of::<Kept>();
    let (release, turn) = hold::<Kept>(&bench).await;
    let id = grain::<Kept>(1);
    let given_up = bench.runtime.write_state(&id, write(Some("9"), None), LONG).now_or_never();
    assert!(given_up.is_none(), "the turn still runs");
    // The next one is not kept waiting by it.
    let soon = Duration::from_millis(30);
    assert_eq!(
        bench.runtime.write_state(&id, write(Some("8"), None), soon).await,
        Err(NotWritten::Late(soon))
    );
    release.notify_one();
    assert_eq!(turn.await.expect("no panic"), Ok(0));
    assert_eq!(bench.get::<Kept>(1).get().await, Ok(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_written_is_said() {
    let bench = Bench::of::<Kept>();
    let id = grain::<Kept>(1);
    let other = StateWrite { state: "two".into(), ..write(Some("1"), None) };
    let known = "one".to_owned();
    let none = Err(NotWritten::NoSuchState { state: "two".into(), known });
    assert_eq!(bench.runtime.check_state(&id, &other), none);
    assert_eq!(bench.runtime.write_state(&id, other, LONG).await.map(drop), none);
    let unhosted = bench.runtime.write_state(&grain::<Stub>(1), write(Some("1"), None), LONG).await;
    assert_matches!(unhosted, Err(NotWritten::Refused(ErrorKind::Unavailable { .. })));
}
