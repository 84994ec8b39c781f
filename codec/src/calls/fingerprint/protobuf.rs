//! The fingerprint of a protobuf message: prost's own encoding, with fields and the entries of maps in order.

use millet_core::{ErrorKind, marks::Fingerprint};
use prost::{
    DecodeError,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};

/// A field that holds messages. Generated code numbers the message types; the request's is 0.
pub struct Nested {
    /// The type that has the field.
    pub parent: u32,
    /// The field's number.
    pub field: u32,
    /// The type that it holds.
    pub child: u32,
    /// Whether the messages are the entries of a map.
    pub is_map: bool,
}

/// The field that names a request: its number, and the id of a request without it.
pub type IdField = (u32, &'static str);

/// The fingerprint of a contract-first method's request.
///
/// # Errors
/// `BadArgument` if `nested` does not describe the message.
pub fn of_message(
    message: &impl prost::Message,
    nested: &[Nested],
    id: Option<IdField>,
) -> Result<Fingerprint, ErrorKind> {
    let fields = fields(&mut &message.encode_to_vec()[..], 0, nested);
    let mut fields = fields.map_err(|e| ErrorKind::BadArgument { why: e.to_string() })?;
    let id = id.map(|(number, absent)| match fields.iter().position(|field| field.0 == number) {
        Some(at) => fields.remove(at).1,
        None => absent.into(),
    });
    Ok(Fingerprint { id, digest: Fingerprint::hash(&joined(&fields)) })
}

/// A number, and a value in canonical form.
type Field = (u32, Vec<u8>);

/// Reads a message or a group. prost has decoded it before, which bounds its depth.
fn fields(bytes: &mut &[u8], ty: u32, nested: &[Nested]) -> Result<Vec<Field>, DecodeError> {
    let find = |number| nested.iter().find(|n| (n.parent, n.field) == (ty, number));
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (number, wire) = decode_key(bytes)?;
        if wire == WireType::EndGroup {
            break;
        }
        let mut value = *bytes;
        skip_field(wire, number, bytes, DecodeContext::default())?;
        value = &value[..value.len() - bytes.len()];
        if wire == WireType::LengthDelimited {
            decode_varint(&mut value)?;
        }
        let value = match (find(number), wire) {
            (Some(inner), _) => joined(&fields(&mut value, inner.child, nested)?),
            (None, WireType::Varint) => decode_varint(&mut value)?.to_string().into(),
            (None, _) => value.into(),
        };
        all.push((number, value));
    }
    // The sort is stable, so a repeated field keeps its order.
    all.sort_by_key(|field| field.0);
    let repeated = all.chunk_by_mut(|a, b| a.0 == b.0);
    repeated.filter(|same| find(same[0].0).is_some_and(|n| n.is_map)).for_each(<[Field]>::sort);
    Ok(all)
}

fn joined(fields: &[Field]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (number, value) in fields {
        bytes.extend(number.to_le_bytes());
        bytes.extend((value.len() as u32).to_le_bytes());
        bytes.extend(value);
    }
    bytes
}
