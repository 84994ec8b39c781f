//! The behaviours of sends (G9), transactions (G10) and requests with an id (G11).

use futures::{FutureExt as _, future::join_all};
use millet::prelude::*;

use crate::conformance::{
    grains::{SubjectRef, SubjectService},
    rows::{Row, kind, rows},
    scene::Scene,
};

pub fn all() -> Vec<Row> {
    [sends(), transactions(), requests()].concat()
}

/// The grain whose key is `offset` above the row's. With an odd offset it is placed on another node.
fn other(s: &Scene, offset: u64) -> SubjectRef {
    s.caller().get::<SubjectService>(s.key + offset)
}

async fn value(grain: &SubjectRef) -> u64 {
    grain.seen().await.expect("it answers").states[0]
}

/// Waits until the grain has as many digits as `digits`, and compares them.
async fn gets(grain: &SubjectRef, digits: u64) {
    while value(grain).await.checked_ilog10() < digits.checked_ilog10() {
        tokio::task::yield_now().await;
    }
    assert_eq!(value(grain).await, digits);
}

/// Sends the digits 1 to 6 in three turns.
async fn counts_to_six(s: &Scene, from: u64, to: u64) {
    for digit in [1, 3, 5] {
        let digits = vec![(digit, None), (digit + 1, None)];
        assert_eq!(s.step(other(s, from).send_digits(s.key + to, digits)).await, Ok(()));
    }
    gets(&other(s, to), 123_456).await;
}

fn sends() -> Vec<Row> {
    rows![s;
        "G9: sends to a grain run once and in order" => counts_to_six(s, 1, 0).await,
        "G9: sends of a grain run once and in order" => counts_to_six(s, 0, 1).await,
        "G9: a grain sends to itself" => counts_to_six(s, 0, 0).await,
        "G9: a timed send waits, and outlasts the activation" => {
            let digits = vec![(9, Some(3_600_000)), (2, Some(300)), (1, None)];
            assert_eq!(s.step(other(s, 1).send_digits(s.key, digits)).await, Ok(()));
            s.end().await;
            gets(&s.grain, 12).await;
        },
        "G9: a transaction's send leaves only with its commit" => {
            for (digit, refuses) in [(1, false), (9, true), (2, false)] {
                let ended = s.step(other(s, 1).add_along(vec![s.key], Some((s.key + 2, digit)), refuses)).await;
                assert_eq!(ended, if refuses { Err(CallError::App(s.key)) } else { Ok(()) });
            }
            gets(&other(s, 2), 12).await;
        },
    ]
}

fn transactions() -> Vec<Row> {
    rows![s;
        "G10: a nested transaction stores all its grains" => {
            assert_eq!(s.step(s.grain.add_along(vec![s.key + 1, s.key + 2], None, false)).await, Ok(()));
            s.end().await;
            assert_eq!([value(&s.grain).await, value(&other(s, 1)).await, value(&other(s, 2)).await], [1; 3]);
        },
        "G10: an error takes back all its grains" => {
            let ended = s.step(other(s, 1).add_along(vec![s.key, s.key + 2], None, true)).await;
            assert_eq!(ended, Err(CallError::App(s.key + 2)));
            assert_eq!([value(&s.grain).await, value(&other(s, 1)).await, value(&other(s, 2)).await], [0; 3]);
        },
        "G10: transactions in both directions at once all commit" => {
            let add = |n: u64| async move { other(s, n % 2).add_along(vec![s.key + 1 - n % 2], None, false).await };
            assert_eq!(s.step(join_all((0..6).map(add))).await, vec![Ok(()); 6]);
            assert_eq!([value(&s.grain).await, value(&other(s, 1)).await], [6; 2]);
        },
    ]
}

fn requests() -> Vec<Row> {
    rows![s;
        "G11: repeats at once take effect once" => {
            assert_eq!(s.step(join_all((0..5).map(|_| s.grain.redeem(1, 5)))).await, vec![Ok((1, 5)); 5]);
            assert_eq!(value(&s.grain).await, 5);
        },
        "G11: the next activation gives a repeat the first answer" => {
            assert_eq!(s.step(s.grain.redeem(1, 5)).await, Ok((1, 5)));
            assert_eq!(s.step(s.grain.redeem(2, 5)).await, Ok((2, 10)));
            s.end().await;
            assert_eq!(s.step(s.grain.redeem(1, 5)).await, Ok((1, 5)));
            assert_eq!(value(&s.grain).await, 10);
        },
        "G11: the same id with other arguments is refused" => {
            assert_eq!(s.step(s.grain.redeem(1, 5)).await, Ok((1, 5)));
            assert_eq!(kind(s.step(s.grain.redeem(1, 6)).await), "BadArgument");
            assert_eq!(value(&s.grain).await, 5);
        },
    ]
}
