//! The JSON form of one method or one protobuf message. The client port uses it.

use std::sync::OnceLock;

use bytes::Bytes;
use millet_core::{AppError, ErrorKind, MethodInfo};
use prost_reflect::{DescriptorPool, MessageDescriptor};

use crate::api::{Interfaces, interfaces::Method, json};

/// Converts one method's arguments from JSON, and its results to JSON.
#[derive(Debug)]
pub struct JsonMethod(Method);

impl JsonMethod {
    /// The form of `service`'s `method`.
    ///
    /// # Errors
    /// There is no such method.
    pub fn new(interfaces: &Interfaces, service: &str, method: &str) -> Result<Self, ErrorKind> {
        Ok(Self(interfaces.by_name(service, method)?.1.clone()))
    }

    /// The method's stored name, its id and its kind.
    pub fn info(&self) -> &MethodInfo {
        &self.0.info
    }

    /// Encodes arguments from a JSON object.
    ///
    /// # Errors
    /// `BadArgument` that names the field.
    pub fn arguments(&self, json: &str) -> Result<Bytes, ErrorKind> {
        self.0.args_from_json(json)
    }

    /// Arguments that a caller has encoded as protobuf or MessagePack, as the JSON that [`JsonMethod::arguments`] takes.
    ///
    /// # Errors
    /// `BadArgument`: they cannot be read, or the method answers with a stream.
    pub fn arguments_to_json(&self, arguments: &[u8]) -> Result<String, ErrorKind> {
        self.0.args_to_json(arguments)
    }

    /// Protobuf's JSON, which has several spellings, as [`JsonMethod::arguments_to_json`] spells it. `None` for other methods.
    ///
    /// # Errors
    /// `BadArgument` that names the field.
    pub fn respell(&self, json: &str) -> Result<Option<String>, ErrorKind> {
        self.0.respell(json)
    }

    /// An encoded result as JSON.
    ///
    /// # Errors
    /// `Unknown`: the result does not match the interface.
    pub fn result(&self, result: &[u8]) -> Result<String, ErrorKind> {
        self.0.result_to_json(result)
    }

    /// The method's own error as JSON.
    pub fn error(&self, error: &AppError) -> serde_json::Value {
        json::error_to_json(error)
    }
}

/// Writes protobuf messages of one type as JSON. Generated code keeps one for each event.
#[derive(Debug)]
pub struct JsonMessage {
    descriptors: &'static [u8],
    name: &'static str,
    found: OnceLock<Option<MessageDescriptor>>,
}

impl JsonMessage {
    /// For the message with this full name in a `FileDescriptorSet`.
    pub const fn new(descriptors: &'static [u8], name: &'static str) -> Self {
        Self { descriptors, name, found: OnceLock::new() }
    }

    /// The message in the proto3 mapping.
    ///
    /// # Errors
    /// The descriptor set does not describe the message.
    pub fn write(&self, message: &impl prost::Message) -> Result<String, String> {
        let find = || DescriptorPool::decode(self.descriptors).ok()?.get_message_by_name(self.name);
        match self.found.get_or_init(find) {
            Some(ty) => json::message_to_json(ty, &message.encode_to_vec()),
            None => Err(format!("the descriptor set has no message {}; build it anew", self.name)),
        }
    }
}
