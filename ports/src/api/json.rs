//! JSON to arguments and results to JSON: the proto3 mapping for contract-first interfaces, plain objects
//! for Rust-first ones (MessagePack with named fields).

use base64::Engine as _;
use bytes::Bytes;
use millet_codec::{
    json::{Copy, Form, parameters::Parameters, travel},
    stream::{Next, Page},
};
use millet_core::{AppError, ErrorKind};
use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions, prost::Message as _};
use serde::Serialize;
use serde_json::Value;

use crate::api::interfaces::{Method, Types};

impl Method {
    /// Arguments from a JSON object; empty text is an object without fields.
    ///
    /// # Errors
    /// `BadArgument` that names the field.
    pub(crate) fn args_from_json(&self, json: &str) -> Result<Bytes, ErrorKind> {
        // Editors put a byte order mark in front.
        let json = json.trim_start_matches('\u{feff}');
        let json = if json.trim().is_empty() { "{}" } else { json };
        let bad = |why: String| ErrorKind::BadArgument { why: format!("{}: {why}", self.info.name) };
        match &self.types {
            Types::Protobuf { input, .. } => message_from_json(input, json).map_err(bad),
            Types::Named(fields) => {
                let parameters = Parameters { names: fields, aliases: self.aliases };
                travel::pack_for(json, parameters).map(Bytes::from).map_err(|e| bad(e.to_string()))
            }
        }
    }

    /// The reverse. Fields with default values are left out, so that a small message stays small.
    pub(crate) fn args_to_json(&self, mut args: &[u8]) -> Result<String, ErrorKind> {
        let bad = |why: &dyn std::fmt::Display| ErrorKind::BadArgument {
            why: format!("{}: {why}", self.info.name),
        };
        match &self.types {
            _ if self.streams => Err(bad(&"a method that answers with a stream takes only JSON")),
            Types::Protobuf { input, .. } => set_fields_to_json(input, args).map_err(|e| bad(&e)),
            Types::Named(_) => {
                let read = millet_codec::json::named::reading(args, || {
                    millet_codec::json::write(
                        &Copy::new(&mut rmp_serde::Deserializer::new(&mut args)),
                        Form::Sent,
                    )
                });
                let json = read.flatten().map_err(|e| bad(&e))?;
                if args.is_empty() { Ok(json) } else { Err(bad(&"bytes follow the MessagePack map")) }
            }
        }
    }

    /// Protobuf arguments as [`Method::args_to_json`] spells them.
    pub(crate) fn respell(&self, json: &str) -> Result<Option<String>, ErrorKind> {
        let Types::Protobuf { input, .. } = &self.types else { return Ok(None) };
        set_fields_to_json(input, &self.args_from_json(json)?)
            .map(Some)
            .map_err(|why| ErrorKind::BadArgument { why })
    }

    /// A result as JSON.
    ///
    /// # Errors
    /// `Unknown`: the turn ran, but its result does not match the interface.
    pub(crate) fn result_to_json(&self, result: &[u8]) -> Result<String, ErrorKind> {
        if !self.streams {
            return self.value_to_json(result);
        }
        let page = Page::decode(Bytes::copy_from_slice(result))?
            .try_map(|item| self.value_to_json(&item), |next| self.next_to_json(&next))?;
        let next = if let Next::Call(args) = &page.next { args.as_str() } else { "null" };
        Ok(format!(
            r#"{{"items":[{}],"next":{next},"done":{}}}"#,
            page.items.join(","),
            page.next == Next::End
        ))
    }

    /// The same for one item of a stream, or the result of another method.
    pub(crate) fn value_to_json(&self, value: &[u8]) -> Result<String, ErrorKind> {
        let json = match &self.types {
            Types::Protobuf { output, .. } => message_to_json(output, value),
            Types::Named(_) => named_to_json(value),
        };
        json.map_err(|why| self.unreadable(&why))
    }

    /// The same for the arguments of a stream's next page.
    pub(crate) fn next_to_json(&self, args: &[u8]) -> Result<String, ErrorKind> {
        let json = match &self.types {
            Types::Protobuf { input, .. } => message_to_json(input, args),
            Types::Named(_) => named_to_json(args),
        };
        json.map_err(|why| self.unreadable(&why))
    }

