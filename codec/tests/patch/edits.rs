//! A reader's value equals the writer's, and bad input is an error.

use std::{assert_matches, path::Path};

use millet_codec::{
    json::Form,
    patch::{Error, MAX_BYTES, MAX_DEPTH, Value},
};
use serde_json::{Value as Json, json};

use crate::patch::{patch, random::Random, sent};

/// What JavaScript makes of the text, in a form that tells `-0` from `0`.
fn as_javascript(json: &str) -> String {
    fn doubles(value: Json) -> Json {
        match value {
            Json::Number(number) => json!(number.as_f64()),
            Json::Array(items) => items.into_iter().map(doubles).collect(),
            Json::Object(members) => members.into_iter().map(|(key, value)| (key, doubles(value))).collect(),
            other => other,
        }
    }
    doubles(serde_json::from_str(json).expect("JSON")).to_string()
}

fn text(value: impl serde::Serialize) -> String {
    millet_codec::json::write(&value, Form::Sent).expect("has a JSON form")
}

fn odd_values() -> Vec<String> {
    vec![
        text([7, 8, 16_383, 16_384, -1, -1024, (1 << 53) - 1, 1 - (1 << 53), 1 << 53, i64::MIN]),
        text([0.0, -0.0, 1.0, 0.1 + 0.2, -1e-8, 1e-9, 5e-324, 1e21, f64::MAX, f64::NAN, f64::NEG_INFINITY]),
        text([-0.0, 0.0, 1.0, 0.1, 123.456_79, f32::MIN_POSITIVE, f32::MAX]),
        text((u64::MAX, u128::MAX)),
        r#"{"b":1,"__proto__":{"admin":true},"b":2,"a":9007199254740993}"#.into(),
        r#"{"b":2,"__proto__":{"admin":false}}"#.into(),
        "[".repeat(MAX_DEPTH) + &"]".repeat(MAX_DEPTH),
        "null".into(),
    ]
}

/// Takes a reader through the values. Returns each that differs from the one before, with its snapshot and patch.
fn follow(values: impl IntoIterator<Item = String>) -> Vec<(String, Value, Vec<u8>)> {
    let (mut held, mut steps) = (sent(&()), Vec::new());
    for json in values {
        let new = Value::from_json(&json).expect("within the limits");
        if held.diff(&new).is_some() {
            let patch = patch(&held, &new);
            held = held.apply(&patch).expect("fits");
            steps.push((json.clone(), new, patch));
        }
        assert_eq!(as_javascript(&held.to_json()), as_javascript(&json));
    }
    steps
}

#[test]
fn a_snapshot_and_its_patches_equal_the_value_after_random_edits() {
    let changes: usize = (0..100).map(|seed| follow(Random(seed).history().take(40).map(text)).len()).sum();
    assert!(changes > 3000, "{changes}");
}

/// The TypeScript SDK reads the same file.
#[test]
fn golden_vectors_for_other_languages() {
    let random = (0..12).flat_map(|seed| Random(seed).history().take(8).map(text));
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let lines: String = follow(odd_values().into_iter().chain(random))
        .iter()
        .map(|(json, value, patch)| format!("{json}\t{}\t{}\n", hex(value.snapshot()), hex(patch)))
        .collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/patch/vectors.tsv");
    if std::env::var_os("MILLET_BLESS").is_some() {
        std::fs::write(&path, &lines).unwrap();
    }
    let is_same = std::fs::read_to_string(path).unwrap() == lines;
    assert!(is_same, "the vectors have changed; if old clients can read them, run cargo xtask bless");
}

#[test]
fn typed_values_come_back_exactly() {
    let mut random = Random(1);
    for _ in 0..2000 {
        let bits = random.bits();
        let value = (bits >> random.below(64), f64::from_bits(bits), f32::from_bits(bits as u32), -0.0_f64);
        let back: (u64, f64, f32, f64) = millet_codec::json::parse(&sent(&value).to_json()).unwrap();
        assert_eq!(format!("{back:?}"), format!("{value:?}"));
    }
    assert_eq!(Value::from_json(r#"{"b":1.0,"a":"\u0041"}"#), Value::from_json(r#"{"a":"A","b":1}"#));
}

#[test]
fn damaged_bytes_give_an_error_or_a_value_that_works() {
    let (mut random, mut old, mut refused) = (Random(2), sent(&()), 0);
    for (_, new, patch) in follow((0..10).flat_map(|seed| Random(seed).history().take(10).map(text))) {
        for bytes in [&patch, new.snapshot()] {
            assert!((0..bytes.len()).all(|end| old.apply(&bytes[..end]).is_err()));
            for _ in 0..40 {
                let mut damaged = bytes.to_vec();
                damaged[random.below(bytes.len())] = random.bits() as u8;
                let Ok(value) = old.apply(&damaged).inspect_err(|_| refused += 1) else { continue };
                Value::from_json(&value.to_json()).unwrap();
                if let Some(repair) = value.diff(&new) {
                    assert_eq!(value.apply(&repair).unwrap().to_json(), new.to_json());
                }
            }
        }
        old = new;
    }
    assert!(refused > 2000, "{refused}");
}

#[test]
fn limits_hold_for_json_and_for_what_patches_add() {
    let nested = |depth| Value::from_json(&("[".repeat(depth) + &"]".repeat(depth)));
    assert_eq!(nested(MAX_DEPTH + 1), Err(Error::TooDeep));
    assert_matches!(Value::from_json("[1] 2"), Err(Error::Json(_)));
    assert_eq!(Value::from_json(&format!("\"{}\"", "a".repeat(MAX_BYTES))), Err(Error::TooLarge));

    let (empty, insert) = (nested(1).unwrap(), |item: Value| [&[0xb1, 0xa1], item.snapshot()].concat());
    assert_eq!(empty.apply(&insert(nested(MAX_DEPTH).unwrap())), Err(Error::TooDeep));
    let half = insert(sent(&"a".repeat(MAX_BYTES / 2)));
    assert_eq!(empty.apply(&half).unwrap().apply(&half), Err(Error::TooLarge));

    let huge_count = [0xb1, 0xaf, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    let twice_the_key = [0x74, 0x50, 0, 0x50, 0];
    for bytes in [&huge_count[..], &twice_the_key, &[0xb1; 10_000], &[0x88; 20], &[0, 0]] {
        assert_matches!(empty.apply(bytes), Err(Error::Malformed(_)));
    }
}
