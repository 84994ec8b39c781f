//! One good history of players, and the same with one thing wrong.

use millet_oracle::{
    Invariant::{self, OneSession, Presence, Streams},
    history::{
        Observed, Phase,
        Play::{self, Client, Done, Failed, Journal, Send},
        PlayerLimits, Step,
        Turn::{self, Call, Joined, Left},
    },
};

use crate::common::{History, accepted, invalid, refused};

pub(super) const TURNS: [Turn; 4] = [Joined(1), Call(11), Call(12), Left(1)];
const LATE: [Turn; 4] = [Joined(1), Call(12), Call(11), Left(1)];

fn heard(client: u64, message: u64) -> Play {
    Client(client, Step::Heard(message, "hall".into()))
}

/// Client 2 takes over from client 1, and hears three messages. The records at the milliseconds `without` are left out.
pub(super) fn history(turns: &[Turn], without: &[u64], with: &[(u64, Play)]) -> History {
    let mut plays = vec![
        (10, Client(1, Step::Login(7))),
        (20, Client(1, Step::Online(1))),
        (30, Client(1, Step::Call(11))),
        (40, Client(2, Step::Login(7))),
        (50, Client(2, Step::Online(1))),
        (60, Client(2, Step::Call(12))),
        (70, Done(12)),
        (80, Done(11)),
        (90, Client(2, Step::Listens("hall".into()))),
        (400, Client(2, Step::Waited(290_000))),
        (9_000, Journal(7, turns.to_vec())),
    ];
    for n in [100, 200, 300] {
        plays.extend([(n, Send(n, "hall".into())), (n + 10, Done(n)), (n + 20, heard(2, n))]);
    }
    plays.extend(super::gifts::plays());
    plays.retain(|(ms, _)| !without.contains(ms));
    plays.extend_from_slice(with);
    plays.sort_by_key(|(ms, _)| *ms);
    let mut h = History::new();
    h.header.limits.players = PlayerLimits { count: 1, call_us: 5_000_000, mild_kinds: vec!["reset".into()] };
    h.phase(280, Phase::FaultsOver);
    for (ms, play) in plays {
        h.saw(ms, Observed::Player { play });
    }
    h
}

#[test]
fn each_check_of_players_says_how_much_it_judged_and_does_not_pass_empty() {
    let good = history(&TURNS, &[], &[]);
    let mut empty = History::new();
    empty.header.limits.players.count = 1;
    for (invariant, count) in Invariant::OF_PLAYERS.into_iter().zip([1, 3, 2, 1, 3]) {
        accepted(&good, invariant);
        assert_eq!(good.verdict().invariants[&invariant].checked, count);
        invalid(&empty, invariant, "");
    }
    invalid(&history(&TURNS, &[], &[(35, Client(1, Step::Gone("closed".into())))]), OneSession, "nothing");
    invalid(&history(&TURNS, &[400], &[]), Streams, "only 0 of 1");
    invalid(&history(&TURNS, &[9_000], &[]), Presence, "not read");
}

#[test]
fn c1_an_older_client_that_still_calls_or_hears_is_refused() {
    refused(&history(&LATE, &[], &[]), OneSession, "client 1 ran call 11 after");
    refused(&history(&TURNS, &[], &[(130, heard(1, 100))]), OneSession, "client 1 got message 100 after");
}

#[test]
fn c1_of_two_logins_at_once_either_may_stay_but_not_both() {
    let race = |online| [(15, Client(2, Step::Login(7))), (online, Client(1, Step::Online(1)))];
    accepted(&history(&TURNS, &[20, 40], &race(20)), OneSession);
    refused(&history(&LATE, &[20, 40], &race(20)), OneSession, "both stayed");
    let first_stays = [race(500).as_slice(), &[(510, Client(1, Step::Call(11)))]].concat();
    accepted(&history(&LATE, &[20, 30, 40, 80], &first_stays), OneSession);
}

