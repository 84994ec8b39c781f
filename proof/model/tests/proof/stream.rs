//! Order, and no silent gap (C2).

use millet_core::control::Rule;
use millet_model::{
    check::prove,
    control,
    edge::{
        Search,
        stream::{self, Budget, Start, Streams},
    },
};

const CALM: Budget = Budget {
    messages: 2,
    crashes: 0,
    restarts: 0,
    moves: 0,
    silences: 0,
    hops: 0,
    trims: 0,
    drops: 0,
    stray_attaches: 0,
};

const OWNERS: Streams =
    Streams { gateways: 1, starts: &[], budget: Budget { crashes: 1, moves: 1, silences: 1, ..CALM } };
const HOPS: Streams = Streams { gateways: 2, starts: &[], budget: Budget { crashes: 1, hops: 2, ..CALM } };
const DEPLOY: Streams = Streams { gateways: 2, starts: &[], budget: Budget { moves: 1, hops: 2, ..CALM } };
const TRIMS: Streams =
    Streams { gateways: 1, starts: &[], budget: Budget { messages: 3, trims: 2, silences: 1, ..CALM } };
const DROPS: Streams = Streams {
    gateways: 1,
    starts: &[],
    budget: Budget { moves: 1, silences: 1, hops: 1, drops: 1, stray_attaches: 1, ..CALM },
};
const JOINS: Streams = Streams {
    gateways: 1,
    starts: &[Start::Join, Start::History, Start::Newest],
    budget: Budget { restarts: 1, hops: 1, trims: 1, ..CALM },
};

/// Shows C2.
#[test]
fn c2_1_gateway_2_messages_1_crash_1_move_1_silence() {
    prove("stream, owners", Search::of(OWNERS));
}

/// Shows C2.
#[test]
fn c2_2_gateways_2_messages_1_crash_2_hops() {
    prove("stream, hops", Search::of(HOPS));
}

#[test]
fn c2_2_gateways_2_messages_1_move_2_hops() {
    prove("stream, deploy", Search::of(DEPLOY));
}

#[test]
fn c2_1_gateway_3_messages_2_trims_1_silence() {
    prove("stream, trims", Search::of(TRIMS));
}

#[test]
fn c2_1_gateway_2_messages_1_move_1_silence_1_hop_1_dropped_copy_1_stray_attach() {
    prove("stream, drops", Search::of(DROPS));
}

#[test]
fn c2_1_gateway_2_messages_any_join_1_restart_1_hop_1_trim() {
    prove("stream, joins", Search::of(JOINS));
}

control!(control_e8_is_caught: Rule::E8, stream::NEVER_ARRIVES, Search::of(OWNERS));
control!(control_e9_is_caught: Rule::E9, stream::NEVER_ARRIVES, Search::of(OWNERS));
control!(control_e10_is_caught: Rule::E10, stream::SKIPPED, Search::of(OWNERS));
control!(control_e11_is_caught: Rule::E11, stream::SKIPPED, Search::of(OWNERS));
control!(control_e12_is_caught: Rule::E12, stream::NEVER_ARRIVES, Search::of(OWNERS));
control!(control_e13_step_is_caught: Rule::E13Step, stream::NEVER_ARRIVES, Search::of(OWNERS));
control!(control_e13_place_is_caught: Rule::E13Place, stream::DISORDER, Search::of(HOPS));
control!(control_e14_is_caught: Rule::E14, stream::DISORDER, Search::of(HOPS));
control!(control_e15_is_caught: Rule::E15, stream::FALSE_GAP, Search::of(DEPLOY));
