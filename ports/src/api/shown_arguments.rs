//! The encoded arguments of a stored call as JSON, for operators.

use millet_codec::json::{Copy, Form};

use crate::api::{
    interfaces::{Interfaces, Types},
    json::message_to_json,
};

impl Interfaces {
    /// `None` if they cannot be read. MessagePack describes itself, so it is read even if the method is unknown.
    pub fn arguments_to_json(&self, service: &str, method: &str, mut args: &[u8]) -> Option<String> {
        if let Ok(Types::Protobuf { input, .. }) =
            self.by_name(service, method).map(|(_, method)| &method.types)
        {
            return message_to_json(input, args).ok();
        }
        let json =
            millet_codec::json::write(&Copy::new(&mut rmp_serde::Deserializer::new(&mut args)), Form::Sent);
        json.ok().filter(|json| args.is_empty() && json.starts_with(['{', '[']))
    }
}
