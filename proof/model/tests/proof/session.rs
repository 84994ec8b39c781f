//! One session a user (C1), and JOINED and LEFT (C4).

use millet_core::control::Rule;
use millet_model::{
    check::prove,
    control,
    edge::{
        Search,
        session::{self, Budget, Sessions},
    },
};

const NONE: Budget =
    Budget { crashes: 0, gateway_ends: 0, silences: 0, closes: 0, late_logins: 0, kicks: 0, joins: 0 };

const LOGINS: Sessions = Sessions {
    connections: &[('a', 0), ('b', 1), ('c', 0)],
    slow_hooks: false,
    budget: Budget { crashes: 1, gateway_ends: 1, ..NONE },
};
const LATE: Sessions = Sessions {
    connections: &[('a', 0), ('b', 1)],
    slow_hooks: false,
    budget: Budget { crashes: 1, silences: 1, closes: 1, late_logins: 1, ..NONE },
};
const RESUME: Sessions = Sessions {
    connections: &[('a', 0), ('a', 1), ('b', 1)],
    slow_hooks: false,
    budget: Budget { crashes: 1, gateway_ends: 1, closes: 1, ..NONE },
};
const KICK: Sessions = Sessions {
    connections: &[('a', 0), ('a', 1), ('a', 0)],
    slow_hooks: false,
    budget: Budget { crashes: 1, kicks: 1, joins: 1, ..NONE },
};
const PRESENCE: Sessions = Sessions {
    connections: &[('a', 0), ('b', 1)],
    slow_hooks: true,
    budget: Budget { crashes: 1, silences: 1, closes: 1, ..NONE },
};
const DEATHS: Sessions =
    Sessions { budget: Budget { crashes: 2, gateway_ends: 1, kicks: 1, ..NONE }, ..PRESENCE };

/// Shows C1.
#[test]
fn c1_3_logins_1_crash_1_gateway_end() {
    prove("session, logins", Search::of(LOGINS));
}

#[test]
fn c1_2_logins_1_crash_1_silence_1_close_1_late_login() {
    prove("session, late", Search::of(LATE));
}

#[test]
fn c1_2_logins_1_resume_1_crash_1_gateway_end_1_close() {
    prove("session, resume", Search::of(RESUME));
}

#[test]
fn c1_1_login_2_resumes_1_crash_1_kick_1_room() {
    prove("session, kick", Search::of(KICK));
}

#[test]
fn c4_2_logins_1_crash_1_silence_1_close() {
    prove("session, presence", Search::of(PRESENCE));
}

/// Shows C4.
#[test]
fn c4_2_logins_2_crashes_1_gateway_end_1_kick() {
    prove("session, deaths", Search::of(DEATHS));
}

control!(control_e1_first_is_caught: Rule::E1First, session::STILL_SERVED, Search::of(LOGINS));
control!(control_e1_proof_is_caught: Rule::E1Proof, session::STILL_SERVED, Search::of(LATE));
control!(control_e2_final_is_caught: Rule::E2Final, session::TWO_STAY, Search::of(LATE));
control!(control_e2_calls_is_caught: Rule::E2Calls, session::LATE_CALL, Search::of(LATE));
control!(control_e3_is_caught: Rule::E3, session::TWO_STAY, Search::of(LATE));
control!(control_e4_current_is_caught: Rule::E4Current, session::CAME_BACK, Search::of(RESUME));
control!(control_e4_unconfirmed_is_caught: Rule::E4Unconfirmed, session::STILL_SERVED, Search::of(RESUME));
control!(control_e5_is_caught: Rule::E5, session::NONE_STAYS, Search::of(LATE));
control!(control_e6_is_caught: Rule::E6, session::STILL_SERVED, Search::of(LOGINS));
control!(control_e20_here_is_caught: Rule::E20Here, session::NEVER_LEFT, Search::of(DEATHS));
control!(control_e20_leaving_is_caught: Rule::E20Leaving, session::DISORDER, Search::of(PRESENCE));
control!(control_e21_certain_is_caught: Rule::E21Certain, session::DISORDER, Search::of(PRESENCE));
control!(control_e21_again_is_caught: Rule::E21Again, session::UNANNOUNCED, Search::of(PRESENCE));
control!(control_e22_is_caught: Rule::E22, session::NEVER_LEFT, Search::of(DEATHS));
