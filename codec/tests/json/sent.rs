//! What was sent is taken back, also where serde buffers numbers as text beside real text.

use std::{cell::Cell, collections::BTreeMap, fmt::Debug};

use millet_codec::json::{Form, parse, quote_long_integers, travel, write};
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_bytes::ByteBuf;
use serde_json::Value;

const LONG: u64 = (1 << 60) + 1;

#[derive(Serialize, Deserialize, Debug, Clone)]
#[serde(tag = "type")]
enum Order {
    Give { item: u64, to: String },
    Swap { item: String, to: i64 },
    Aim { range: f64, note: Value },
    Pack { slots: BTreeMap<u32, String>, names: BTreeMap<String, u64> },
    Pairs { pairs: Vec<(u64, String)> },
    Loose { inner: Loose },
    Sign { item: ByteBuf, to: u64, seal: (String, Option<ByteBuf>) },
    All { orders: Vec<Order> },
}

#[derive(Serialize, Deserialize, Debug, Clone)]
#[serde(untagged)]
enum Loose {
    Named { id: String, count: u64 },
    Numbered { id: u64, label: String },
}

#[derive(Serialize, Deserialize, Debug)]
struct Flat<T> {
    price: u32,
    #[serde(flatten)]
    rest: T,
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(untagged)]
enum Either<A, B> {
    First(A),
    Second(B),
}

