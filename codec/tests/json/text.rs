//! Whatever serde_json reads is read here, and as the same; what it refuses is refused.

use proptest::prelude::*;
use serde_json::Value;

fn agrees(text: &str) -> Result<(), TestCaseError> {
    let theirs = serde_json::from_str::<Value>(text);
    let ours = millet_codec::json::load::<Value>(text.as_bytes()).map(|l| l.value);
    match (&theirs, &ours) {
        (Ok(theirs), Ok(ours)) => prop_assert_eq!(theirs, ours, "{}", text),
        (Err(_), Err(_)) => {}
        (Err(e), Ok(_)) => prop_assert!(e.to_string().contains("recursion"), "{}: {}", text, e),
        (Ok(_), Err(e)) => return Err(TestCaseError::fail(format!("{text}: {e}"))),
    }
    Ok(())
}

#[test]
fn numbers_texts_and_white_space_are_read_as_serde_json_does() {
    for text in [
        "0",
        "-0",
        "-0.0",
        "00",
        "01",
        "-",
        "-01",
        "+1",
        ".5",
        "1.",
        "1.5",
        "1e5",
        "1E+5",
        "1e-5",
        "1e",
        "1e+",
        "1e999",
        "1e-999",
        "18446744073709551615",
        "18446744073709551616",
        "-9223372036854775808",
        "-9223372036854775809",
        "123456789012345678901234567890",
        "0.1",
        "9.636880584890333",
        "NaN",
        "Infinity",
        "nul",
        "nulls",
        "true ",
        " false",
        "\"\"",
        "\"a",
        "\"\\u00e9\"",
        "\"\\ud83d\\ude00\"",
        "\"\\ud83d\"",
        "\"\\ude00\"",
        "\"\\ud83d\\u0041\"",
        "\"\\u12\"",
        "\"\\x\"",
        "\"\n\"",
        "\"\t\"",
        "\"\\t\"",
        "\"\u{7f}\"",
        "\"\\",
        "[]",
        "[1,]",
        "[,1]",
        "[1 2]",
        "[1",
        "{}",
        "{\"a\":1,}",
        "{\"a\" : 1 , \"b\" : [ ] }",
        "{a:1}",
        "{\"a\"}",
        "{\"a\":}",
        "{1:1}",
        "",
        " ",
        "1 2",
        "[] x",
        "{\"a\":1,\"a\":2}",
        "\u{feff}1",
        "\u{a0}1",
        "\r\n\t 1",
        "/*c*/1",
    ] {
        agrees(text).unwrap_or_else(|e| panic!("{e}"));
    }
}

/// Texts are scanned eight bytes at a time, and their last bytes apart.
#[test]
fn every_character_counts_at_every_place_of_a_text() {
    let mut digests = std::collections::HashSet::new();
    for (before, behind) in (0..10).flat_map(|before| (0..10).map(move |behind| (before, behind))) {
        for letter in ('\0'..='\u{a2}').chain(['\u{71c}']).filter(|letter| *letter != 'x') {
            let text = format!("{}{letter}{}", "x".repeat(before), "x".repeat(behind));
            let json = millet_codec::json::save(&text, None).expect("plain").json;
            assert_eq!(json, serde_json::to_string(&text).expect("plain"));
            agrees(&format!("\"{text}\"")).unwrap_or_else(|e| panic!("{e}"));
            assert!(
                digests.insert(millet_codec::json::known::Known::of(&text).expect("plain").whole),
                "{text:?}"
            );
        }
    }
}

#[test]
fn typed_integers_are_read_as_serde_json_does() {
    let long = ["9999999999999999999", "18446744073709551615", "18446744073709551616"];
    for text in ["", "0", "00", "01", "10", " 7 ", "-1", "1.5", "1e", "1e-1"].into_iter().chain(long) {
        assert_eq!(millet_codec::json::parse::<u64>(text).ok(), serde_json::from_str(text).ok(), "{text}");
    }
}

#[test]
fn the_name_of_a_field_is_escaped() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Screen {
        id: u8,
        #[serde(rename = "size\"")]
        inches: u8,
    }
    let saved = millet_codec::json::save(&Screen { id: 1, inches: 27 }, None).expect("plain");
    assert_eq!(saved.json, r#"{"id":1,"size\"":27}"#);
}

/// Pieces of JSON in any order: most of it is none.
fn pieces() -> impl Strategy<Value = String> {
    let known = [
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        "\"a\"",
        "\"\\u0041\"",
        "1",
        "-2.5e3",
        "null",
        "true",
        " ",
        "\"",
        "\\",
        "é",
        "\"𝄞\"",
        "{}",
        "[]",
        "\"long text without an end to see words\"",
        "\"b\":",
        "0",
    ];
    prop::collection::vec(prop::sample::select(known.to_vec()), 0..12).prop_map(|pieces| pieces.concat())
}

fn values() -> impl Strategy<Value = Value> {
    let number = prop_oneof![
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
    ];
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        number,
        any::<String>().prop_map(Value::from)
    ];
    leaf.prop_recursive(5, 60, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::btree_map(any::<String>(), inner, 0..6).prop_map(|m| m.into_iter().collect()),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, ..ProptestConfig::default() })]

    #[test]
    fn any_pieces_are_read_alike(text in pieces()) {
        agrees(&text)?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    /// The stored form is serde_json's, so that earlier builds read it.
    #[test]
    fn plain_values_are_written_alike(value in values(), at: prop::sample::Index, byte: u8) {
        let json = serde_json::to_string(&value).expect("plain");
        prop_assert_eq!(&millet_codec::json::write(&value, millet_codec::json::Form::Stored).expect("plain"), &json);
        agrees(&serde_json::to_string_pretty(&value).expect("plain"))?;
        let mut broken = json.into_bytes();
        let at = at.index(broken.len());
        broken[at] = byte;
        if let Ok(broken) = String::from_utf8(broken) {
            agrees(&broken)?;
        }
    }
}