#[test]
fn c1_only_what_a_crashed_gateway_had_handed_on_may_start_late() {
    let unanswered = || history(&LATE, &[80], &[]);
    accepted(unanswered().fault("kill", (35, 60), 1, true), OneSession);
    for (kind, time) in [("reset", (35, 60)), ("kill", (1, 5)), ("kill", (55, 60))] {
        refused(unanswered().fault(kind, time, 1, true), OneSession, "ran call 11");
    }
    let answered = history(&LATE, &[], &[]);
    let sent_late = history(&LATE, &[30, 80], &[(55, Client(1, Step::Call(11)))]);
    let past_deadline = history(&LATE, &[60, 70, 80], &[(6_000, Client(2, Step::Call(12)))]);
    for mut h in [answered, sent_late, past_deadline] {
        refused(h.fault("kill", (35, 60), 1, true), OneSession, "ran call 11");
    }
}

#[test]
fn a_journal_that_differs_from_the_answers_is_refused() {
    refused(&history(&[Joined(1), Call(11), Left(1)], &[], &[]), OneSession, "not in the journal");
    refused(&history(&[Joined(1), Call(11), Call(12), Call(12), Left(1)], &[], &[]), OneSession, "twice");
    refused(&history(&TURNS, &[80], &[(80, Failed(11, "busy".into()))]), OneSession, "refused, and ran");
}

#[test]
fn c2_a_double_a_swap_a_loss_and_a_stream_that_stops_are_refused() {
    refused(&history(&TURNS, &[], &[(230, heard(2, 200))]), Streams, "200 came twice");
    refused(&history(&TURNS, &[220], &[(330, heard(2, 200))]), Streams, "200 came after message 300");
    refused(&history(&TURNS, &[210], &[(210, Failed(200, "busy".into()))]), Streams, "refused, and came");
    refused(&history(&TURNS, &[120], &[]), Streams, "missing before message 200");
    refused(&history(&TURNS, &[220], &[]), Streams, "missing before message 300");
    refused(&history(&TURNS, &[320], &[]), Streams, "nothing came");
}

#[test]
fn c2_a_gap_excuses_a_loss_at_its_own_place_only() {
    let gap = |ms, stream: &str| (ms, Client(2, Step::Gap(stream.into())));
    accepted(&history(&TURNS, &[220], &[gap(250, "hall"), gap(250, "everybody")]), Streams);
    for gap in [gap(150, "hall"), gap(350, "hall"), gap(250, "yard")] {
        refused(&history(&TURNS, &[220], &[gap]), Streams, "no gap was told");
    }
    refused(&history(&TURNS, &[120, 220], &[gap(250, "hall"), (260, heard(2, 100))]), Streams, "no gap");
}

#[test]
fn c2_a_message_whose_end_is_unknown_may_come_late_or_never() {
    accepted(&history(&TURNS, &[210, 220], &[]), Streams);
    accepted(&history(&TURNS, &[210, 220], &[(330, heard(2, 200))]), Streams);
}

#[test]
fn c4_news_may_be_repeated_but_not_lost_or_out_of_order() {
    let ending = |turns: &[Turn]| history(&[&TURNS[..3], turns].concat(), &[], &[]);
    accepted(&ending(&[Joined(1), Left(1), Left(1), Joined(2), Left(2)]), Presence);
    refused(&ending(&[]), Presence, "LEFT never came");
    refused(&ending(&[Left(1), Joined(1)]), Presence, "Joined(1) came after Left(1)");
    refused(&ending(&[Joined(2), Left(2)]), Presence, "Joined(2) came after Joined(1)");
    refused(&ending(&[Left(1), Left(2)]), Presence, "Left(2) came after Left(1)");
    refused(&history(&TURNS[1..], &[], &[]), Presence, "without JOINED");
    refused(&history(&[Joined(1), Call(11), Left(1), Call(12)], &[], &[]), Presence, "Call(12) came after");
    refused(&history(&TURNS, &[], &[(95, Client(2, Step::Resumed(2)))]), Presence, "resumed session 1 as 2");
}
