//! The gifts in the good history of players, and the same with one thing wrong.

use millet_oracle::{
    Invariant::{ConfirmedPushes, Views},
    history::{
        Contents,
        Play::{self, Chest, Client, Done, Failed, Give},
        Step::{Awaited, Got, Login, NoView, Saw, Watch},
    },
};

use super::players::{self, TURNS};
use crate::common::{History, accepted, invalid, refused};

/// Gifts 21 and 23 are committed. 22 aborts. 24 has an unknown outcome, and is not stored.
pub(super) fn plays() -> Vec<(u64, Play)> {
    vec![
        (1_000, Client(2, Watch(7))),
        (1_010, saw(&[])),
        (1_100, Give(21, 7)),
        (1_110, Done(21)),
        (1_120, Client(2, Got(21))),
        (1_130, saw(&[21])),
        (1_200, Give(22, 7)),
        (1_210, Failed(22, "aborted".into())),
        (1_300, Give(23, 7)),
        (1_310, Done(23)),
        (1_320, Client(2, Got(23))),
        (1_330, saw(&[21, 23])),
        (1_400, Give(24, 7)),
        (2_000, Client(2, Awaited(2))),
        (3_000, Chest(7, vec![21, 23])),
    ]
}

fn saw(gifts: &[u64]) -> Play {
    Client(2, Saw(7, Contents::of(gifts)))
}

fn history(without: &[u64], with: &[(u64, Play)]) -> History {
    players::history(&TURNS, without, with)
}

#[test]
fn c3_a_committed_push_must_come_while_a_client_waits() {
    refused(&history(&[1_120], &[]), ConfirmedPushes, "21 is committed, and had not come");
    refused(&history(&[1_310, 1_320], &[]), ConfirmedPushes, "23 is committed, and had not come");
    refused(&history(&[1_320], &[(2_100, Client(2, Got(23)))]), ConfirmedPushes, "had not come");
}

#[test]
fn c3_a_push_without_a_commit_a_double_and_a_swap_are_refused() {
    for gift in [22, 24, 0] {
        refused(&history(&[], &[(1_500, Client(2, Got(gift)))]), ConfirmedPushes, "not committed");
    }
    refused(&history(&[], &[(1_500, Client(2, Got(23)))]), ConfirmedPushes, "23 came twice");
    refused(&history(&[1_120], &[(1_500, Client(2, Got(21)))]), ConfirmedPushes, "after a later one");
}

#[test]
fn c3_the_next_client_may_get_a_push_again_until_its_acknowledgement_is_answered() {
    let again = |login, gift| vec![(login, Client(3, Login(7))), (2_500, Client(3, Got(gift)))];
    refused(&history(&[], &again(2_400, 21)), ConfirmedPushes, "after its acknowledgement");
    accepted(&history(&[], &again(2_400, 23)), ConfirmedPushes);
    accepted(&history(&[], &again(1_315, 21)), ConfirmedPushes);
    let one_fetch = [again(2_400, 21), vec![(1_319, Client(2, Got(21)))]].concat();
    accepted(&history(&[1_120], &one_fetch), ConfirmedPushes);
}

#[test]
fn c3_a_chest_that_differs_from_the_answers_is_refused() {
    let stored = |gifts: &[u64]| history(&[3_000], &[(3_000, Chest(7, gifts.to_vec()))]);
    refused(&history(&[], &[(1_410, Done(24))]), ConfirmedPushes, "accepted, and is not stored");
    refused(&stored(&[21, 22, 23]), ConfirmedPushes, "refused, and is stored");
    refused(&stored(&[21, 23, 24, 24]), ConfirmedPushes, "stored twice");
}

#[test]
fn gifts_that_nobody_has_awaited_or_read_make_a_run_invalid() {
    invalid(&history(&[2_000], &[]), ConfirmedPushes, "has waited");
    invalid(&history(&[2_000], &[(2_000, Client(2, Awaited(1)))]), ConfirmedPushes, "has waited");
    invalid(&history(&[3_000], &[]), ConfirmedPushes, "not read");
    invalid(&history(&[3_000], &[]), Views, "not read");
}

#[test]
fn c7_a_value_of_no_committed_state_is_refused() {
    let torn = Client(2, Saw(7, Contents { newest: vec![21], ..Contents::of(&[21, 23]) }));
    for wrong in [(1_205, saw(&[21, 22])), (1_405, saw(&[21, 23, 24])), (1_325, torn)] {
        refused(&history(&[], &[wrong]), Views, "no committed state");
    }
    refused(&history(&[], &[(1_205, Client(2, NoView(7, "bad_patch".into())))]), Views, "bad_patch");
}

#[test]
fn c7_a_view_may_skip_and_repeat_values_but_not_go_back() {
    accepted(&history(&[1_130], &[(1_500, saw(&[21, 23]))]), Views);
    refused(&history(&[], &[(1_140, saw(&[]))]), Views, "went back from 1 gifts to 0");
    let late_watch = [(1_115, Client(2, Watch(7))), (1_116, saw(&[]))];
    refused(&history(&[1_000, 1_010], &late_watch), Views, "lacks gift 21");
}

#[test]
fn c7_a_view_must_be_current_when_its_client_has_waited() {
    let failed = |ms| history(&[], &[(ms, Client(2, NoView(7, "view_failed".into())))]);
    accepted(&failed(1_205), Views);
    refused(&failed(1_500), Views, "still shows view_failed");
    refused(&history(&[1_330], &[(2_100, saw(&[21, 23]))]), Views, "still shows 1");
    refused(&history(&[1_000, 1_010, 1_130, 1_330], &[]), Views, "still shows nothing");
}
