//! Odd values as arguments and results, through JSON and in binary, for interfaces from Rust and from `.proto`:
//! what a caller sends is what the grain reads, and what it answers is what the caller reads and can send again.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_client::codec;
use millet_core::{BoxFuture, Call, Caller, KeyKind, MethodId, MethodInfo, Outcome, ServiceInfo};
use millet_ports::api::{Interfaces, JsonCall, JsonCaller};
use proptest::prelude::*;
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MapKey, Value,
    prost::Message as _,
    prost_types::{
        DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet, MessageOptions,
        MethodDescriptorProto, ServiceDescriptorProto, field_descriptor_proto::Label,
    },
};
use serde::{Deserialize, Serialize};

use crate::api::common::{Counting, ECHO, TestClock};

const ODD: ServiceInfo = ServiceInfo {
    name: "test.Odd",
    keys: KeyKind::Int,
    methods: &[MethodInfo { name: "same", id: MethodId::of("same"), shared: true, idempotent: true }],
    descriptors: None,
    arguments: &[&["value"]],
    outside: &[],
};

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
struct Odd {
    id: u64,
    change: i64,
    rate: f64,
    wide: (u128, i128),
    small: f32,
    name: String,
    seal: Vec<u8>,
    maybe: Option<f64>,
    keys: BTreeMap<u64, Vec<i64>>,
    coin: Coin,
    order: Order,
}
#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
enum Coin {
    Gold,
    Of { worth: u64 },
}
#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
#[serde(tag = "kind")]
enum Order {
    Buy { item: u64, prices: BTreeMap<u32, f64> },
}

/// As generated code reads arguments.
#[derive(Deserialize)]
struct Wire {
    value: Option<Odd>,
}

/// Answers with what it has read.
struct Same;
impl Caller for Same {
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome> {
        let answer = match call.target.ty.as_str() {
            "test.Odd" => {
                let read = codec::decode_named::<Wire>(&call.args, "test.Odd.same")
                    .map_err(|e| millet_core::CallError::Platform(e.into()));
                read.and_then(|wire| {
                    codec::encode_named_value(Ok(wire.value.expect("it must be there")), "test.Odd.same")
                })
            }
            _ => Ok(call.args),
        };
        Box::pin(std::future::ready(answer))
    }
}

static INTERFACES: LazyLock<Arc<Interfaces>> = LazyLock::new(|| {
    let every = ServiceInfo {
        name: "odd.Every",
        methods: const { &[MethodInfo { name: "Same", id: MethodId::of("Same"), shared: true, idempotent: true }] },
        descriptors: Some(&EVERY),
        arguments: &[],
        ..ODD
    };
    Arc::new(Interfaces::new([ODD, ECHO, every]).expect("good"))
});

fn call(service: &str, method: &str, args: &str) -> Result<String, String> {
    let caller = JsonCaller::new(
        INTERFACES.clone(),
        Arc::new(Same),
        Arc::new(TestClock(Instant::now())),
        Arc::new(Counting::default()),
    );
    let call = JsonCall { service, key: "1", method, args, timeout: Duration::from_secs(5) };
    caller.call(call).now_or_never().expect("answers at once").map_err(|e| e.to_string())
}

