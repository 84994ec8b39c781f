//! The behaviours. None knows where its grain is.

use std::{fmt::Debug, time::Duration};

use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use millet::{
    core::{Call, Clock as _, Method as _, MethodId, Outcome, RequestId},
    placement::To,
    prelude::*,
    world::OsClock,
};

use crate::cluster::LIMIT;
use crate::conformance::{
    grains::{MAILBOX, SubjectRef, SubjectService, Value, subject},
    scene::Scene,
};

pub type Row = (&'static str, for<'a> fn(&'a Scene) -> BoxFuture<'a, ()>);

macro_rules! rows {
    ($s:ident; $($name:literal => $body:expr,)+) => {
        vec![$(($name, |$s| async move { $body }.boxed())),+]
    };
}
pub(super) use rows;

const HOUR_MS: u64 = 3_600_000;

pub fn all() -> Vec<Row> {
    [values(), turns(), states(), chains(), failures(), time(), others()].concat()
}

async fn echoes(s: &Scene, value: Value) {
    assert!(s.step(s.grain.echo(value.clone())).await == Ok(value));
}

/// A call in wire form.
async fn raw(s: &Scene, method: MethodId, args: &'static [u8]) -> Outcome {
    let (request, deadline) = (RequestId(7), OsClock.boottime().after(LIMIT));
    let call =
        Call { target: s.id(), method, args: args.into(), request, deadline, context: Default::default() };
    s.step(s.caller().caller().call(call)).await
}

#[track_caller]
pub fn kind<T: Debug, E: Debug>(result: Result<T, CallError<E>>) -> &'static str {
    match result {
        Err(CallError::Platform(error)) => error.kind().name(),
        other => panic!("no error of the platform, but {other:?}"),
    }
}

async fn added(s: &Scene, n: u64) {
    assert_eq!(s.step(s.grain.add(n, false)).await, Ok(()));
}

