//! Arguments from JSON to a grain's types, by way of MessagePack.

use std::collections::BTreeMap;

use millet_codec::json::travel::{is_packed, pack, unpack};
use serde::{Deserialize, Serialize};

/// As generated code has it: what an older node does not send takes its default there.
#[derive(Deserialize, Debug, PartialEq)]
struct Arguments {
    who: Option<u64>,
    scores: Option<BTreeMap<i64, Vec<i32>>>,
    note: Option<Option<String>>,
    rate: Option<f64>,
    order: Option<Order>,
    seal: Option<serde_bytes::ByteBuf>,
}
#[derive(Deserialize, Debug, PartialEq)]
#[serde(tag = "kind")]
enum Order {
    Buy { item: u64, prices: BTreeMap<u32, f32>, name: String },
}
const KNOWN: &[&str] = &["who", "scores", "note", "rate", "order", "seal"];

fn arrive(json: &str) -> Result<Arguments, String> {
    let packed = pack(json, KNOWN).map_err(|e| e.to_string())?;
    assert!(is_packed(&packed));
    unpack(&packed).map_err(|e| e.to_string())
}
fn with(field: &str, json: &str) -> String {
    let mut all = BTreeMap::from([
        ("who", "1"),
        ("scores", "{}"),
        ("rate", "0.5"),
        ("order", r#"{"kind":"Buy","item":1,"prices":{},"name":""}"#),
        ("seal", "\"\""),
    ]);
    all.insert(field, json);
    let all: Vec<_> = all.iter().map(|(name, json)| format!("{name:?}: {json}")).collect();
    format!("{{{}}}", all.join(","))
}

#[test]
fn what_json_cannot_say_as_a_number_is_said_as_text() {
    let who = |json: &str| arrive(&with("who", json)).map(|a| a.who);
    for json in ["9007199254740993", "\"9007199254740993\""] {
        assert_eq!(who(json), Ok(Some(9_007_199_254_740_993)));
    }
    assert_eq!((who("5.0"), who("1e2")), (Ok(Some(5)), Ok(Some(100))));
    let rate = |json: &str| arrive(&with("rate", json)).map(|a| a.rate.map(f64::to_bits));
    assert_eq!(rate("9.636880584890333"), Ok(Some((47_452.0f64 / 4_924.0).to_bits())));
    assert_eq!(
        (rate("\"-Infinity\""), rate("1")),
        (Ok(Some(f64::NEG_INFINITY.to_bits())), Ok(Some(1f64.to_bits())))
    );
    assert!(arrive(&with("rate", "\"NaN\"")).is_ok_and(|a| a.rate.is_some_and(f64::is_nan)));
    let scores = arrive(&with("scores", r#"{"-9007199254740993":["5",6]}"#)).map(|a| a.scores);
    assert_eq!(scores, Ok(Some([(-9_007_199_254_740_993, vec![5, 6])].into())));
    assert_eq!(
        arrive(&with("seal", "\"AP8=\"")).map(|a| a.seal),
        Ok(Some(serde_bytes::ByteBuf::from([0, 255])))
    );
    let order = r#"{"kind":"Buy","item":"9007199254740993","prices":{"7":0.1},"name":"42"}"#;
    let wanted = Order::Buy { item: 9_007_199_254_740_993, prices: [(7, 0.1)].into(), name: "42".into() };
    assert_eq!(arrive(&with("order", order)).map(|a| a.order), Ok(Some(wanted)));
}

#[test]
fn what_is_missing_or_wrong_is_told_in_the_words_of_json() {
    assert_eq!(arrive(&with("note", "null")).map(|a| a.note), Ok(Some(None)), "it may be nothing");
    assert_eq!(arrive(&with("note", "\"x\"")).map(|a| a.note), Ok(Some(Some("x".into()))));
    for (json, told) in [
        ("{}".to_owned(), "field who: is missing or null"),
        (with("who", "null"), "field who: is missing or null"),
        (with("seal", "null"), "field seal: is missing or null"),
        (with("who", "\"five\""), "field who: expected a number, found text \"five\""),
        (with("who", "-3"), "field who: expected a number from 0 to 18446744073709551615, found -3"),
        (with("who", "5.5"), "field who: expected a number, found 5.5"),
        (with("scores", "{\"1\":[300,true]}"), "field scores.1[1]: expected a number, found true"),
        (with("scores", "{\"one\":[]}"), "field scores.one: expected a number, found text \"one\""),
        (with("rate", "[]"), "field rate: expected a number, found a list"),
        (with("whom", "1"), "unknown field \"whom\"; known: who, scores, note, rate, order, seal"),
        ("{\"who\":1,\"who\":2}".to_owned(), "field who is there twice"),
    ] {
        assert_eq!(arrive(&json), Err(told.into()), "{json}");
    }
    let no_object = arrive("[7]").expect_err("no object");
    assert!(no_object.starts_with("arguments are one JSON object"), "{no_object}");
}

#[test]
fn a_number_beyond_64_bits_is_no_text() {
    for n in ["18446744073709551616", "-9223372036854775809"] {
        let refused = arrive(&with("note", n)).expect_err(n);
        assert!(refused.starts_with("field note: expected text"), "{refused}");
        assert_eq!(arrive(&with("note", &format!("{n:?}"))).map(|a| a.note), Ok(Some(Some(n.into()))));
        assert_eq!(arrive(&with("rate", n)).map(|a| a.rate), Ok(n.parse().ok()));
        let order = format!(r#"{{"kind":"Buy","item":1,"prices":{{"7":{n}}},"name":""}}"#);
        assert_eq!(arrive(&with("order", &order)).err(), None);

        #[derive(Deserialize)]
        struct One<T> {
            who: Option<T>,
        }
        let packed = pack(&format!(r#"{{"who":[{n}]}}"#), KNOWN).expect("packed");
        assert!(unpack::<One<[String; 1]>>(&packed).is_err());
        assert_eq!(unpack::<One<[i128; 1]>>(&packed).expect("fits").who, n.parse().ok().map(|n| [n]));
        let older: One<[String; 1]> = rmp_serde::from_slice(&packed).expect("older nodes read its digits");
        assert_eq!(older.who, Some([n.into()]));
    }
}

/// A node that knows nothing of JSON reads them, too.
#[test]
fn they_are_named_fields_for_everybody() {
    #[derive(Deserialize)]
    struct Plain {
        who: u64,
    }
    let packed = pack(r#"{"who":7}"#, KNOWN).expect("packed");
    assert_eq!(rmp_serde::from_slice::<Plain>(&packed).map(|p| p.who).ok(), Some(7));
    #[derive(Serialize)]
    struct Node {
        who: u64,
    }
    assert!(!is_packed(&rmp_serde::to_vec_named(&Node { who: 7 }).expect("encoded")));
    assert!(!is_packed(&[]) && !is_packed(&[0xde, 0]));
}
