//! `named` writes the bytes that rmp-serde writes, reads the values that it reads, and refuses what it refuses.

use std::{collections::BTreeMap, fmt, marker::PhantomData, net::IpAddr};

use millet_codec::json::named::{self, skipped};
use proptest::{collection::vec, prelude::*, sample::select};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, IgnoredAny, Visitor},
};
use serde_bytes::ByteBuf;

#[derive(Serialize, Deserialize, Debug)]
struct Pair {
    a: u8,
    #[serde(default)]
    b: Option<Newtype>,
}

#[derive(Serialize, Deserialize, Debug)]
struct Newtype(i16);

#[derive(Serialize, Deserialize, Debug)]
struct Unit;

#[derive(Serialize, Deserialize, Debug)]
#[serde(rename_all = "lowercase")]
enum Plain {
    A,
    B(u8),
    C(u8, bool),
    D { a: u8 },
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(tag = "a", rename_all = "lowercase")]
enum Tagged {
    A,
    B { b: u8 },
}

#[derive(Serialize, Deserialize, Debug)]
struct Flat {
    a: Option<u8>,
    #[serde(flatten)]
    rest: BTreeMap<i8, u8>,
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(rename = "_ExtStruct")]
struct Extension((i8, ByteBuf));

/// It ignores an error, so what follows it shows where the reader has stopped.
#[derive(Serialize, Debug)]
struct Lenient(Option<u8>);

impl<'de> Deserialize<'de> for Lenient {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(Self(u8::deserialize(from).ok()))
    }
}

/// Which method of a hand-written visitor was called, after it has asked for anything, a text, a number or a struct.
#[derive(Serialize, Debug)]
struct Offered<const ASKED: char>(String);

struct Recorder;

macro_rules! record {
    ($($function:ident($of:ty))*) => {$(
        fn $function<E>(self, value: $of) -> Result<String, E> {
            Ok(format!("{} {value:?}", stringify!($function)))
        }
    )*};
}

impl<'de> Visitor<'de> for Recorder {
    type Value = String;

    record! {
        visit_u8(u8) visit_u16(u16) visit_u32(u32) visit_u64(u64) visit_f32(f32) visit_f64(f64)
        visit_i8(i8) visit_i16(i16) visit_i32(i32) visit_i64(i64) visit_bool(bool)
        visit_borrowed_str(&'de str) visit_borrowed_bytes(&'de [u8])
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<String, D::Error> {
        <(i8, ByteBuf)>::deserialize(from).map(|pair| format!("{pair:?}"))
    }
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a scalar")
    }
}

impl<'de, const ASKED: char> Deserialize<'de> for Offered<ASKED> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        match ASKED {
            'a' => from.deserialize_any(Recorder),
            't' => from.deserialize_str(Recorder),
            'n' => from.deserialize_u32(Recorder),
            _ => from.deserialize_struct("", &[], Recorder),
        }
        .map(Self)
    }
}

/// A head with this length, in one of the widths that hold it. `markers` are those for 0, 1, 2 and 4 bytes of length.
fn head(markers: [Option<u8>; 4], length: usize, width: usize) -> Vec<u8> {
    let (width, marker) =
        (width..4).find_map(|width| Some((width, markers[width]?))).expect("the widest holds all");
    let length = u32::try_from(length).expect("short").to_be_bytes();
    match width {
        0 => vec![marker | length[3]],
        _ => [&[marker], &length[4 - (1 << (width - 1))..]].concat(),
    }
}

/// MessagePack that often fits the types above, also in the forms that no writer of ours chooses.
fn message() -> impl Strategy<Value = Vec<u8>> {
    let width = || prop_oneof![3 => Just(0), 1 => 0..4_usize];
    let data = move |markers, data: BoxedStrategy<Vec<u8>>| {
        (data, width()).prop_map(move |(data, width)| [head(markers, data.len(), width), data].concat())
    };
    let texts = [Some(0xa0), Some(0xd9), Some(0xda), Some(0xdb)];
    let name = move || data(texts, (b'a'..=b'e').prop_map(|letter| vec![letter]).boxed());
    let bytes = || prop_oneof![vec(0..3_u8, 0..5), vec(any::<u8>(), 0..3), vec(any::<u8>(), 16)].boxed();
    let scalar = prop_oneof![
        6 => select(&[0, 1, 2, 3, 0x7f, 0xc0, 0xc2, 0xc3, 0xe0, 0xff][..]).prop_map(|marker| vec![marker]),
        3 => (0xca..=0xd3_u8, any::<u64>(), 0..64_u32).prop_map(|(marker, bits, shift)| {
            [&[marker], &u64::to_be_bytes(bits >> shift)[8 - (1 << (marker & 3))..]].concat()
        }),
        2 => name(),
        1 => data(texts, bytes()),
        2 => data([None, Some(0xc4), Some(0xc5), Some(0xc6)], bytes()),
        1 => (any::<u8>(), bytes(), width()).prop_map(|(tag, data, width)| match (data.len(), width) {
            (fixed @ (1 | 2 | 4 | 16), 0) => [vec![0xd4 + fixed.ilog2() as u8, tag], data].concat(),
            (length, _) => [head([None, Some(0xc7), Some(0xc8), Some(0xc9)], length, width), vec![tag], data].concat(),
        }),
    ];
    let whole = scalar.prop_recursive(2, 8, 2, move |inner| {
        let member = (prop_oneof![3 => name(), 1 => inner.clone()], inner.clone());
        let members = vec(member.prop_map(|(key, value)| [key, value].concat()), 0..3);
        let list = (Just([Some(0x90), None, Some(0xdc), Some(0xdd)]), vec(inner, 0..4));
        let map = (Just([Some(0x80), None, Some(0xde), Some(0xdf)]), members);
        (prop_oneof![list, map], width()).prop_map(|((markers, parts), width)| {
            [head(markers, parts.len(), width), parts.concat()].concat()
        })
    });
    (whole, 0..8, any::<prop::sample::Index>(), any::<u8>()).prop_map(|(mut bytes, damage, at, byte)| {
        let at = at.index(bytes.len());
        match damage {
            0 => bytes[at] = byte,
            1 => bytes.truncate(at),
            _ => {}
        }
        bytes
    })
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    named::read(bytes, PhantomData).map_err(|e| e.to_string())
}