/// A contract with a field of each scalar type, alone, repeated and as the value of a map, and with wrappers.
static EVERY: LazyLock<Vec<u8>> = LazyLock::new(|| {
    const MESSAGE: i32 = 11;
    // Numbers of `FieldDescriptorProto.Type`; 10 and 11 are groups and messages.
    let scalars = (1..=18).filter(|ty| ![10, MESSAGE, 14].contains(ty));
    let keys = [3, 4, 5, 8, 9, 13];
    let mut all = DescriptorProto { name: Some("All".into()), ..Default::default() };
    let field =
        |name: String, number: usize, label: Label, ty: i32, of: Option<String>| FieldDescriptorProto {
            name: Some(name),
            number: i32::try_from(number).ok(),
            label: Some(label.into()),
            r#type: Some(ty),
            type_name: of,
            ..Default::default()
        };
    let mut add = |label, ty, of| {
        let number = all.field.len() + 1;
        all.field.push(field(format!("f{number}"), number, label, ty, of));
    };
    for (n, ty) in scalars.enumerate() {
        add(Label::Optional, ty, None);
        add(Label::Repeated, ty, None);
        add(Label::Repeated, MESSAGE, Some(format!(".odd.All.M{ty}Entry")));
        all.nested_type.push(DescriptorProto {
            name: Some(format!("M{ty}Entry")),
            field: vec![
                field("key".into(), 1, Label::Optional, keys[n % keys.len()], None),
                field("value".into(), 2, Label::Optional, ty, None),
            ],
            options: Some(MessageOptions { map_entry: Some(true), ..Default::default() }),
            ..Default::default()
        });
    }
    for wrapper in ["DoubleValue", "FloatValue", "UInt64Value", "StringValue", "BytesValue"] {
        add(Label::Optional, MESSAGE, Some(format!(".google.protobuf.{wrapper}")));
    }
    let method = MethodDescriptorProto {
        name: Some("Same".into()),
        input_type: Some(".odd.All".into()),
        output_type: Some(".odd.All".into()),
        ..Default::default()
    };
    let wrappers = "google/protobuf/wrappers.proto";
    let file = FileDescriptorProto {
        name: Some("odd.proto".into()),
        package: Some("odd".into()),
        syntax: Some("proto3".into()),
        dependency: vec![wrappers.into()],
        message_type: vec![all],
        service: vec![ServiceDescriptorProto {
            name: Some("Every".into()),
            method: vec![method],
            ..Default::default()
        }],
        ..Default::default()
    };
    let known = DescriptorPool::global().get_file_by_name(wrappers).expect("well known");
    FileDescriptorSet { file: vec![known.file_descriptor_proto().clone(), file] }.encode_to_vec()
});

