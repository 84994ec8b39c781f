//! One line of an export: a state, a row, or the end of a table. Values are copied byte for byte. Pure.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Key, KeyKind,
    error::beginning,
    limits,
    store::{KeyPart, TableHeader},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::data::stores::{DEFAULT, Place};

/// Many readers of JSON round numbers from here on.
const ROUNDED: u64 = 1 << 53;

/// The kind of key of each type that the cluster knows.
pub(crate) type KeyKinds<'a> = &'a (dyn Fn(&GrainType) -> Option<KeyKind> + Sync);

/// What a line holds.
pub(crate) enum Item {
    State(Bytes),
    /// A key and a value.
    Row(Bytes, Bytes),
    /// Follows a table's rows, so that a file that was cut off cannot pass for a shorter table.
    End {
        row_count: u64,
        has_changed: bool,
    },
}

/// The line, with its line break.
pub(crate) fn encode(grain: &GrainId, place: &Place, item: &Item) -> String {
    let (ty, key, name) = (&grain.ty, json!(grain.key.to_string()), json!(place.name));
    let store =
        if place.store == DEFAULT { String::new() } else { format!(r#""store":{},"#, json!(place.store)) };
    let rest = match item {
        Item::State(value) => format!(r#""state":{name},{}"#, value_field(value)),
        Item::Row(key, value) => format!(r#""table":{name},{},{}"#, row_field(key), value_field(value)),
        Item::End { row_count, has_changed: false } => format!(r#""table":{name},"rows":{row_count}"#),
        Item::End { row_count, has_changed: true } => {
            format!(r#""table":{name},"rows":{row_count},"changed":true"#)
        }
    };
    format!("{{\"type\":\"{ty}\",\"key\":{key},{store}{rest}}}\n")
}

fn value_field(value: &[u8]) -> String {
    let comes_back = |text: &&str| {
        let object = format!(r#"{{"":{text}}}"#);
        !text.contains(['\n', '\r'])
            && matches!(millet_codec::json::members(&object).as_deref(), Ok([(_, read)]) if read == text)
    };
    match std::str::from_utf8(value).ok().filter(comes_back) {
        Some(text) => format!(r#""value":{text}"#),
        None => format!(r#""value_base64":"{}""#, BASE64_STANDARD.encode(value)),
    }
}

fn row_field(key: &[u8]) -> String {
    let (name, json) = row_key(key);
    format!(r#""{name}":{json}"#)
}

/// The name and the JSON of the field that holds a row's key.
pub(crate) fn row_key(key: &[u8]) -> (&'static str, String) {
    let shown = |part| match part {
        KeyPart::Text(text) => json!(text),
        KeyPart::Unsigned(number) if number < ROUNDED => json!(number),
        KeyPart::Negative(number) if number.unsigned_abs() < ROUNDED => json!(number),
        KeyPart::Unsigned(number) => json!({ "int": number.to_string() }),
        KeyPart::Negative(number) => json!({ "int": number.to_string() }),
    };
    match KeyPart::decode(key) {
        Some(parts) => ("row", parts.into_iter().map(shown).collect::<Value>().to_string()),
        None => ("row_base64", json!(BASE64_STANDARD.encode(key)).to_string()),
    }
}

/// Reads a line. An error says what to change.
pub(crate) fn decode(line: &str, kinds: KeyKinds<'_>) -> Result<(GrainId, Place, Item), String> {
    let mut fields = Fields::of(line)?;
    if fields.take("origin").is_some() {
        return Err("this milletctl cannot import reminders and messages; use one of 0.1.2 or later".into());
    }
    let grain = fields.grain(kinds)?;
    let store = fields.text("store")?.unwrap_or_else(|| DEFAULT.into());
    let (name, item) = match (fields.text("state")?, fields.text("table")?) {
        (Some(name), None) => (name, Item::State(fields.value()?)),
        (None, Some(name)) => (name, fields.row_or_end()?),
        _ => return Err(r#"name either a "state" or a "table""#.into()),
    };
    fields.end()?;
    if name.len().max(store.len()) > limits::SLOT_BYTES {
        return Err(format!("a name may have {} bytes; shorten it", limits::SLOT_BYTES));
    }
    match &item {
        Item::State(value) if TableHeader::decode(value).is_some() => {
            Err(r#"this value marks a table; write its rows with "table" instead"#.into())
        }
        Item::Row(key, _) if key.len() > limits::ROW_KEY_BYTES => {
            Err(format!("a row's key may have {} bytes; shorten it", limits::ROW_KEY_BYTES))
        }
        _ => Ok((grain, Place { store, name }, item)),
    }
}

/// The fields of a line that were not read yet, each with its JSON.
pub(crate) struct Fields<'a>(Vec<(String, &'a str)>);

impl<'a> Fields<'a> {
    pub(crate) fn of(line: &'a str) -> Result<Self, String> {
        millet_codec::json::members(line).map(Self).map_err(|e| {
            format!("{}; write one whole JSON object in each line", e.to_string().replacen("line 1 ", "", 1))
        })
    }

    /// Refuses a field that was not read.
    pub(crate) fn end(self) -> Result<(), String> {
        let Some((field, _)) = self.0.first() else { return Ok(()) };
        Err(format!("the field {:?} does not belong here; remove it", beginning(field, 64)))
    }

    pub(crate) fn grain(&mut self, kinds: KeyKinds<'_>) -> Result<GrainId, String> {
        let name = self.text("type")?.ok_or_else(|| missing("type"))?;
        let known = GrainType::new(&name).ok().and_then(|ty| Some((kinds(&ty)?, ty)));
        let (kind, ty) = known.ok_or_else(|| {
            format!(
                "no node hosts the type {:?}; start one that does, or remove the line",
                beginning(&name, 128)
            )
        })?;
        let key = match self.take("key").ok_or_else(|| missing("key"))? {
            digits if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.to_owned(),
            json => serde_json::from_str(json).map_err(|_| r#"write "key" as a text"#)?,
        };
        Ok(GrainId::new(ty, Key::parse(kind, &key).map_err(|e| e.to_string())?))
    }

    fn row_or_end(&mut self) -> Result<Item, String> {
        if let Some(row_count) = self.typed("rows", "a whole number")? {
            let has_changed = self.typed("changed", "true or false")?.unwrap_or(false);
            return Ok(Item::End { row_count, has_changed });
        }
        let key = match self.typed::<Vec<Value>>("row", r#"a list, such as [7] or ["sword",2]"#)? {
            Some(parts) => {
                let parts: Option<Vec<_>> = parts.iter().map(key_part).collect();
                KeyPart::encode(&parts.ok_or(r#"write the parts of "row" as texts or integers of 64 bits"#)?)
            }
            None => self.base64("row")?,
        };
        Ok(Item::Row(key, self.value()?))
    }

    fn value(&mut self) -> Result<Bytes, String> {
        self.take("value").map_or_else(|| self.base64("value"), |json| Ok(json.to_owned().into()))
    }

    pub(crate) fn base64(&mut self, name: &str) -> Result<Bytes, String> {
        let text = self.text(&format!("{name}_base64"))?.ok_or_else(|| missing(name))?;
        BASE64_STANDARD
            .decode(text)
            .map(Bytes::from)
            .map_err(|e| format!(r#"write "{name}_base64" in base64: {e}"#))
    }

    pub(crate) fn text(&mut self, name: &str) -> Result<Option<String>, String> {
        self.typed(name, "a text")
    }

    pub(crate) fn typed<T: DeserializeOwned>(&mut self, name: &str, form: &str) -> Result<Option<T>, String> {
        self.take(name).map(serde_json::from_str).transpose().map_err(|_| format!("write {name:?} as {form}"))
    }

    fn take(&mut self, name: &str) -> Option<&'a str> {
        let at = self.0.iter().position(|(field, _)| field == name)?;
        Some(self.0.remove(at).1)
    }
}

fn key_part(part: &Value) -> Option<KeyPart> {
    let digits = match part {
        Value::String(text) => return Some(KeyPart::Text(text.clone())),
        Value::Object(fields) if fields.len() == 1 => fields.get("int")?.as_str()?.to_owned(),
        other => other.to_string(),
    };
    digits.parse::<u64>().map(KeyPart::from).or_else(|_| digits.parse::<i64>().map(KeyPart::from)).ok()
}

pub(crate) fn missing(name: &str) -> String {
    format!("the field {name:?} is missing; add it")
}
