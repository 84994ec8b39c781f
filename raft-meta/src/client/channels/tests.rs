//! Which member a client tries next.

use std::assert_matches;

use super::*;
use crate::Process;

#[test]
fn backoff_grows_and_is_bounded() {
    assert_eq!(backoff(1), BACKOFF_MIN);
    assert_eq!(backoff(2), BACKOFF_MIN * 2);
    assert_eq!(backoff(u32::MAX), BACKOFF_MAX);
}

#[test]
fn only_a_member_that_says_so_has_surely_not_done_it() {
    assert_matches!(Failure::of(&Status::unavailable("x")), Failure::Maybe(_));
    let mut s = Status::unavailable("x");
    s.metadata_mut().insert(NOT_DONE_HEADER, "1".parse().unwrap());
    assert_matches!(Failure::of(&s), Failure::NotDone(_));
    assert_matches!(Failure::of(&Status::failed_precondition("x")), Failure::Refused(_));
}

/// A refusal of the right member says nothing about its address.
#[tokio::test]
async fn an_address_is_wrong_only_if_somebody_else_answers_there() {
    let dial = Dial::new(|addr| {
        tonic::transport::Endpoint::from_shared(format!("http://{addr}")).unwrap().connect_lazy()
    });
    let (channels, at) = (Channels::new("c", &["a:1".into()], dial.clone()), "10.0.0.1:1".parse().unwrap());
    dial.book().told("a:1", Process::Member(1, 1), Some(at));
    dial.book().used("a:1", at);
    channels.failed(0, Some(&Status::failed_precondition("the type has another ownership")));
    assert_eq!(dial.book().places("a:1"), [at]);
    channels.failed(0, Some(&crate::raft::wrong_receiver("this is member 2".into())));
    assert_eq!(dial.book().places("a:1"), []);
}

/// The addresses that are tried while every attempt fails.
fn asked(channels: &Channels, times: usize, answer: Option<&Status>) -> Vec<String> {
    let mut asked = Vec::new();
    for _ in 0..times {
        let member = channels.leader();
        asked.push(channels.list().members[member].connection.addr.to_string());
        channels.failed(member, answer);
    }
    asked
}

#[tokio::test]
async fn members_that_have_left_are_asked_only_when_no_other_answers() {
    let dial = Dial::new(|addr| {
        tonic::transport::Endpoint::from_shared(format!("http://{addr}")).unwrap().connect_lazy()
    });
    let settings = ["a:1", "b:1", "c:1", "d:1", "e:1"].map(str::to_owned);
    let channels = Channels::new("c", &settings, dial.clone());
    assert_eq!(
        asked(&channels, 6, None),
        ["a:1", "b:1", "c:1", "d:1", "e:1", "a:1"],
        "the settings are all there is"
    );
    dial.book().members_are([(1, "a:1".to_owned()), (2, "b:1".into()), (3, "c:1".into())].into_iter());
    channels.hint(2, &MetadataMap::new());
    assert_eq!(asked(&channels, 8, None), ["c:1", "a:1", "b:1", "d:1", "a:1", "b:1", "c:1", "e:1"]);
    // While leadership changes hands, all say for a moment that they do not lead.
    let no = Status::unavailable("no leader is known");
    assert_eq!(asked(&channels, 24, Some(&no)), ["a:1", "b:1", "c:1"].repeat(8));
    assert_eq!(asked(&channels, 2, Some(&no)), ["d:1", "a:1"]);
    assert_eq!(channels.around(7), [1, 2, 0, 3, 4]);
}

#[tokio::test]
async fn n6_a_client_stays_with_a_member_that_forwards_until_the_leader_answers() {
    let dial = Dial::new(|_| tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy());
    let (channels, mut hint) = (Channels::new("c", &["a:1".into(), "b:1".into()], dial), MetadataMap::new());
    hint.insert(LEADER_HEADER, "a:1".parse().unwrap());
    channels.failed(0, None);
    channels.hint(1, &hint);
    assert_eq!(channels.leader(), 1);
    channels.answered(0, now());
    channels.hint(1, &hint);
    assert_eq!(channels.leader(), 0);
}

#[tokio::test]
async fn n6_a_member_whose_probes_fail_is_tried_last() {
    let dial = Dial::new(|_| tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy());
    dial.book().traffic("b:1").is_failing.store(true, Relaxed);
    let channels = Channels::new("c", &["a:1".into(), "b:1".into(), "c:1".into()], dial);
    channels.failed(0, None);
    assert_eq!((channels.leader(), channels.around(1)), (2, vec![2, 0, 1]));
}

#[tokio::test]
async fn a_late_failure_does_not_lead_away_from_the_leader_that_was_found() {
    let dial = Dial::new(|addr| {
        tonic::transport::Endpoint::from_shared(format!("http://{addr}")).unwrap().connect_lazy()
    });
    let channels = Channels::new("c", &["a:1".into(), "b:1".into(), "c:1".into()], dial);
    channels.failed(0, None);
    channels.hint(1, &MetadataMap::new());
    channels.failed(0, None);
    assert_eq!(channels.leader(), 1);
}

#[tokio::test]
async fn members_that_have_moved_or_come_are_asked_where_they_are_now() {
    let dial = Dial::new(|addr| {
        tonic::transport::Endpoint::from_shared(format!("http://{addr}")).unwrap().connect_lazy()
    });
    let channels = Channels::new("c", &["a:1".into(), "b:1".into()], dial.clone());
    let addrs = |channels: &Channels| {
        channels.list().members.iter().map(|s| s.connection.addr.to_string()).collect::<Vec<_>>()
    };
    let leads = |addr: &str| {
        let mut hint = MetadataMap::new();
        hint.insert(LEADER_HEADER, addr.parse().unwrap());
        hint
    };
    channels.hint(0, &leads("b:1"));
    assert_eq!((addrs(&channels), channels.leader()), (vec!["a:1".into(), "b:1".into()], 1));
    dial.book().members_are([(2, "b:1".to_owned()), (1, "a:1".into()), (3, "c:1".into())].into_iter());
    assert_eq!((addrs(&channels), channels.leader()), (vec!["b:1".into(), "a:1".into(), "c:1".into()], 0));
    dial.book().told("d:1", Process::Member(1, 2), None);
    assert_eq!(addrs(&channels), ["b:1", "d:1", "c:1", "a:1"], "the settings' own come last");
    channels.hint(0, &leads("e:1"));
    assert_eq!(channels.leader(), 4, "nobody has named it yet");
}