#[track_caller]
fn writes_the_same<T: Serialize>(value: &T) {
    assert_eq!(named::write(value).expect("written").bytes, rmp_serde::to_vec_named(value).expect("written"));
}

#[track_caller]
fn agrees<T: Serialize + DeserializeOwned + fmt::Debug>(bytes: &[u8]) {
    let (ours, theirs) = (read::<T>(bytes).ok(), rmp_serde::from_slice::<T>(bytes).ok());
    assert_eq!(format!("{ours:?}"), format!("{theirs:?}"), "{} from {bytes:x?}", std::any::type_name::<T>());
    ours.iter().for_each(writes_the_same);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    #[test]
    fn any_message_is_read_or_refused_as_by_rmp_serde(bytes in message()) {
        macro_rules! each {
            ($($of:ty),*) => { $(agrees::<$of>(&bytes);)* };
        }
        each!(bool, u8, i32, u64, i64, i128, u128, f32, f64, char, String, ByteBuf, (), Unit, Extension, IpAddr);
        each!(Pair, Plain, Tagged, Flat, Vec<Option<u8>>, Vec<u128>, (u8, Lenient, u8), BTreeMap<String, Plain>);
        each!(Offered<'a'>, Offered<'t'>, Offered<'n'>, serde_json::Value);
        prop_assert_eq!(read::<IgnoredAny>(&bytes).is_ok(), rmp_serde::from_slice::<IgnoredAny>(&bytes).is_ok());
    }
}

#[test]
fn a_visitor_that_asks_for_a_struct_may_take_a_scalar() {
    agrees::<Offered<'s'>>(b"\xa1a");
    assert_eq!(read::<Offered<'s'>>(b"\x07").unwrap().0, "visit_u64 7");
}

#[test]
fn numbers_and_lengths_are_written_in_the_same_widths() {
    struct Uncounted(usize);
    impl Serialize for Uncounted {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_seq((0..self.0).filter(|_| true))
        }
    }
    for n in (0..64).flat_map(|bits| [(1_u64 << bits) - 1, 1 << bits, (1 << bits) + 1]) {
        writes_the_same(&(n, n.cast_signed(), n.cast_signed().wrapping_neg()));
    }
    for length in [0, 1, 2, 3, 4, 8, 15, 16, 17, 31, 32, 255, 256, 65_535, 65_536] {
        let map = BTreeMap::from_iter((0..length).map(|key| (key, ())));
        let extension = Extension((-3, vec![7; length].into()));
        writes_the_same(&("x".repeat(length), vec![(); length], Uncounted(length), map, extension));
    }
}

#[test]
fn lists_may_be_as_deep_as_in_rmp_serde() {
    for levels in [1_023, 1_024] {
        let bytes = [vec![0x91; levels], vec![0]].concat();
        let both =
            || (read::<IgnoredAny>(&bytes).is_ok(), rmp_serde::from_slice::<IgnoredAny>(&bytes).is_ok());
        assert_eq!(named::reading(&bytes, both).unwrap(), (levels == 1_023, levels == 1_023));
    }
}

#[test]
fn an_error_has_the_path_of_its_field() {
    let error = |json| {
        let bytes = named::write(&millet_codec::json::Any(json)).unwrap().bytes;
        skipped::read(&bytes, PhantomData::<BTreeMap<String, Vec<Plain>>>).unwrap_err().to_string()
    };
    assert_eq!(error(r#"{"x":["a",{"d":{"a":"9"}}]}"#), "field x[1].d.a: expected a number, found text");
    assert_eq!(error(r#"{"x":[{"d":{}}]}"#), "field x[0].d.a is missing");
    assert_eq!(error(r#"{"x":["z"]}"#), r#"field x[0]: no variant "z"; known: a, b, c, d"#);
}
