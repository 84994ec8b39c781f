//! Fingerprints of a value without its unknown fields, to recognise it after it has moved to another place.

use serde::Serialize;

use crate::json::{
    Copy, Error, Form, Written, ensure_stack,
    erased::Value,
    named,
    raw::{Inside, Node, members, parse},
    write,
};

/// A value as its type writes it, without unknown fields.
pub struct Known {
    /// Its JSON.
    pub json: String,
    /// Its digest, which is the same for equal values of one type.
    pub whole: u64,
    /// The fingerprint of its field `id`, if it is a struct that has one.
    pub id: Option<u64>,
    /// The fingerprint of its field `kind`, likewise.
    pub kind: Option<u64>,
}

impl Known {
    /// Describes a value.
    ///
    /// # Errors
    /// As [`write()`].
    pub fn of<T: Serialize>(value: &T) -> Result<Self, Error> {
        Self::new(value)
    }

    fn new(value: &dyn Value) -> Result<Self, Error> {
        let (Written { json, shapes }, whole) = (value.written(false)?, value.digest()?);
        let node = parse(&json)?;
        let [id, kind] = ["id", "kind"].map(|name| shapes.first(node.at).and(node.fingerprint_of(name)));
        Ok(Self { json, whole, id, kind })
    }
}

/// Whether `json` is an object with a member `id`. It needs no type, and most other texts are not parsed.
pub fn has_id(json: &[u8]) -> bool {
    let text = std::str::from_utf8(json).ok().filter(|text| text.contains("\"id\""));
    text.and_then(|text| members(text).ok()).is_some_and(|all| all.iter().any(|(name, _)| name == "id"))
}

/// Whether two texts are the same JSON. The order of an object's members does not count.
pub fn is_same(one: &str, other: &str) -> bool {
    matches!((parse(one), parse(other)), (Ok(one), Ok(other)) if one.fingerprint == other.fingerprint)
}

/// Whether a MessagePack `message` holds this JSON value, perhaps with further members. False for a value that serde
/// writes differently in the two encodings, such as an IP address.
pub fn is_in_message(json: &str, message: &[u8]) -> bool {
    let copy = || write(&Copy::new(&mut rmp_serde::Deserializer::from_read_ref(message)), Form::Stored);
    let Ok(Ok(message)) = named::reading(message, copy) else { return false };
    matches!((parse(&message), parse(json)), (Ok(message), Ok(wanted)) if holds(&message, &wanted))
}

fn holds(node: &Node<'_>, wanted: &Node<'_>) -> bool {
    if let (Inside::Object(_), Inside::Object(members)) = (&node.inside, &wanted.inside) {
        let found = node.by_name();
        if members
            .iter()
            .all(|m| found.get(&*m.name).is_some_and(|value| value.fingerprint == m.value.fingerprint))
        {
            return true;
        }
    }
    node.fingerprint == wanted.fingerprint
        || node.children().any(|child| ensure_stack(0, || holds(child, wanted)))
}