fn argument<T: DeserializeOwned>(json: &str) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Arguments<T> {
        value: Option<T>,
    }
    let packed = travel::pack(&format!(r#"{{"value":{json}}}"#), &["value"]).expect("an object");
    travel::unpack(&packed).map(|it: Arguments<T>| it.value.expect("it was sent")).map_err(|e| e.to_string())
}

/// `Debug` also compares `NaN`.
#[track_caller]
fn comes_back<T: Serialize + DeserializeOwned + Debug>(value: &T) {
    let json = write(value, Form::Sent).expect("it has a form");
    for read in [argument::<T>(&json), parse(&json).map_err(|e| e.to_string())] {
        assert_eq!(format!("{:?}", read.expect("it is taken back")), format!("{value:?}"));
    }
}

fn ids() -> impl Strategy<Value = u64> {
    prop_oneof![Just(LONG), 0..3_u64, any::<u64>()]
}

fn texts() -> impl Strategy<Value = String> {
    let words = prop::sample::select(&["NaN", "Infinity", "true", "1.5", "-0", "ada", "\"1\\"][..]);
    prop_oneof![ids().prop_map(|id| id.to_string()), words.prop_map(String::from)]
}

fn orders() -> impl Strategy<Value = Order> {
    let floats = prop::sample::select(&[f64::NAN, f64::INFINITY, 0.1, 1e20][..]);
    prop_oneof![
        (ids(), texts()).prop_map(|(item, to)| Order::Give { item, to }),
        (texts(), ids()).prop_map(|(item, to)| Order::Swap { item, to: to.cast_signed() }),
        (floats, texts()).prop_map(|(range, note)| Order::Aim { range, note: note.into() }),
        (btree_map(0..4_u32, texts(), 0..4), btree_map(texts(), ids(), 0..4))
            .prop_map(|(slots, names)| Order::Pack { slots, names }),
        vec((ids(), texts()), 0..4).prop_map(|pairs| Order::Pairs { pairs }),
        (texts(), ids()).prop_map(|(id, count)| Order::Loose { inner: Loose::Named { id, count } }),
        (ids(), texts()).prop_map(|(id, label)| Order::Loose { inner: Loose::Numbered { id, label } }),
    ]
}

fn signatures() -> impl Strategy<Value = Order> {
    let bytes = || vec(any::<u8>(), 0..7).prop_map(ByteBuf::from);
    (bytes(), ids(), (texts(), prop::option::of(bytes()))).prop_map(|(item, to, seal)| Order::Sign {
        item,
        to,
        seal,
    })
}

proptest! {
    #[test]
    fn bytes_come_back_beside_texts_and_numbers(orders in vec(prop_oneof![orders(), signatures()], 1..5)) {
        comes_back(&Flat { price: 1, rest: Order::All { orders } });
    }

    #[test]
    fn every_buffered_value_comes_back(orders in vec(orders(), 1..12)) {
        comes_back(&orders);
        comes_back(&Flat { price: 1, rest: Order::All { orders } });
    }

    #[test]
    fn quoting_gives_what_a_typed_sender_writes(orders in vec(orders(), 0..4), wide: i128, real: f64) {
        let [stored, sent] = [Form::Stored, Form::Sent].map(|form| write(&(&orders, wide, real), form).unwrap());
        prop_assert_eq!(quote_long_integers(&stored), &*sent);
        prop_assert_eq!(quote_long_integers(&sent), &*sent);
    }
}

#[test]
fn quoting_begins_at_2_to_the_53_wherever_the_number_stands() {
    for pad in (0..9).map(|count| " ".repeat(count)) {
        assert_eq!(
            quote_long_integers(&format!("{pad}9007199254740992")),
            format!("{pad}\"9007199254740992\"")
        );
    }
    for same in ["-9007199254740991", "9007199254740993.5", "[\"\\\"9007199254740993é\\", "00000000000000000"]
    {
        assert_eq!(quote_long_integers(same), same);
    }
}

#[test]
fn equal_ids_in_variants_of_an_untagged_enum_come_back() {
    let named = |id: u64, count| Loose::Named { id: id.to_string(), count };
    let numbered = Loose::Numbered { id: LONG, label: LONG.to_string() };
    let all = [named(LONG, LONG + 1), named(0, LONG), named(LONG, LONG), numbered];
    comes_back(&all.map(|inner| Order::Loose { inner }));
}

#[test]
fn a_flattened_option_keeps_its_large_numbers() {
    let flat = |item: u64| Flat { price: 1, rest: Some(Order::Give { item, to: item.to_string() }) };
    comes_back(&flat(LONG));
    comes_back(&Vec::from_iter((LONG..LONG + 300).map(flat)));
    comes_back(&(Order::Give { item: LONG, to: "5".into() }, flat(LONG)));
    comes_back(&(flat(LONG), Vec::from_iter((0..100).map(|_| Either::<u64, _>::Second("ada".to_owned())))));
    let pairs = (LONG..LONG + 30).map(|id| (id, id.to_string())).collect();
    comes_back(&Flat { price: 1, rest: Some(Order::Pairs { pairs }) });
    comes_back(&Flat { price: 1, rest: Some(BTreeMap::from([(LONG, 1)])) });
}

#[test]
fn a_text_that_a_later_variant_uses_stays_text() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(untagged)]
    enum Who {
        Id(u64),
        Name(String),
        Labelled { id: u64, label: String },
        Named { id: String },
        Nobody {},
    }
    comes_back(&[Who::Name(LONG.to_string()), Who::Named { id: LONG.to_string() }]);
    comes_back(&Flat { price: 1, rest: Some(BTreeMap::from([("who".to_owned(), Who::Name("123".into()))])) });
    comes_back(&Either::<BTreeMap<u32, u8>, _>::Second(BTreeMap::from([("7".to_owned(), 1)])));
}

#[test]
fn long_lists_and_maps_come_back() {
    let ids = || (LONG..LONG + 300).map(|id| (id, id.to_string()));
    let swap = |(to, item): (u64, _)| Order::Swap { item, to: to.cast_signed() };
    let gives = || ids().map(|(item, to)| Order::Give { item, to });
    comes_back(&Order::All { orders: gives().zip(ids().map(swap)).flat_map(<[_; 2]>::from).collect() });
    comes_back(&Order::Pairs { pairs: ids().collect() });
    comes_back(&BTreeMap::from_iter(ids().map(|(_, id)| format!("user{id}")).zip(gives())));
    comes_back(&Vec::from_iter(ids().map(|(id, label)| Loose::Numbered { id, label })));
    comes_back(&Flat { price: 1, rest: BTreeMap::from_iter(ids()) });
    comes_back(&Order::Pack {
        slots: (0..).zip(ids().map(|(_, text)| text)).collect(),
        names: ids().map(|(id, _)| (format!("user{id}"), id)).collect(),
    });
}

