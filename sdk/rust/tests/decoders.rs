//! MessagePack arguments and results from whatever bytes: an error or a value that is the same again,
//! never a panic, and no memory that the bytes do not pay for.

use std::collections::BTreeMap;

use bytes::Bytes;
use millet_client::codec;
use proptest::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Args {
    who: u64,
    line: String,
    votes: Vec<i64>,
    tags: BTreeMap<String, Option<f32>>,
    next: Option<Box<Args>>,
    kind: Kind,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Plain,
    With { n: u8 },
}

/// Markers of every MessagePack form, with lengths that lie.
fn msgpack() -> impl Strategy<Value = Vec<u8>> {
    let name =
        prop::sample::select(vec!["who", "line", "votes", "tags", "next", "kind", "Plain", "With", "n"]);
    let part = prop_oneof![
        3 => name.prop_map(|n| [vec![0xa0 | n.len() as u8], n.as_bytes().to_vec()].concat()),
        1 => (0xc0..=0xdfu8, any::<[u8; 4]>()).prop_map(|(m, n)| [vec![m], n.to_vec()].concat()),
        2 => (0x80..0xa0u8).prop_map(|m| vec![m]),
        2 => any::<u8>().prop_map(|n| vec![n]),
    ];
    prop::collection::vec(part, 0..20).prop_map(|parts| parts.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 10_000, ..ProptestConfig::default() })]

    #[test]
    fn arguments_are_read_or_refused(bytes in msgpack()) {
        if let Ok(args) = codec::decode_named::<Args>(&bytes, "test") {
            let again = codec::encode_named(&args, "test").expect("small");
            prop_assert_eq!(codec::decode_named::<Args>(&again, "test"), Ok(args));
        }
        drop(codec::decode_named_result::<Args, Kind>(Ok(Bytes::from(bytes)), "test"));
    }
}

#[test]
fn announced_lengths_are_not_believed_and_nesting_has_a_limit() {
    for bytes in [
        vec![0xdd, 255, 255, 255, 255],
        vec![0xdf, 255, 255, 255, 255],
        vec![0xdb, 255, 255, 255, 255],
        vec![0xc6, 255, 255, 255, 255],
        [0x91].repeat(1_000_000),
        [0x81, 0xa4, b'n', b'e', b'x', b't'].repeat(200_000),
    ] {
        assert!(codec::decode_named::<Args>(&bytes, "test").is_err());
        assert!(codec::decode_named::<Vec<Args>>(&bytes, "test").is_err());
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Chain {
    End,
    To(Box<Chain>),
    Pair(u8, Box<Chain>),
}

/// rmp-serde counts no variants towards its own limit.
#[test]
fn enums_that_hold_themselves_overflow_no_stack() {
    let bytes = Bytes::from([0x81, 0xa2, b'T', b'o'].repeat(1_000_000));
    let argument = codec::decode_named::<Chain>(&bytes, "test").expect_err("too deep");
    assert!(argument.to_string().contains("more than 2048 deep"), "{argument}");
    let result = codec::decode_named_value::<Chain>(Ok(bytes), "test").expect_err("too deep");
    assert!(result.to_string().contains("more than 2048 deep"), "{result}");
}

#[test]
fn deep_values_travel_on_a_small_stack_or_are_refused_by_their_sender() {
    let chain = |links| (0..links).fold(Chain::End, |rest, _| Chain::Pair(1, Box::new(rest)));
    let (fits, too_deep) = (chain(1_000), chain(1_025));
    let travel = || {
        assert!(codec::encode_named(&too_deep, "test").is_err());
        codec::decode_named::<Chain>(&codec::encode_named(&fits, "test")?, "test")
    };
    let small = std::thread::Builder::new().stack_size(128 << 10);
    let arrived = std::thread::scope(|scope| small.spawn_scoped(scope, travel).expect("a thread").join());
    assert!(arrived.expect("no panic") == Ok(fits));
}

#[test]
fn some_of_nothing_is_refused_unless_its_type_reads_it_back() {
    let error = codec::encode_named_value(Ok(vec![Some(None::<u8>)]), "test").expect_err("ambiguous");
    assert!(error.to_string().contains("would arrive as None"), "{error}");
    assert!(codec::encode_named_result::<u8, _>(Err(Some(())), "test").is_err_and(|e| e == error));
    assert!(codec::encode_named_value(Ok(vec![Some(Some(1)), None]), "test").is_ok());

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Patch {
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
        title: Option<Option<u8>>,
    }
    fn present<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Option<u8>>, D::Error> {
        Option::deserialize(from).map(Some)
    }
    let sent = codec::encode_named_value(Ok(Patch { title: Some(None) }), "test");
    assert_eq!(codec::decode_named_value(sent, "test"), Ok(Patch { title: Some(None) }));
}

/// The released builds read arguments by such a struct. They also take a call that lacks one and has an unread one.
#[test]
fn arguments_are_read_as_a_derived_struct_reads_them() {
    #[derive(serde::Deserialize)]
    struct Derived {
        #[serde(default, deserialize_with = "codec::argument")]
        a: Option<u8>,
        #[serde(default, deserialize_with = "codec::argument")]
        b: Option<Option<String>>,
    }
    type Pairs = (Option<Option<u8>>, (Option<Option<Option<String>>>, ()));
    // Maps and lists of up to three; names as text, bytes and numbers; nil.
    let heads = [0x80, 0x81, 0x82, 0x90, 0x91, 0x92, 0x93, 0xc0, 0xc4];
    let parts: [&[u8]; 7] = [b"\xa1a", b"\xa1b", b"\xa1c", b"\xc4\x01a", b"\x01", b"\x07", b"\xc0"];
    for head in heads {
        for choice in 0..parts.len().pow(4) {
            let body = (0..4).flat_map(|place| parts[choice / parts.len().pow(place) % parts.len()]);
            let bytes: Vec<u8> = [head].iter().chain(body).copied().collect();
            let derived = codec::decode_named(&bytes, "test").map(|Derived { a, b }| (a, b));
            let pairs = codec::decode_arguments::<Pairs>(&bytes, &["a", "b"], "test");
            if pairs.as_ref().is_err_and(|error| error.to_string().contains("does not read")) {
                assert!(bytes.contains(&b'c') && !matches!(derived, Ok((Some(_), Some(_)))), "{bytes:x?}");
                continue;
            }
            assert_eq!(pairs.ok().map(|(a, (b, ()))| (a.flatten(), b.flatten())), derived.ok(), "{bytes:x?}");
        }
    }
}
