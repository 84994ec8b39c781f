//! What the clients of a gateway get of both fronts: marks, events, and the TypeScript that describes their JSON.

use std::{fs, path::Path};

use millet::rt::{
    ClientMark::{Any, Joined, Left, Open, Own},
    Event, Method, Service, ServiceInfo,
};
use millet_ports::api::{Interfaces, JsonMethod};

use crate::channel::{ChannelService, Promise, Said, channel};

mod pb {
    #![allow(dead_code, reason = "nobody hosts it")]
    millet::include_grains!("clients");
}

fn made(file: &str) -> String {
    fs::read_to_string(Path::new(env!("OUT_DIR")).join(file)).expect("written by build.rs")
}

/// `cargo xtask bless` writes the files anew.
fn assert_golden(file: &str, made: &str) {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../stub-gen/tests/golden").join(file);
    if millet_testkit::is_blessing() {
        fs::write(&golden, made).expect("written");
    }
    assert_eq!(
        made,
        fs::read_to_string(golden).expect("golden"),
        "if that is meant, run `cargo xtask bless`"
    );
}

#[test]
fn only_marked_methods_concern_clients() {
    assert_eq!(
        ChannelService::CLIENT,
        [("say", Own), ("echo_moves", Any), ("try", Open), ("came", Joined), ("went", Left)]
    );
    assert_eq!(
        pb::Table::CLIENT,
        [("Sit", Own), ("Look", Any), ("new", Open), ("Came", Joined), ("Went", Left)]
    );
    assert_eq!([ChannelService::OUTSIDE, pb::Table::OUTSIDE], [["echo_moves"], ["Shuffle"]]);
}

#[test]
fn marked_messages_are_events_where_grains_are_hosted() {
    assert_eq!(made("clients.rs").matches("rt::Event for").count(), 3);
    assert!(!made("callers/clients.rs").contains("rt::Event"));
}

#[test]
fn typescript_and_its_warnings_are_the_golden_ones() {
    assert_golden("clients.ts", &made("clients.ts"));
    assert_golden("clients.warnings.txt", &made("clients.warnings.txt"));
}

#[test]
fn the_golden_typescript_of_a_folder_follows_types_through_its_files() {
    assert_golden("folder.ts", &made("folder.ts"));
    assert_eq!(made("folder.warnings.txt"), "");
}

/// The golden file gives real JSON the generated types, so `tsc --strict` can check the one against the other.
#[test]
fn events_and_calls_have_the_json_that_typescript_expects() {
    let moves = r#"{"last":true,"items":["go_a_f_k",1.5,{"wait":[{"secs":1,"nanos":2},null]},
  {"say":{"userId":7,"\"; odd\n":[1,null]}},
  {"rest":{"inside":[{"kind":"Pass"},{"kind":"Step","TO-X":1}],"beside":[{"t":"Nothing"},{"t":"Words","c":{"1":"a"}}]}}]}"#;
    let dealt = r#"{"potSize":5,"suits":["SPADES"],"seat":{},"others":{"1":{"seatNumber":2}},"a note":"n",
  "proof":"AP8=","next":{},"at":"2020-01-01T00:00:00Z","limit":9,"extra":{"a":[1]}}"#;
    let moves_in = take::<channel::EchoMoves>(&format!("{{\"moves\":{moves}}}")).moves;
    let result = channel::EchoMoves::encode_result(Ok(moves_in)).expect("encoded");
    let lines = [
        "import type { DealtInput, Events, Moves, MovesInput } from \"./clients\";\n".to_owned(),
        format!("({moves}) satisfies MovesInput;\n"),
        format!("({}) satisfies Moves;\n", form::<channel::EchoMoves>().result(&result).expect("JSON")),
        format!("({dealt}) satisfies DealtInput;\n"),
        event(&take::<pb::table::New>(dealt)),
        event(&pb::Dealt_ {}),
        event(&pb::dealt_::r#type::Self_ {}),
        event(&Said { user_id: u64::MAX, answers: vec![Said::default()], ..Said::default() }),
        event(&Promise("soon", 1)),
    ];
    assert_golden("clients.values.ts", &lines.concat());
}

fn form<M: Method>() -> JsonMethod {
    let interfaces = Interfaces::new([ServiceInfo::of::<M::Service>()]).expect("a good interface");
    JsonMethod::new(&interfaces, M::Service::NAME, M::INFO.name).expect("its method")
}

/// Arguments as they reach a grain.
fn take<M: Method>(json: &str) -> M::Args {
    M::decode_args(form::<M>().arguments(json).expect("taken by the gateway")).expect("taken by the grain")
}

fn event<E: Event>(event: &E) -> String {
    format!("({}) satisfies Events[{:?}];\n", event.to_json().expect("JSON"), E::NAME)
}