fn values() -> Vec<Row> {
    rows![s;
        "a result comes back" => echoes(s, Value::Text("gold".into())).await,
        "text stays as it is" => echoes(s, Value::Text("Zoe\u{308} \"\\\n\0 🌾".into())).await,
        "numbers stay exact" => echoes(s, Value::Numbers(u64::MAX, i64::MIN, 0.1 + 0.2)).await,
        "nested values stay whole" => {
            let inner = vec![None, Some(Value::Nested([].into()))];
            echoes(s, Value::Nested([("a".to_owned(), inner)].into())).await;
        },
        "a megabyte goes there and back" => echoes(s, Value::Text("x".repeat(1 << 20))).await,
        "a method's own error is typed" => assert_eq!(s.step(s.grain.add(4, true)).await, Err(CallError::App(4))),
        "a call by name takes JSON" => {
            let (key, json) = (s.key.to_string(), r#"{"value":{"Text":"a"}}"#);
            let answer = s.step(s.caller().json().call("conformance.Subject", &key, "echo", json, LIMIT)).await;
            assert_eq!(answer.ok().as_deref(), Some(r#"{"Text":"a"}"#));
        },
        "a resource is there" => assert_eq!(s.step(s.grain.greeting()).await.as_deref(), Ok("hello")),
    ]
}

fn turns() -> Vec<Row> {
    rows![s;
        "memory lasts from call to call" => {
            for note in 1..=4 {
                s.step(s.grain.note(note, 0)).await.expect("noted");
            }
            assert_eq!(s.seen().await.notes, [1, 2, 3, 4]);
        },
        "exclusive turns run alone, and each call once" => {
            assert!(s.step(join_all((0..40).map(|note| s.grain.note(note, 1)))).await.iter().all(Result::is_ok));
            let mut notes = s.seen().await.notes;
            notes.sort_unstable();
            assert_eq!(notes, Vec::from_iter(0..40));
        },
        "shared turns overlap" => assert_eq!(s.step(join_all([s.grain.meet(), s.grain.meet()])).await, [Ok(()), Ok(())]),
        "every tell runs once" => {
            let tell = |note| s.grain.tell::<subject::Note>(subject::NoteArgs { note, ms: 0 });
            s.step(async { (0..50).try_for_each(tell) }).await.expect("taken");
            s.until(|seen| seen.notes.len() >= 50).await;
            assert_eq!(s.seen().await.notes.iter().sum::<u64>(), (0..50).sum::<u64>());
        },
        "a tell's error ends nothing" => {
            s.step(s.grain.note(1, 0)).await.expect("noted");
            s.step(async { s.grain.tell::<subject::Add>(subject::AddArgs { n: 2, refuses: true }) }).await.expect("taken");
            s.until(|seen| seen.states[0] == 2 && seen.notes == [1]).await;
        },
        "a full mailbox refuses, and what it has refused does not run" => {
            let calls = (0..4 * MAILBOX as u64).map(|note| s.grain.note(note, if note == 0 { 1_000 } else { 0 }));
            let (ran, refused): (Vec<_>, Vec<_>) = s.step(join_all(calls)).await.into_iter().partition(Result::is_ok);
            assert!(!refused.is_empty() && refused.into_iter().all(|call| kind(call) == "Overloaded"));
            assert_eq!(s.seen().await.notes.len(), ran.len());
        },
        "epochs never go back" => {
            let (first, second) = (s.seen().await.epoch, s.seen().await.epoch);
            s.end().await;
            assert!(first <= second && second < s.seen().await.epoch);
        },
        "a grain that quits starts afresh" => {
            s.step(s.grain.note(1, 0)).await.expect("noted");
            s.step(s.grain.quit()).await.expect("answers");
            s.until(|seen| seen.notes.is_empty()).await;
        },
    ]
}

fn states() -> Vec<Row> {
    rows![s;
        "a state begins as its default" => assert_eq!(s.seen().await.states, [0; 3]),
        "unsaved states last as long as the activation" => {
            added(s, 2).await;
            added(s, 3).await;
            assert_eq!(s.seen().await.states, [5; 3]);
        },
        "an orderly end saves write-behind, and not manual" => {
            added(s, 2).await;
            s.end().await;
            assert_eq!(s.seen().await.states, [2, 2, 0]);
        },
        "a manual save is stored" => {
            added(s, 2).await;
            assert_eq!(s.step(s.grain.save()).await, Ok(()));
            s.end().await;
            assert_eq!(s.seen().await.states, [2; 3]);
        },
        "each write-through turn makes one version" => {
            for _ in 0..3 {
                added(s, 1).await;
            }
            assert_eq!(s.seen().await.version, 3);
        },
        "a method's error undoes nothing" => {
            s.step(s.grain.add(2, true)).await.expect_err("refused");
            s.end().await;
            assert_eq!(s.seen().await.states[0], 2);
        },
        "a cleared state is its default, and can be written again" => {
            added(s, 2).await;
            assert_eq!(s.step(s.grain.clear()).await, Ok(()));
            added(s, 1).await;
            s.end().await;
            assert_eq!(s.seen().await.states[0], 1);
        },
    ]
}

fn chains() -> Vec<Row> {
    rows![s;
        "a grain calls others, here and elsewhere" => {
            assert_eq!(s.step(s.grain.write_on(vec![s.key + 2, s.key + 3])).await, Ok(()));
            assert_eq!(s.caller().get::<SubjectService>(s.key + 3).seen().await.expect("answers").notes, [0]);
        },
        "the request context travels down a chain" => {
            let grain = SubjectRef::from((*s.grain).clone().with_context("tenant", "a"));
            let (context, _) = s.step(grain.read_on(vec![s.key + 3])).await.expect("answers");
            assert_eq!(context, [("tenant".to_owned(), "a".to_owned())]);
        },
        "a nested call has no more time than its caller" => {
            let (_, left_ms) = s.step(s.within(Duration::from_secs(8)).read_on(vec![s.key + 3])).await.expect("answers");
            assert!((1..=8_000).contains(&left_ms), "{left_ms}");
        },
        "a call to itself is a cycle" => {
            let error = s.step(s.grain.write_on(vec![s.key])).await.expect_err("a cycle").to_string();
            assert!(error.contains("would wait for itself"), "{error}");
        },
        "a cycle through another grain is found" => {
            let error = s.step(s.grain.write_on(vec![s.key + 3, s.key])).await.expect_err("a cycle").to_string();
            assert!(error.contains("would wait for itself"), "{error}");
        },
        "shared turns may enter a grain again" => drop(s.step(s.grain.read_on(vec![s.key + 3, s.key])).await.expect("answers")),
        "a tell to itself is no cycle" => {
            assert_eq!(s.step(s.grain.tell_self(5)).await, Ok(()));
            s.until(|seen| seen.notes == [5]).await;
        },
        "a repeated request has the same effect key" => {
            let effect = subject::Effect::INFO.id;
            let (first, second) = (raw(s, effect, b"\x80").await.expect("answers"), raw(s, effect, b"\x80").await);
            assert_eq!(Ok(&first), second.as_ref());
            assert_ne!(Ok(s.step(s.grain.effect()).await.expect("answers")), subject::Effect::decode_result(second));
        },
    ]
}

fn failures() -> Vec<Row> {
    rows![s;
        "no turn starts after its deadline" => {
            assert_eq!(kind(s.step(s.within(Duration::ZERO).note(1, 0)).await), "DeadlineExceeded");
            assert!(s.seen().await.notes.is_empty());
        },
        "a turn outlives its caller's deadline, which is told so" => {
            assert_eq!(kind(s.step(s.within(Duration::from_secs(4)).note(1, 5_000)).await), "Unknown");
            assert_eq!(s.grain.seen().await.expect("answers").notes, [1]);
        },
        "a panic is told, and undoes its turn" => {
            added(s, 2).await;
            assert_eq!(kind(s.step(s.grain.burst()).await), "Panicked");
            assert_eq!(s.seen().await.states[0], 2);
        },
        "a panic ends the activation's memory" => {
            s.step(s.grain.note(1, 0)).await.expect("noted");
            s.step(s.grain.burst()).await.expect_err("it panics");
            assert!(s.seen().await.notes.is_empty());
        },
        "a grain that keeps panicking is put in quarantine" => {
            let mut kinds = vec![kind(s.step(s.grain.burst()).await)];
            for _ in 0..5 {
                kinds.push(kind(s.grain.burst().await));
            }
            assert_eq!((&kinds[..3], kinds[5]), (&["Panicked"; 3][..], "Quarantined"));
        },
        "an unknown method is refused" => assert_eq!(kind(raw(s, MethodId::of("fly"), b"\x80").await), "NoSuchMethod"),
        "unreadable arguments are refused, and end nothing" => {
            s.step(s.grain.note(1, 0)).await.expect("noted");
            assert_eq!(kind(raw(s, subject::Note::INFO.id, b"\xc1").await), "BadArgument");
            assert_eq!(s.seen().await.notes, [1]);
        },
    ]
}

async fn off_turn(s: &Scene, note: u64) {
    s.step(s.grain.off_turn(note)).await.expect("answers");
    s.until(|seen| seen.notes == [note]).await;
}

async fn note_later(s: &Scene, note: u64, ms: u64, times: u32) {
    assert_eq!(s.step(s.grain.note_later(note, ms, times)).await, Ok(()));
}

fn time() -> Vec<Row> {
    rows![s;
        "a timer's closure runs as a turn" => off_turn(s, 1).await,
        "spawned work comes back as a turn" => off_turn(s, 2).await,
        "blocking work comes back as a turn" => off_turn(s, 3).await,
        "a method timer fires as often as it is to" => {
            note_later(s, 7, 30, 5).await;
            while s.seen().await.timer_left.is_some() {}
            assert_eq!(s.seen().await.notes, [7; 5]);
        },
        "a method timer is found, and cancelled, by its name" => {
            note_later(s, 7, HOUR_MS, 2).await;
            assert_eq!(s.seen().await.timer_left, Some(2));
            assert_eq!(s.step(s.grain.cancel_timer()).await, Ok(true));
            assert_eq!(s.seen().await.timer_left, None);
        },
        "a method timer replaces one of its name" => {
            note_later(s, 7, HOUR_MS, 2).await;
            note_later(s, 8, 10, 1).await;
            s.until(|seen| seen.notes == [8] && seen.timer_left.is_none()).await;
        },
        "a timer ends with its activation" => {
            note_later(s, 7, HOUR_MS, 2).await;
            s.end().await;
            assert_eq!(s.seen().await.timer_left, None);
        },
        "a reminder has its call" => {
            assert_eq!(s.step(s.grain.remind("soon".into(), 100)).await, Ok(()));
            while !s.seen().await.notes.contains(&100) {}
        },
        "reminders are listed and cancelled, also by a later activation" => {
            for name in ["a", "b"] {
                assert_eq!(s.step(s.grain.remind(name.into(), HOUR_MS)).await, Ok(()));
            }
            s.end().await;
            assert_eq!(s.step(s.grain.cancel_reminder("a".into())).await, Ok(vec!["b".to_owned()]));
        },
    ]
}

fn others() -> Vec<Row> {
    rows![s;
        "a pool works on the grain's own node" => assert_eq!(s.step(s.grain.double(21)).await, Ok((42, true))),
        "a grain calls every node" => assert_eq!(s.step(s.grain.porters(String::new())).await.expect("answers"), ["0", "1", "2"]),
        "a grain calls the nodes with a label" => assert_eq!(s.step(s.grain.porters("number=2".into())).await.expect("answers"), ["2"]),
        "a call to a list has a result for each" => {
            let list = s.caller().many::<SubjectService>(To::keys([s.key + 3, s.key]));
            let replies = s.step(list.each(|grain| async move { grain.add(1, true).await })).await.expect("sent");
            assert_eq!(replies.each, [s.key + 3, s.key].map(|key| (Key::Int(key), Err(CallError::App(1)))));
        },
        "a routed call finds its grain" => {
            assert_eq!(s.step(s.caller().route::<subject::NoteFor>(subject::NoteForArgs { owner: s.key })).await, Ok(()));
            assert_eq!(s.seen().await.notes, [s.key]);
        },
    ]
}
