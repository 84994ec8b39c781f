//! What the models leave out: the limit of waiting logins, and gateways that name different methods.

use millet_core::{GrainType, KeyKind, SessionId};

use super::*;

fn login(number: u64, resumes: Option<u64>, hooks: &[(&str, bool)]) -> Login {
    let secret = |number: u64| SecretHash::of(&number.to_string());
    let hook = |&(method, is_left): &(&str, bool)| Hook {
        ty: GrainType::new("Player").unwrap(),
        keys: KeyKind::Text,
        method: method.into(),
        is_left,
        is_protobuf: false,
    };
    Login {
        connection: ConnectionId { gateway: SessionId(1), number },
        secret: secret(number),
        resumes: resumes.into_iter().map(secret).collect(),
        token_ms: None,
        hooks: hooks.iter().map(hook).collect(),
    }
}

/// Answers every job until the login is admitted. Returns whether JOINED was called.
fn admit(session: &mut Session, login: Login) -> bool {
    assert_eq!(session.login(login, Position::default()), None);
    let mut has_joined = false;
    for _ in 0..20 {
        let answer = |job: Job| match job {
            Job::Ask(_) => Some((job, Done::Stage(Stage::Waiting))),
            Job::End(..) => Some((job, Done::Stage(Stage::Ended))),
            Job::Admit(..) => Some((job, Done::Stage(Stage::Open))),
            Job::Remind(_) | Job::Joined(_) => Some((job, Done::Yes)),
            _ => None,
        };
        let Some((job, done)) = session.jobs().into_iter().find_map(answer) else { return has_joined };
        has_joined |= matches!(job, Job::Joined(_));
        session.done(&job, done);
    }
    panic!("the login does not end: {session:?}")
}

#[test]
fn c4_a_resume_in_a_deploy_forgets_no_left_and_calls_a_new_joined() {
    let mut session = Session::new(Record::default());
    assert!(admit(&mut session, login(1, None, &[("came", false), ("went", true)])));
    assert!(!admit(&mut session, login(2, Some(1), &[])));
    assert!(admit(&mut session, login(3, Some(2), &[("came", false), ("greet", false)])));
    let methods: Vec<_> = session.record().hooks.iter().map(|hook| &*hook.method).collect();
    assert_eq!(methods, ["came", "went", "greet"]);
}

#[test]
fn a_login_that_finds_no_room_is_refused_and_one_that_waits_may_be_repeated() {
    let mut session = Session::new(Record::default());
    let mut refusal = |number| session.login(login(number, None, &[]), Position::default());
    assert!((0..limits::LOGINS as u64).all(|number| refusal(number).is_none()));
    assert_eq!([refusal(100), refusal(1)], [Some(Reason::Busy.into()), None]);
}

#[test]
fn e30_a_kick_refuses_the_sessions_tokens_from_the_future_but_not_beyond_the_leeway() {
    let with = |number, issued_ms| Login { token_ms: Some(issued_ms), ..login(number, None, &[]) };
    for (first, renewed, latest_refused) in
        [(20_000, 0, 20_000), (0, 25_000, 25_000), (u64::MAX, 0, 31_000), (0, 0, 1_000)]
    {
        let mut session = Session::new(Record::default());
        admit(&mut session, with(1, first));
        assert_eq!(session.login(with(1, renewed), Position::default()), None);
        assert!(session.kick(String::new(), 1_000));
        let mut refusal = |issued_ms| session.login(with(2, issued_ms), Position::default());
        assert_eq!(refusal(latest_refused), Some(Reason::TokenRevoked.into()));
        assert_eq!(refusal(latest_refused + 1), None);
    }
}

#[test]
fn the_names_of_a_sessions_rooms_and_its_departures_are_bounded() {
    let mut session = Session::new(Record::default());
    admit(&mut session, login(1, None, &[]));
    let name = |n: usize| format!("{n:0128}");
    let member = |n| Membership { room: name(n).into(), since: Position::default(), history: 0, joined: 0 };
    let joined = (0..limits::ROOMS).take_while(|n| session.join(member(*n))).count();
    assert_eq!(joined, limits::ROOM_NAMES_BYTES / limits::ROOM_BYTES);
    (0..joined).for_each(|n| session.leave_at(&name(n), Some(Position::default())));
    let Rooms { version, left, .. } = &session.record().rooms;
    assert_eq!((left.list.len(), left.forgotten), (limits::DEPARTURES, version - limits::DEPARTURES as u64));
}

#[test]
fn only_an_open_session_without_work_follows_from_its_stored_record() {
    let is_at_rest = |devices: &Devices| *devices == Devices::at_rest(&devices.records());
    let mut devices = Devices::new(&Records::default());
    admit(devices.session_mut(0), login(1, None, &[("came", false)]));
    assert!(!is_at_rest(&devices), "it is not saved");
    let stored = devices.unsaved().unwrap();
    assert!(is_at_rest(&devices));
    assert!(!is_at_rest(&Devices::new(&stored)), "a new activation must ask the gateway");
    devices.session_mut(0).closed(login(1, None, &[]).connection, false);
    assert!(!is_at_rest(&devices), "the grace period runs");
}