    fn unreadable(&self, why: &str) -> ErrorKind {
        ErrorKind::Unknown { why: format!("{}: the result cannot be read: {why}", self.info.name) }
    }
}

/// An application's error as JSON.
pub(crate) fn error_to_json(error: &AppError) -> Value {
    match error {
        AppError::Refusal(r) => {
            let details = base64::prelude::BASE64_STANDARD.encode(&r.details);
            serde_json::json!({ "code": r.code, "message": r.message, "details": details })
        }
        AppError::Encoded(bytes) => named_to_json(bytes)
            .and_then(|json| serde_json::from_str(&json).map_err(|e| e.to_string()))
            .unwrap_or_else(|e| Value::String(format!("an error that cannot be read: {e}"))),
    }
}

fn message_from_json(ty: &MessageDescriptor, json: &str) -> Result<Bytes, String> {
    let mut input = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(ty.clone(), &mut input).map_err(|e| locate(ty, json, &e))?;
    input.end().map_err(|e| e.to_string())?;
    Ok(message.encode_to_vec().into())
}

/// Adds the field's path to an error. Parses again, so that only failures pay for tracking the path.
fn locate(ty: &MessageDescriptor, json: &str, plain: &serde_json::Error) -> String {
    let mut input = serde_json::Deserializer::from_str(json);
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(&mut input, &mut track);
    let failed = DynamicMessage::deserialize(ty.clone(), tracked).is_err();
    let path = track.path();
    if failed && path.iter().len() > 0 { format!("field {path}: {plain}") } else { plain.to_string() }
}

/// Fields with default values are written too: `{}` would tell a reader nothing.
pub(crate) fn message_to_json(ty: &MessageDescriptor, bytes: &[u8]) -> Result<String, String> {
    struct Whole(DynamicMessage);
    impl Serialize for Whole {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            self.0.serialize_with_options(to, &SerializeOptions::new().skip_default_fields(false))
        }
    }
    let message = DynamicMessage::decode(ty.clone(), bytes).map_err(|e| e.to_string())?;
    millet_codec::json::write(&Whole(message), Form::Sent).map_err(|e| e.to_string())
}

fn set_fields_to_json(ty: &MessageDescriptor, bytes: &[u8]) -> Result<String, String> {
    let message = DynamicMessage::decode(ty.clone(), bytes).map_err(|e| e.to_string())?;
    millet_codec::json::write(&message, Form::Sent).map_err(|e| e.to_string())
}

