//! Writes a request for the audit, with the contract's field names: `name: {type: "game.Hero", key: "7"}`.
//!
//! Protobuf's own text format would hide non-ASCII keys in escapes, and leave out shard 0.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, DynamicMessage, Kind, ReflectMessage as _, Value};

/// The descriptors of all contracts.
pub(crate) static CONTRACTS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(millet_proto::DESCRIPTORS).expect("the build wrote its own descriptors")
});

/// `name` is the full name of the `encoded` message.
pub(super) fn request_text(name: &str, encoded: &[u8]) -> String {
    let message = CONTRACTS.get_message_by_name(name).and_then(|of| DynamicMessage::decode(of, encoded).ok());
    message.map_or_else(|| name.to_owned(), |message| fields(&message))
}

/// Leaves out what is absent, empty or false.
fn fields(message: &DynamicMessage) -> String {
    let descriptor = message.descriptor();
    let shown = descriptor.fields().filter_map(|field| {
        let value = message.get_field(&field);
        let is_number = matches!(*value, Value::U32(_) | Value::U64(_)) && !field.supports_presence();
        let is_shown = is_number || message.has_field(&field);
        is_shown.then(|| format!("{}: {}", field.name(), text(&value, &field.kind())))
    });
    Vec::from_iter(shown).join(", ")
}

fn text(value: &Value, kind: &Kind) -> String {
    match value {
        Value::String(string) => format!("{string:?}"),
        Value::Bytes(bytes) => format!("{:?}", String::from_utf8_lossy(bytes)),
        Value::Message(message) => format!("{{{}}}", fields(message)),
        Value::List(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(|item| text(item, kind))).join(", "))
        }
        Value::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|of| of.get_value(*number));
            known.map_or_else(|| number.to_string(), |known| known.name().to_owned())
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use millet_proto::admin::{GrainName, SetStateRequest};
    use prost::{Message as _, Name as _};

    use super::*;

    #[test]
    fn a_request_is_one_line_with_the_names_of_its_contract() {
        let request = SetStateRequest {
            name: Some(GrainName { r#type: "game.Hero".into(), key: "英雄\"\n".into() }),
            value: "6 bytes".into(),
            if_version: Some(0),
            ..SetStateRequest::default()
        };
        assert_eq!(
            request_text(&SetStateRequest::full_name(), &request.encode_to_vec()),
            r#"name: {type: "game.Hero", key: "英雄\"\n"}, value: "6 bytes", if_version: 0"#
        );
    }
}
