//! The fields that only a sender knows are reported in every encoding, and no others are.

use std::collections::BTreeMap;

use bytes::Bytes;
use millet_client::codec::{self, Wire};
use millet_codec::json::{Any, named::skipped, travel};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Item {
    #[serde(alias = "damage")]
    wear: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    runes: Vec<u8>,
    owner: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Sword(Item),
    Apple,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Item(Item),
    Nothing {},
}

#[derive(Serialize, Deserialize)]
struct Flat {
    #[serde(flatten)]
    item: Option<Item>,
}

fn reported<T, E: std::fmt::Debug>(decode: impl FnOnce() -> Result<T, E>) -> String {
    let mut names = Vec::new();
    skipped::during(decode, |all| names.extend(all)).expect("readable");
    names.join(" ")
}

fn in_arguments<T: Wire>(bytes: &[u8]) -> String {
    reported(|| codec::decode_aliased_arguments::<(Option<Option<T>>, ())>(bytes, &["it"], &[], "test"))
}

fn from_node(json: &str) -> Bytes {
    rmp_serde::to_vec(&Any(json)).expect("JSON").into()
}

fn from_client(json: &str) -> Vec<u8> {
    travel::pack(json, &["it", "more"]).expect("an object")
}

/// As an argument from a node, as one from JSON, and as a result.
#[track_caller]
fn skips<T: Wire>(json: &str, names: &str) {
    let call = format!(r#"{{"it":{json}}}"#);
    let result = reported(|| codec::decode_named_value::<T>(Ok(from_node(json)), "test"));
    let found = [in_arguments::<T>(&from_node(&call)), in_arguments::<T>(&from_client(&call)), result];
    assert_eq!(found, [names; 3], "{json}");
}

const ITEMS: [(&str, &str); 5] = [
    (r#""wear":1,"owner":null"#, ""),
    (r#""damage":1,"runes":[]"#, ""),
    (r#""wear":1,"owner":"ann","enchant":9"#, "enchant"),
    (r#""gem":{"cut":2},"damage":1"#, "gem"),
    (r#""wear":1,"a":1,"b":1,"c":1,"d":1,"e":1"#, "a b c d e"),
];

#[test]
fn in_a_plain_struct() {
    for (fields, names) in ITEMS {
        skips::<Item>(&format!("{{{fields}}}"), names);
    }
}

#[test]
fn in_a_flattened_struct_and_an_untagged_enum() {
    for (fields, names) in ITEMS {
        skips::<Flat>(&format!("{{{fields}}}"), names);
        skips::<Untagged>(&format!("{{{fields}}}"), names);
    }
}

#[test]
fn in_a_tagged_enum() {
    for (fields, names) in ITEMS {
        skips::<Tagged>(&format!(r#"{{"kind":"Sword",{fields}}}"#), names);
    }
    skips::<Vec<Tagged>>(r#"[{"kind":"Sword","wear":1},{"kind":"Apple","wear":1}]"#, "wear");
    let call = from_client(r#"{"it":{"7":{"kind":"Sword","wear":"9007199254740993","gem":1}}}"#);
    assert_eq!(in_arguments::<BTreeMap<u8, Tagged>>(&call), "gem");
}

#[test]
fn an_argument_without_a_parameter() {
    let call = r#"{"it":1,"more":2}"#;
    assert_eq!([in_arguments::<u8>(&from_node(call)), in_arguments::<u8>(&from_client(call))], ["more"; 2]);
    assert_eq!(in_arguments::<u8>(&from_node(r#"{"_it":1}"#)), "");
}

#[test]
fn the_released_decoder_takes_a_type_that_cannot_be_written() {
    #[derive(Deserialize)]
    struct Count(u8);
    let read = codec::decode_arguments(&from_node(r#"{"it":1}"#), &["it"], "test");
    assert!(matches!(read, Ok((Some(Some(Count(1))), ()))));
}

#[test]
fn in_protobuf() {
    #[derive(prost::Message)]
    struct Bag {
        #[prost(uint32, repeated, tag = "1")]
        counts: Vec<u32>,
        #[prost(bytes = "bytes", tag = "2")]
        picture: Bytes,
        #[prost(message, repeated, tag = "3")]
        bags: Vec<Bag>,
        #[prost(btree_map = "uint32, float", tag = "4")]
        weights: BTreeMap<u32, f32>,
    }
    let cases: [(&[u8], &str); 5] = [
        (b"\x0a\x01\x07", ""),
        (b"\x48\x01", "9"),
        (b"\x1a\x00\x1a\x04\x2a\x02hi", "3.5"),
        // An unpacked list, and bytes that look like a message.
        (b"\x08\x07\x12\x02\x48\x01", ""),
        // Defaults in the entry of a map.
        (b"\x22\x07\x08\0\x15\0\0\0\0", ""),
    ];
    for (bytes, names) in cases {
        assert_eq!(reported(|| codec::decode_message::<Bag>(bytes.into(), "test")), names);
        assert_eq!(reported(|| codec::decode_message_result::<Bag>(Ok(bytes.into()), "test")), names);
    }
}
