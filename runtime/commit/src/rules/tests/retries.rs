//! Ids, faults, and the bound on a player's answers.

use std::collections::BTreeSet;

use millet_core::{ErrorKind, GrainId, GrainType, Key, MethodId, RequestId, limits};

use super::grain;
use crate::rules::{
    allowance::{Allowances, Used},
    fault::Fault,
    ids::{self, CallCounts},
    retry::Retry,
};

fn call(turn: u128, caller: &GrainId, callee: &GrainId, method: u32) -> u128 {
    ids::of_callee(RequestId(turn), caller, (&callee.ty, &callee.key, MethodId(method))).0
}

#[test]
fn golden_ids() {
    let (one, text) = (grain(1), grain(Key::text("x").unwrap()));
    let ids = [
        call(1, &one, &text, 2),
        ids::of_argument(&one, MethodId(2), b"r").0,
        ids::of_position(RequestId(1), &one, 3).0,
    ];
    assert_eq!(
        ids.map(|id| format!("{id:x}")),
        [
            "43ff4b3028b3d8c4f3a788850fdc3aa2",
            "d9a63b3fe3bc336ae517753a0e961c6a",
            "1c2f6c6ffb70fccd60a0f737700e280a"
        ]
    );
}

#[test]
fn golden_ids_of_sessions_and_digests() {
    let of = |class| ids::of_session(&grain(1), MethodId(2), (0, 3), class);
    assert_eq!(of(None), ids::of_argument(&grain(1), MethodId(2), b"millet.session 0 3 "));
    assert_eq!(of(Some("pc")), ids::of_argument(&grain(1), MethodId(2), b"millet.session 0 3 pc"));
    let digests = [b"a1b2", b"b2a1", b"a1b3"].map(|args| ids::digest_in_any_order(args));
    assert_eq!(digests, [0xb28b_691a_d5f6_6111, 0xb28b_691a_d5f6_6111, 0x48c9_0fbe_e03e_d41f]);
}

#[test]
fn t14_turn_caller_callee_and_method_each_change_an_id() {
    let (a, b, other) = (grain(1), grain(2), GrainId::new(GrainType::new("a.C").unwrap(), 1));
    let calls = [
        (0, &a, &a, 0),
        (1, &a, &a, 0),
        (0, &b, &a, 0),
        (0, &a, &b, 0),
        (0, &other, &a, 0),
        (0, &a, &other, 0),
        (0, &a, &a, 1),
    ];
    assert_eq!(
        BTreeSet::from(calls.map(|(turn, from, to, method)| call(turn, from, to, method))).len(),
        calls.len()
    );
}

#[test]
fn t14_each_callee_is_counted_apart_and_no_id_comes_twice() {
    let counts = CallCounts::default();
    let next = |callee: u128| counts.next(RequestId(callee << 32)).0 - (callee << 32);
    assert_eq!([0, 1, 0, 2, 1, 0].map(next), [0, 0, 1, 0, 1, 2]);
    let odd = CallCounts::default();
    assert_eq!([1, 8, 1].map(|callee| odd.next(RequestId(callee)).0), [1, 8, 2]);
    let most = 4 * limits::TARGETS as u128;
    assert!((3..=most).all(|callee| next(callee) == 0));
    assert_eq!([most + 1, most + 2, most + 1, 2].map(next), [0, 1, 2, 1]);
}

#[test]
fn golden_entries_of_a_context() {
    let reminder = Retry::of_reminder(RequestId(255));
    let of = |key: Key| Retry { inbox: Some(grain(key)), ..reminder.clone() };
    for (retry, text, name) in [
        (Retry::default(), "", None),
        (reminder.clone().by_position(true), "p ff", Some(" ff")),
        (of(7.into()).after_panic(true), "f ff a.B #7", Some(" ff a.B #7")),
        (of(Key::text("#7 x").unwrap()).reruns_refusals(true), "r ff a.B =#7 x", Some(" ff a.B =#7 x")),
    ] {
        assert_eq!(
            (retry.entry(), retry.work_name().as_deref()),
            (("millet.retry".into(), text.into()), name)
        );
        assert_eq!(Retry::of(&[("other".into(), "p".into()), retry.entry()]), Some(retry));
    }
}

#[test]
fn t16_every_error_has_a_fault_that_outlasts_an_abort() {
    for kind in ErrorKind::one_of_each() {
        let expected = match kind.name() {
            "Moved" | "Fenced" | "Unavailable" | "Overloaded" | "Quarantined" | "ActivateFailed" => {
                Fault::Blocked
            }
            "Unknown" => Fault::Unclear,
            "DeadlineExceeded" => continue,
            _ => Fault::Own,
        };
        let why = expected.named_in("x".into());
        assert_eq!(expected.named_in(why.clone()), why);
        let kinds = [kind, ErrorKind::Aborted { why: why.clone() }, ErrorKind::Unknown { why }];
        assert_eq!(kinds.each_ref().map(Fault::of), [expected; 3], "{kinds:?}");
    }
    let late = |blocker| Fault::of(&ErrorKind::DeadlineExceeded { blocker });
    assert_eq!([late(None), late(Some("a turn".into()))], [Fault::Own, Fault::Blocked]);
}

#[test]
fn a_player_is_refused_from_the_bound_to_the_end_of_the_period() {
    let (used, answer) = (Used { until_ms: 100, bytes: 10 }, Used { until_ms: 200, bytes: 3 });
    assert_eq!(
        [(11, 40), (10, 40), (10, 100)].map(|(limit, now)| used.refuses_for_ms(limit, now)),
        [None, Some(60), None]
    );
    assert_eq!([99, 100].map(|now| used.with(answer, now)), [Used { bytes: 13, ..used }, answer]);
}

#[test]
fn a_full_node_forgets_ended_periods_and_those_who_have_used_least() {
    let mut all = Allowances::default();
    all.add(0, Used { until_ms: 5, bytes: u64::MAX }, 0);
    (1..=65_536).for_each(|player| all.add(player.into(), Used { until_ms: 6, bytes: player }, 5));
    assert_eq!([0, 32_767, 32_768, 65_536].map(|player| all.used(player).bytes), [0, 0, 32_768, 65_536]);
}