/// A value of that kind. JSON has one `NaN`, and proto3 one zero.
fn of_kind(kind: &Kind, bits: u64, text: &str) -> Value {
    let float = f64::from_bits(bits);
    let small = f32::from_bits(bits as u32);
    match kind {
        Kind::Double => Value::F64(if float.is_nan() { f64::NAN } else { float + 0.0 }),
        Kind::Float => Value::F32(if small.is_nan() { f32::NAN } else { small + 0.0 }),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(bits as i32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(bits as i64),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(bits as u32),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(bits),
        Kind::Bool => Value::Bool(bits % 2 == 1),
        Kind::String => Value::String(text.into()),
        Kind::Bytes => Value::Bytes(bits.to_le_bytes().to_vec().into()),
        Kind::Enum(_) => Value::EnumNumber(0),
        Kind::Message(wrapper) => {
            let mut message = DynamicMessage::new(wrapper.clone());
            let inner = wrapper.get_field(1).expect("its value");
            message.set_field(&inner, of_kind(&inner.kind(), bits, text));
            Value::Message(message)
        }
    }
}

fn as_key(value: Value) -> MapKey {
    match value {
        Value::Bool(key) => MapKey::Bool(key),
        Value::I32(key) => MapKey::I32(key),
        Value::I64(key) => MapKey::I64(key),
        Value::U32(key) => MapKey::U32(key),
        Value::U64(key) => MapKey::U64(key),
        Value::String(key) => MapKey::String(key),
        other => panic!("no key: {other:?}"),
    }
}

fn floats() -> impl Strategy<Value = f64> {
    prop_oneof![
        any::<u64>().prop_map(f64::from_bits),
        (any::<i32>(), 1..9999).prop_map(|(a, b)| f64::from(a) / f64::from(b))
    ]
}
fn odd() -> impl Strategy<Value = Odd> {
    let keys = prop::collection::btree_map(any::<u64>(), prop::collection::vec(any::<i64>(), 0..3), 0..3);
    let coin = prop_oneof![Just(Coin::Gold), any::<u64>().prop_map(|worth| Coin::Of { worth })];
    let prices = prop::collection::btree_map(any::<u32>(), floats(), 0..3);
    let order = (any::<u64>(), prices).prop_map(|(item, prices)| Order::Buy { item, prices });
    let numbers = (
        any::<u64>(),
        any::<i64>(),
        floats(),
        any::<u32>().prop_map(f32::from_bits),
        prop::option::of(floats()),
    );
    (numbers, any::<String>(), any::<Vec<u8>>(), keys, coin, order, any::<(u128, i128)>()).prop_map(
        |((id, change, rate, small, maybe), name, seal, keys, coin, order, wide)| Odd {
            wide,
            id,
            change,
            rate,
            small,
            name,
            seal,
            maybe,
            keys,
            coin,
            order,
        },
    )
}

/// `Debug` shows `NaN` and `-0.0`.
fn same(left: &Odd, right: &Odd) -> Result<(), TestCaseError> {
    prop_assert_eq!(format!("{left:?}"), format!("{right:?}"));
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]

    #[test]
    fn rust_first_values_come_back_through_json_and_in_binary(odd in odd()) {
        #[derive(Serialize)]
        struct Args<'a> { value: &'a Odd }
        let bytes = codec::encode_named(&Args { value: &odd }, "test").expect("small");
        same(&codec::decode_named::<Wire>(&bytes, "test").expect("readable").value.expect("there"), &odd)?;

        let json = millet_codec::json::write(&odd, millet_codec::json::Form::Sent).expect("has a form");
        let answer = call("test.Odd", "same", &format!("{{\"value\":{json}}}")).map_err(TestCaseError::fail)?;
        same(&millet_codec::json::parse(&answer).expect("readable"), &odd)?;
        // And what was answered can be sent.
        let again = call("test.Odd", "same", &format!("{{\"value\":{answer}}}"));
        prop_assert_eq!(again.as_ref(), Ok(&answer));
        // A reader whose numbers are all floats finds the integers it was told.
        let rounded = serde_json::from_str::<serde_json::Value>(&answer).expect("JSON");
        let id = rounded["id"].as_str().map_or_else(|| rounded["id"].as_f64().map(|n| n as u64), |text| text.parse().ok());
        prop_assert_eq!(id, Some(odd.id));
    }

    #[test]
    fn contract_first_values_come_back_through_json(force: i64, seal: Vec<u8>, at: String, runes in prop::collection::btree_map(any::<String>(), any::<i32>(), 0..3)) {
        use base64::Engine as _;
        let seal = base64::prelude::BASE64_STANDARD.encode(seal);
        let sent = serde_json::json!({ "force": force.to_string(), "seal": seal, "at": at, "runes": runes, "stance": "STANCE_LOW", "path": [] });
        let answer = call("arena.Echo", "Say", &sent.to_string()).map_err(TestCaseError::fail)?;
        prop_assert_eq!(serde_json::from_str::<serde_json::Value>(&answer).expect("JSON"), sent);
    }

    #[test]
    fn contract_first_values_of_every_kind_come_back(parts in prop::collection::vec((floats().prop_map(f64::to_bits), any::<String>()), 1..9)) {
        let pool = DescriptorPool::decode(&EVERY[..]).expect("a contract");
        let ty = pool.get_message_by_name("odd.All").expect("in it");
        let mut sent = DynamicMessage::new(ty.clone());
        for (field, (bits, text)) in ty.fields().zip(parts.iter().cycle()) {
            let value = match field.kind() {
                Kind::Message(entry) if field.is_map() => {
                    let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
                        .map(|part| of_kind(&part.kind(), *bits, text));
                    Value::Map(HashMap::from([(as_key(key), value)]))
                }
                kind if field.is_list() => Value::List(vec![of_kind(&kind, *bits, text); 2]),
                kind => of_kind(&kind, *bits, text),
            };
            sent.set_field(&field, value);
        }
        let json = millet_codec::json::write(&sent, millet_codec::json::Form::Sent).expect("has a form");
        let answer = call("odd.Every", "Same", &json).map_err(TestCaseError::fail)?;
        let read = DynamicMessage::deserialize(ty, &mut serde_json::Deserializer::from_str(&answer));
        prop_assert_eq!(read.expect("readable").encode_to_vec(), sent.encode_to_vec(), "{}", answer);
        prop_assert_eq!(call("odd.Every", "Same", &answer), Ok(answer), "what was answered can be sent");
    }
}

/// Once each of these was 0, or an answer about MessagePack.
#[test]
fn a_missing_null_or_wrong_argument_is_refused_by_name() {
    for (args, told) in [
        ("{}", "field value: is missing or null"),
        (r#"{"value":null}"#, "field value: is missing or null"),
        (r#"{"value":{"id":"five"}}"#, "field value.id: expected a number, found text \"five\""),
        (r#"{"value":{"id":1,"change":-2}}"#, "field value.rate is missing"),
        (r#"{"values":1}"#, "unknown field \"values\"; known: value"),
    ] {
        let why = call("test.Odd", "same", args).expect_err(args);
        assert!(why.contains(told), "{args}: {why}");
    }
}

/// A node of the release before sends what it read from JSON without a mark: as ever, without rules of its own.
#[test]
fn arguments_of_other_nodes_may_lack_fields() {
    let wire = codec::decode_named::<Wire>(&Bytes::from_static(&[0x80]), "test").expect("an empty map");
    assert!(wire.value.is_none());
}