#[test]
fn a_small_number_as_text_is_taken_and_errors_name_the_real_fault() {
    let read = |members| argument::<Flat<Order>>(&format!(r#"{{"price":"1","type":"Give",{members}}}"#));
    assert!(matches!(read(r#""item":"5","to":"5""#).unwrap().rest, Order::Give { item: 5, to } if to == "5"));
    for (members, told) in [
        (r#""item":"5""#, "value.to is missing"),
        (r#""item":"-5","to":"""#, "found -5"),
        (r#""item":"five","to":"5""#, "found text \"five\""),
        (r#""item":"5","to":6"#, "expected text, found 6"),
    ] {
        let error = read(members).unwrap_err();
        assert!(error.contains(told), "{error}");
    }
}

#[test]
fn a_sender_cannot_cause_a_read_for_each_text() {
    thread_local!(static READS: Cell<usize> = const { Cell::new(0) });
    #[derive(Debug)]
    struct Counted;
    impl<'de> Deserialize<'de> for Counted {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            READS.set(READS.get() + 1);
            Vec::<Order>::deserialize(from).map(|_| Self)
        }
    }
    let pair = r#"{"item":"1","to":"1","type":"Give"},{"item":"1","to":"1","type":"Swap"}"#;
    // The budget, and a first and a last read for both the readable and the compact form.
    for (pairs, reads) in [(100, 128 + 4), (900, 17 + 4)] {
        let error = argument::<Counted>(&format!("[{}]", vec![pair; pairs].join(","))).unwrap_err();
        assert!(error.contains("send fewer at once"), "{error}");
        assert_eq!(READS.take(), reads);
    }
}

#[test]
fn base64_is_bytes_only_for_a_type_that_takes_no_text() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "kind")]
    enum Open {
        Move {
            path: Vec<ByteBuf>,
        },
        #[serde(other)]
        Unknown,
    }
    let bytes = || ByteBuf::from(*b"ada");
    comes_back(&Either::<u64, _>::Second(bytes()));
    comes_back(&Either::<_, ByteBuf>::First("YWRh".to_owned()));
    comes_back(&Either::<Vec<u8>, _>::Second("YWRh".to_owned()));
    comes_back(&Flat { price: 1, rest: Some(Open::Move { path: vec![bytes(); 2_000] }) });
    comes_back(&Flat { price: 1, rest: serde_json::json!({"names": ["YWRh", "Owls", "Bear"]}) });
}

#[test]
fn a_list_that_another_enum_has_refused_as_text_hides_no_bytes() {
    let list = || Either::<String, _>::Second(vec![true]);
    comes_back(&(list(), Either::<u64, _>::Second(ByteBuf::from(*b"ada"))));
    comes_back(&(list(), Either::<_, ByteBuf>::First("YWRh".to_owned())));
}

#[test]
fn bytes_and_texts_under_one_name_are_told_apart_or_refused() {
    let sign = Order::Sign { item: ByteBuf::from(*b"ada"), to: 1, seal: (String::new(), None) };
    let orders = [Order::Swap { item: "Owls".into(), to: 1 }, sign.clone()];
    let mixed = |count| Vec::from_iter(orders.iter().cycle().take(count).cloned());
    comes_back(&Vec::from_iter(mixed(20).into_iter().map(|rest| Flat { price: 1, rest })));
    comes_back(&Order::All { orders: vec![sign; 300] });
    let error = argument::<Vec<Order>>(&write(&mixed(300), Form::Sent).unwrap()).unwrap_err();
    assert!(error.contains("send fewer at once"), "{error}");
}