fn named_to_json(bytes: &[u8]) -> Result<String, String> {
    let from = &mut rmp_serde::Deserializer::from_read_ref(bytes);
    millet_codec::json::write(&Copy::new(from), Form::Sent).map_err(|e| e.to_string())
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use millet_core::{MethodId, MethodInfo};
    use prost_reflect::DescriptorPool;

    use super::*;

    /// The contract that stub-gen's golden file is made from.
    pub(crate) fn arena() -> DescriptorPool {
        let bytes = include_bytes!("../../../stub-gen/tests/golden/arena.descriptors.bin");
        DescriptorPool::decode(&bytes[..]).expect("a descriptor set")
    }

    fn method(types: Types) -> Method {
        Method {
            aliases: &[],
            key_of: None,
            callers: Default::default(),
            code_of: None,
            info: MethodInfo { name: "Strike", id: MethodId::of("Strike"), shared: false, idempotent: false },
            types,
            outside: false,
            streams: false,
        }
    }
    fn echo() -> Method {
        let ty = arena().get_message_by_name("arena.StrikeRequest").expect("in the set");
        method(Types::Protobuf { input: ty.clone(), output: ty })
    }

    const FULL: &str = r#"{"force":"-9007199254740993","seal":"AP8=","spot":{"x":-1,"y":2},"runes":{"ur":3},"stance":"STANCE_LOW","path":[{"x":1,"y":0}]}"#;

    #[test]
    fn binary_arguments_mean_the_same_as_their_json() {
        let (method, bytes) = (echo(), strike_bytes());
        assert_eq!(method.args_from_json(&method.args_to_json(&bytes).unwrap()).unwrap(), bytes);
        assert!(method.args_to_json(&bytes[..bytes.len() - 1]).is_err());
        assert!(Method { streams: true, ..method }.args_to_json(&bytes).is_err());
    }

    #[test]
    fn middleware_sees_one_spelling_of_protobuf() {
        for sent in [r#"{"force":7,"path":[]}"#, r#"{"force":"7"}"#] {
            assert_eq!(echo().respell(sent).unwrap().unwrap(), r#"{"force":"7"}"#);
        }
    }

    pub(crate) fn strike_bytes() -> Vec<u8> {
        echo().args_from_json(FULL).expect("good").to_vec()
    }

    /// int64 as text, bytes as base64, oneof, map, enum by name, nested and repeated messages.
    #[test]
    fn the_proto3_mapping_goes_both_ways() {
        let m = echo();
        for (json, wanted) in [
            (FULL, FULL),
            (
                r#"{"force": 5}"#,
                r#"{"force":"5","seal":"","runes":{},"stance":"STANCE_UNSPECIFIED","path":[]}"#,
            ),
            (
                r#"{"at":"x","stance":1}"#,
                r#"{"force":"0","seal":"","at":"x","runes":{},"stance":"STANCE_LOW","path":[]}"#,
            ),
            // The mapping says that the last of two counts.
            (
                r#"{"force": 4, "force": 5}"#,
                r#"{"force":"5","seal":"","runes":{},"stance":"STANCE_UNSPECIFIED","path":[]}"#,
            ),
            ("", r#"{"force":"0","seal":"","runes":{},"stance":"STANCE_UNSPECIFIED","path":[]}"#),
        ] {
            let bytes = m.args_from_json(json).unwrap_or_else(|e| panic!("{json}: {e}"));
            let back: Value =
                serde_json::from_str(&m.result_to_json(&bytes).expect("readable")).expect("json");
            assert_eq!(back, serde_json::from_str::<Value>(wanted).expect("json"), "{json}");
        }
    }

    #[test]
    fn wrong_json_is_refused_with_the_name_of_the_field() {
        let m = echo();
        for (json, named) in [
            (r#"{"forse": 1}"#, "forse"),
            (r#"{"spot": {"z": 1}}"#, "z"),
            (r#"{"at": "x", "spot": {}}"#, "aim"),
            (r#"{"force": "many"}"#, "field force:"),
            (r#"{"path": [{"x": 1}, {"x": "a"}]}"#, "field path[1].x:"),
            (r#"{"stance": "STANCE_SIDEWAYS"}"#, "STANCE_SIDEWAYS"),
            (r#"{"force": 1} x"#, "trailing"),
            ("\u{feff}{\"forse\": 1}", "forse"),
            ("[1]", "Strike"),
        ] {
            let error = m.args_from_json(json).expect_err(json);
            assert!(
                matches!(error, ErrorKind::BadArgument { .. }) && error.to_string().contains(named),
                "{json}: {error}"
            );
        }
    }

    #[test]
    fn named_arguments_are_objects_whose_fields_are_known() {
        #[derive(serde::Deserialize)]
        struct Seen {
            who: u64,
            score: i64,
            note: Option<String>,
        }
        let m = method(Types::Named(&["who", "score", "note"]));
        let bytes =
            m.args_from_json(r#"{"who": 18446744073709551615, "score": -3, "note": null}"#).expect("good");
        let seen: Seen = rmp_serde::from_slice(&bytes).expect("named fields");
        assert_eq!((seen.who, seen.score, seen.note), (u64::MAX, -3, None));
        let error = m.args_from_json(r#"{"scor": 3}"#).expect_err("a typing error").to_string();
        assert!(error.contains("unknown field \"scor\"; known: who, score, note"), "{error}");
        assert!(m.args_from_json("[7]").expect_err("no object").to_string().contains("one JSON object"));
        let error = m.args_from_json("// note\n{}").expect_err("a comment").to_string();
        assert!(error.contains("found \"// note"), "{error}");
    }

    #[test]
    fn the_refusal_of_deep_json_is_short_and_names_its_cause() {
        let deep = format!("{{\"who\":{}{}}}", "[".repeat(1001), "]".repeat(1001));
        let error = method(Types::Named(&["who"])).args_from_json(&deep).expect_err("too deep").to_string();
        assert!(error.len() < 300 && error.contains("more than 1000 deep"), "{error}");
    }

    /// MessagePack says more than JSON: integer map keys, bytes, numbers that are none.
    #[test]
    fn named_results_become_json_without_loss_of_meaning() {
        #[derive(serde::Serialize)]
        enum Kind {
            Plain,
            With { n: u8 },
        }
        let value = (
            BTreeMap::from([(7u64, "seven")]),
            f64::NAN,
            1.5f32,
            Option::<u8>::None,
            Kind::Plain,
            Kind::With { n: 1 },
        );
        let bytes = rmp_serde::to_vec_named(&value).expect("encoded");
        let json = method(Types::Named(&[])).result_to_json(&bytes).expect("readable");
        assert_eq!(json, r#"[{"7":"seven"},"NaN",1.5,null,"Plain",{"With":{"n":1}}]"#);
        assert_eq!(named_to_json(&[0xc4, 2, 0, 255]), Ok("\"AP8=\"".into()));
    }

    /// JavaScript and jq would name another entity.
    #[test]
    fn integers_that_readers_of_json_round_leave_as_text() {
        let ids = ((1u64 << 53) - 1, 1_000_000_000_000_000_001u64, i64::MIN, BTreeMap::from([(u64::MAX, 1)]));
        let json = named_to_json(&rmp_serde::to_vec_named(&ids).expect("encoded"));
        let wanted =
            r#"[9007199254740991,"1000000000000000001","-9223372036854775808",{"18446744073709551615":1}]"#;
        assert_eq!(json, Ok(wanted.into()));
    }

    /// As proto3 JSON has them, in wrappers too: a bare null would read as "not set".
    #[test]
    fn odd_floats_have_their_names_in_messages_both_ways() {
        let ty =
            DescriptorPool::global().get_message_by_name("google.protobuf.DoubleValue").expect("well known");
        let m = method(Types::Protobuf { input: ty.clone(), output: ty });
        for json in ["\"NaN\"", "\"Infinity\"", "\"-Infinity\"", "9.636880584890333"] {
            let bytes = m.args_from_json(json).unwrap_or_else(|e| panic!("{json}: {e}"));
            assert_eq!(m.result_to_json(&bytes).as_deref(), Ok(json));
        }
    }

    /// Each level doubles the quoting of a key: 275 bytes would take 33 MB, and 20 more a thousand times that.
    #[test]
    fn a_map_with_maps_as_keys_is_refused_and_takes_no_memory() {
        for head in [&[0x81][..], &[0x91]] {
            let bytes = [[0x81].repeat(300), head.to_vec(), vec![0xa1, b'"'], vec![0xc0; 400]].concat();
            let error = named_to_json(&bytes).expect_err("no JSON has such keys");
            assert!(error.contains("has no form in JSON"), "{error}");
        }
    }

    /// What a deep result costs is the stack of a thread of ours.
    #[test]
    fn a_result_nested_too_deep_is_refused() {
        let read = |bytes: Vec<u8>| std::thread::spawn(move || named_to_json(&bytes).map(|v| v.to_string()));
        for bytes in [[0x91].repeat(100_000), [0x81, 0xa1, b'k'].repeat(100_000)] {
            assert!(read(bytes).join().expect("the stack lasts").is_err());
        }
        let fits = [[0x91].repeat(100), vec![0xc0]].concat();
        assert!(read(fits).join().expect("the stack lasts").is_ok());
    }

    #[test]
    fn a_result_that_is_none_is_unknown_because_the_turn_ran() {
        let error = echo().result_to_json(&[0x12, 9]).expect_err("cut short");
        assert!(matches!(error, ErrorKind::Unknown { .. }));
    }

    #[test]
    fn application_errors_become_json() {
        let refusal =
            AppError::Refusal(millet_core::Refusal { code: 9, message: "closed".into(), details: vec![0] });
        assert_eq!(error_to_json(&refusal).to_string(), r#"{"code":9,"details":"AA==","message":"closed"}"#);
        let own = AppError::Encoded(
            rmp_serde::to_vec_named(&BTreeMap::from([("best", 3)])).expect("encoded").into(),
        );
        assert_eq!(error_to_json(&own).to_string(), r#"{"best":3}"#);
    }
}
