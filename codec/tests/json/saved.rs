//! What is saved is loaded, and is the same: odd values, one by one and by the thousand.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    fmt::Debug,
    time::Duration,
};

use millet_codec::json::{load, save};
use proptest::prelude::*;
use serde::{Deserialize, Serialize, de::DeserializeOwned, ser::SerializeStruct as _};

fn kept<T: Serialize + DeserializeOwned>(value: &T) -> Result<(String, T), String> {
    let json = save(value, None).map_err(|e| e.to_string())?.json;
    let back = load(json.as_bytes()).map_err(|e| format!("saved, and not loaded: {e}: {json}"))?;
    assert!(back.kept.is_none(), "nothing is unknown: {json}");
    Ok((json, back.value))
}

/// By `Debug`, which shows `NaN` and `-0.0`.
#[track_caller]
fn same<T: Serialize + DeserializeOwned + Debug>(value: T, json: &str) {
    let (written, back) = kept(&value).unwrap_or_else(|e| panic!("{value:?}: {e}"));
    assert_eq!((written.as_str(), format!("{back:?}")), (json, format!("{value:?}")));
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
#[serde(tag = "kind")]
enum Slot {
    Empty,
    Bag { items: BTreeMap<u32, u32>, rate: f64 },
    Shelf { names: BTreeMap<String, u8>, numbers: BTreeMap<i64, u8>, small: f32 },
    Thread(Thread),
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq, Default)]
struct Thread {
    answers: Vec<Thread>,
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
#[serde(untagged)]
enum Loose {
    Number(u8),
    Pair(i64, i64),
    Text(String),
    Named { numbers: BTreeMap<u16, f32> },
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
struct Flat {
    name: String,
    #[serde(flatten)]
    slot: Slot,
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Coin {
    Gold,
    Silver,
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
struct Nothing;

#[test]
fn floats_are_exact_and_may_be_no_numbers() {
    same(47_452.0 / 4_924.0, "9.636880584890333");
    same((f64::NAN, f64::INFINITY, f64::NEG_INFINITY), r#"["NaN","Infinity","-Infinity"]"#);
    same(
        (-0.0, f64::MAX, f64::MIN_POSITIVE, 5e-324),
        "[-0.0,1.7976931348623157e+308,2.2250738585072014e-308,5e-324]",
    );
    same((0.1f32, f32::NAN, 7.038_531e-26_f32, f32::MAX), r#"[0.1,"NaN",7.038531e-26,3.4028235e+38]"#);
    same((Some(f64::NAN), Some(f64::INFINITY), None::<f64>), r#"["NaN","Infinity",null]"#);
}

/// JavaScript and readers of protobuf make an f64 of every number first.
#[test]
fn small_floats_are_sent_so_that_a_detour_changes_nothing() {
    let sent = |n: f32| millet_codec::json::write(&n, millet_codec::json::Form::Sent);
    for (n, wanted) in
        [(0.1, "0.1"), (f32::MAX, "3.4028234663852886e+38"), (f32::MIN, "-3.4028234663852886e+38")]
    {
        assert_eq!(sent(n).expect("a number"), wanted);
    }
    let halfway = 7.038_531e-26_f32;
    let read: f64 = sent(halfway).expect("a number").parse().expect("one");
    assert_eq!((read as f32).to_bits(), halfway.to_bits());
}

#[test]
fn what_is_null_itself_differs_from_none() {
    same((Some(()), None::<()>, Some(Nothing)), r#"[{"$some":null},null,{"$some":null}]"#);
    same([Some(Some(1)), Some(None), None], r#"[1,{"$some":null},null]"#);
    same(
        [Some(Some(Some(1))), Some(Some(None)), Some(None), None],
        r#"[1,{"$some":{"$some":null}},{"$some":null},null]"#,
    );
    same(
        Some(BTreeMap::from([("$some", ())].map(|(k, v)| (k.to_owned(), v)))),
        r#"{"$some":{"$some":null}}"#,
    );
    same(Some(serde_json::Value::Null), r#"{"$some":null}"#);
}

#[test]
fn integers_texts_and_keys_of_every_kind() {
    same(
        (u64::MAX, i64::MIN, u128::MAX, i128::MIN),
        "[18446744073709551615,-9223372036854775808,340282366920938463463374607431768211455,-170141183460469231731687303715884105728]",
    );
    same(
        ('\0', '"', '\\', '𝄞', "\u{7f}\u{2028}\t".to_owned()),
        "[\"\\u0000\",\"\\\"\",\"\\\\\",\"𝄞\",\"\u{7f}\u{2028}\\t\"]",
    );
    same(
        BTreeMap::from([(i128::MIN, ()), (-1, ())]),
        r#"{"-170141183460469231731687303715884105728":null,"-1":null}"#,
    );
    same(BTreeMap::from([(true, 'a'), (false, 'b')]), r#"{"false":"b","true":"a"}"#);
    same(BTreeMap::from([(Coin::Gold, 1)]), r#"{"Gold":1}"#);
    same((BTreeMap::<u8, u8>::new(), Vec::<u8>::new(), String::new(), [(); 0]), r#"[{},[],"",[]]"#);
    same(serde_bytes::ByteBuf::from([0, 255]), "[0,255]");
    same(
        (Duration::MAX, Duration::ZERO),
        r#"[{"secs":18446744073709551615,"nanos":999999999},{"secs":0,"nanos":0}]"#,
    );
}

/// serde reads these as anything first, and finds out later what they were to be.
#[test]
fn enums_without_outer_tags_carry_numbers_as_keys_and_odd_floats() {
    same(Slot::Bag { items: [(7, 1)].into(), rate: 0.5 }, r#"{"kind":"Bag","items":{"7":1},"rate":0.5}"#);
    same(Slot::Bag { items: [].into(), rate: f64::NAN }, r#"{"kind":"Bag","items":{},"rate":"NaN"}"#);
    same(
        Slot::Shelf { names: [("7".into(), 1)].into(), numbers: [].into(), small: 0.5 },
        r#"{"kind":"Shelf","names":{"7":1},"numbers":{},"small":0.5}"#,
    );
    // Both kinds of keys: what is text is written so that nobody takes it for a number. It is the same JSON.
    let both = Slot::Shelf { names: [("2024".into(), 1)].into(), numbers: [(-7, 2)].into(), small: 0.1 };
    same(both, r#"{"kind":"Shelf","names":{"\u0032024":1},"numbers":{"-7":2},"small":0.10000000149011612}"#);
    same(Loose::Named { numbers: [(7, f32::INFINITY)].into() }, r#"{"numbers":{"7":"Infinity"}}"#);
    let slot = Slot::Bag { items: [(1, 1)].into(), rate: f64::NEG_INFINITY };
    same(
        Flat { name: "NaN".into(), slot },
        r#"{"name":"NaN","kind":"Bag","items":{"1":1},"rate":"-Infinity"}"#,
    );
}

#[test]
fn what_has_no_order_is_the_same_in_any() {
    let (map, set): (HashMap<u32, String>, HashSet<u64>) =
        ((0..100).map(|n| (n, n.to_string())).collect(), (0..100).collect());
    let (_, back) = kept(&(map.clone(), set.clone())).expect("carried");
    assert_eq!(back, (map, set));
}

/// Two levels of JSON for each answer. The stack of a test's thread would not last in a build without
/// optimisation.
#[test]
fn deep_values_are_carried_up_to_the_limit_and_refused_beyond() {
    let deep =
        |answers: usize| (1..answers).fold(Thread::default(), |thread, _| Thread { answers: vec![thread] });
    for answers in [70, 500] {
        let (_, back) = kept(&deep(answers)).expect("carried");
        assert!(back == deep(answers));
        let (_, back) = kept(&Slot::Thread(deep(answers))).expect("carried");
        assert!(back == Slot::Thread(deep(answers)));
    }
    let why = kept(&deep(501)).expect_err("too deep");
    assert!(why.ends_with("lists and objects lie more than 1000 deep in one another"), "{why}");
    std::mem::forget(deep(100_000));
}

#[derive(Serialize, Deserialize, Debug, PartialEq, Default)]
struct Picky {
    #[serde(skip_serializing, default)]
    passing: u8,
    #[serde(skip_serializing_if = "is_zero", default = "three")]
    lives: u8,
    #[serde(deserialize_with = "low")]
    level: u8,
}
fn is_zero(n: &u8) -> bool {
    *n == 0
}
fn three() -> u8 {
    3
}
fn low<'de, D: serde::Deserializer<'de>>(d: D) -> Result<u8, D::Error> {
    let level = u8::deserialize(d)?;
    if level < 100 { Ok(level) } else { Err(serde::de::Error::custom("a level is below 100")) }
}

#[derive(Serialize, Deserialize, Debug)]
struct Forgetful {
    #[serde(skip_serializing)]
    #[expect(dead_code, reason = "only read")]
    gold: u8,
}

/// JSON as it is: speaks as serde_json's `RawValue` does, which is a feature of its own.
#[derive(Debug)]
struct Raw(String);
const RAW: &str = "$serde_json::private::RawValue";
impl Serialize for Raw {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut raw = to.serialize_struct(RAW, 1)?;
        raw.serialize_field(RAW, &self.0)?;
        raw.end()
    }
}
impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Text;
        impl<'de> serde::de::Visitor<'de> for Text {
            type Value = Raw;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("any JSON")
            }
            fn visit_map<A: serde::de::MapAccess<'de>>(self, mut raw: A) -> Result<Raw, A::Error> {
                let (name, json): (String, String) = raw.next_entry()?.expect("one field");
                assert_eq!(name, RAW);
                Ok(Raw(json))
            }
        }
        from.deserialize_newtype_struct(RAW, Text)
    }
}

#[test]
fn raw_json_stays_as_it_is() {
    let json = |json: &str| Raw(json.into());
    same(
        (json(r#"{"a": [1, "\u0041"], "b":{}}"#), vec![json("1e2"), json("null")], 7),
        r#"[{"a": [1, "\u0041"], "b":{}},[1e2,null],7]"#,
    );
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(untagged)]
enum Twin {
    Small(u8),
    Large(u64),
}

#[test]
fn what_would_not_come_back_is_refused_with_its_path() {
    let why = |value: Picky| kept(&BTreeMap::from([("hero".to_owned(), [value])])).expect_err("refused");
    let picky = |lives, level| Picky { passing: 0, lives, level };
    assert!(kept(&picky(1, 99)).is_ok());
    assert_eq!(why(picky(0, 99)), "field hero[0].lives: is not written, and read back as 3");
    assert_eq!(why(picky(1, 100)), "field hero[0].level: would not be read back: a level is below 100");
    let why = kept(&Forgetful { gold: 1 }).expect_err("refused");
    assert_eq!(why, "would not be read back: gold is not written; give it #[serde(default)]");
    let why = kept(&[Twin::Small(7), Twin::Large(7)]).expect_err("refused");
    assert_eq!(why, "is read back as another variant: an enum without tags takes the first one that fits");
    let why = kept(&BTreeMap::from([((1, 2), 3)])).expect_err("refused");
    assert!(why.contains("keep a list of pairs"), "{why}");
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
struct Odd {
    float: f64,
    small: f32,
    wide: (u64, i64, u128, i128),
    text: String,
    letter: char,
    nested: Option<Option<Option<u8>>>,
    unit: Option<()>,
    keys: BTreeMap<i64, f32>,
    slot: Slot,
    loose: Vec<Loose>,
    set: HashSet<String>,
    bytes: serde_bytes::ByteBuf,
    coins: BTreeMap<Coin, Result<u8, String>>,
}

fn odd_text() -> impl Strategy<Value = String> {
    let known = ["", "NaN", "-Infinity", "7", "-7", "1.5", "true", "null", "$some", "\u{0}", "\"\\\u{1f}é𝄞"];
    prop_oneof![prop::sample::select(known.to_vec()).prop_map(str::to_owned), any::<String>()]
}
fn odd_f64() -> impl Strategy<Value = f64> {
    prop_oneof![
        any::<u64>().prop_map(f64::from_bits),
        (any::<i32>(), 1..9999).prop_map(|(a, b)| f64::from(a) / f64::from(b))
    ]
}
fn odd_f32() -> impl Strategy<Value = f32> {
    any::<u32>().prop_map(f32::from_bits)
}
fn slot() -> impl Strategy<Value = Slot> {
    let small = prop::collection::btree_map(any::<u32>(), any::<u32>(), 0..3);
    let names = prop::collection::btree_map(odd_text(), any::<u8>(), 0..3);
    let numbers = prop::collection::btree_map(any::<i64>(), any::<u8>(), 0..3);
    prop_oneof![
        Just(Slot::Empty),
        (small, odd_f64()).prop_map(|(items, rate)| Slot::Bag { items, rate }),
        (names, numbers, odd_f32()).prop_map(|(names, numbers, small)| Slot::Shelf { names, numbers, small }),
        (0..20usize)
            .prop_map(|n| Slot::Thread((0..n).fold(Thread::default(), |t, _| Thread { answers: vec![t] }))),
    ]
}
fn loose() -> impl Strategy<Value = Loose> {
    prop_oneof![
        any::<u8>().prop_map(Loose::Number),
        any::<(i64, i64)>().prop_map(|(a, b)| Loose::Pair(a, b)),
        odd_text().prop_map(Loose::Text),
        prop::collection::btree_map(any::<u16>(), odd_f32(), 0..3)
            .prop_map(|numbers| Loose::Named { numbers }),
    ]
}
fn odd() -> impl Strategy<Value = Odd> {
    let coin = prop_oneof![Just(Coin::Gold), Just(Coin::Silver)];
    let coins = prop::collection::btree_map(
        coin,
        prop_oneof![any::<u8>().prop_map(Ok), odd_text().prop_map(Err)],
        0..3,
    );
    let (keys, set) = (
        prop::collection::btree_map(any::<i64>(), odd_f32(), 0..4),
        prop::collection::hash_set(odd_text(), 0..4),
    );
    (
        (
            odd_f64(),
            odd_f32(),
            any::<(u64, i64, u128, i128)>(),
            odd_text(),
            any::<char>(),
            any::<Option<Option<Option<u8>>>>(),
            any::<Option<()>>(),
        ),
        (keys, slot(), prop::collection::vec(loose(), 0..4), set, any::<Vec<u8>>(), coins),
    )
        .prop_map(
            |((float, small, wide, text, letter, nested, unit), (keys, slot, loose, set, bytes, coins))| {
                Odd {
                    float,
                    small,
                    wide,
                    text,
                    letter,
                    nested,
                    unit,
                    keys,
                    slot,
                    loose,
                    set,
                    bytes: bytes.into(),
                    coins,
                }
            },
        )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3_000, ..ProptestConfig::default() })]

    /// Saved and then the same; or refused, which nothing here has to be.
    #[test]
    fn odd_values_come_back(value in odd()) {
        let (json, back) = kept(&value).map_err(TestCaseError::fail)?;
        // Sets list their items in any order.
        prop_assert_eq!(&back.set, &value.set);
        let shown = |odd: &Odd| format!("{:?}", Odd { set: HashSet::new(), ..odd.clone() });
        prop_assert_eq!(shown(&back), shown(&value), "{}", json);
    }
}
