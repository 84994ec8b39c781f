//! Reads JSON Lines, or one JSON list, as records: the kit's own form, Nakama's accounts and Firebase's users.

use serde_json::{Map, Value};

use super::{
    columns::{Cell, Columns, plain},
    record::{Record, first_lines},
};

/// Where the JSON begins: the number of its line, and its offset. `None` for CSV.
pub(super) fn start(text: &str) -> Option<(usize, usize)> {
    let is_json = |rest: &str| {
        let mut signs = rest.chars().filter(|c| !c.is_whitespace());
        matches!((signs.next(), signs.next()), (Some('{'), Some('"')) | (Some('['), Some('{' | ']')))
    };
    first_lines(text)
        .find(|(.., rest)| is_json(rest))
        .map(|(number, _, rest)| (number, text.len() - rest.len()))
}

pub(super) fn read(
    text: &str,
    (first, offset): (usize, usize),
    columns: &mut Columns,
) -> Result<Vec<Record>, String> {
    let text = &text[offset..];
    let mut record = |number, user: Result<Value, String>| {
        let cells = user.and_then(|user| {
            let mut flat = Flat { columns, cells: Vec::new() };
            flat.add_user(user.as_object().ok_or("this is no JSON object")?)?;
            Ok(flat.cells)
        });
        Record { number, cells }
    };
    let parse = |line: &str| serde_json::from_str::<Value>(line.trim_end().trim_end_matches(','));
    match parse(text) {
        Ok(document) => Ok((1..).zip(users(document)).map(|(place, user)| record(place, Ok(user))).collect()),
        Err(_)
            if text.lines().take(2).any(|line| parse(line).is_ok())
                && !text.trim_start().starts_with('[') =>
        {
            let lines = (first..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
            let broken = |e: serde_json::Error| format!("the JSON is broken at character {}", e.column());
            Ok(lines.map(|(number, line)| record(number, parse(line).map_err(broken))).collect())
        }
        Err(e) => Err(format!("the JSON is broken in line {}", first + e.line().saturating_sub(1))),
    }
}

fn users(mut document: Value) -> Vec<Value> {
    match document.get_mut("users").map(Value::take).unwrap_or(document) {
        Value::Array(users) => users,
        user => vec![user],
    }
}

/// Turns nested values into the cells that a table would have.
struct Flat<'a> {
    columns: &'a mut Columns,
    cells: Vec<Cell>,
}

impl Flat<'_> {
    fn add_user(&mut self, user: &Map<String, Value>) -> Result<(), String> {
        for (key, value) in user {
            match (plain(key).as_str(), value) {
                ("user" | "account", Value::Object(inner)) => self.add_user(inner)?,
                ("links" | "ban", Value::Object(inner)) => {
                    if plain(key) == "ban" && inner.get("until_ms").is_none_or(Value::is_null) {
                        self.add(key, &Value::Bool(true))?;
                    }
                    inner.iter().try_for_each(|(name, value)| self.add(&format!("{key}.{name}"), value))?;
                }
                ("devices" | "deviceids", Value::Array(devices)) => {
                    devices.iter().try_for_each(|it| self.add("device", it.get("id").unwrap_or(it)))?;
                }
                ("provideruserinfo" | "providerdata", Value::Array(identities)) => {
                    identities.iter().try_for_each(|identity| self.add_identity(identity))?;
                }
                // Protobuf's form of a time.
                ("disabletime", Value::Object(time)) => {
                    self.add(key, time.get("seconds").unwrap_or(&Value::Null))?
                }
                _ => self.add(key, value)?,
            }
        }
        Ok(())
    }

    /// Firebase's `google.com` becomes the column `google_id`.
    fn add_identity(&mut self, identity: &Value) -> Result<(), String> {
        match identity["providerId"].as_str().unwrap_or_default() {
            "password" | "phone" => Ok(()),
            provider => {
                let name = provider.trim_end_matches(".com").trim_end_matches(".google");
                self.add(&format!("{name}_id"), identity.get("rawId").unwrap_or(&identity["uid"]))
            }
        }
    }

    fn add(&mut self, name: &str, value: &Value) -> Result<(), String> {
        let cell = match value {
            Value::Null => self.columns.cell(name, ""),
            Value::String(text) => self.columns.cell(name, text),
            _ => self.columns.cell(name, &value.to_string()),
        };
        let Some(cell) = cell else { return Ok(()) };
        if value.is_array() || value.is_object() {
            return Err(cell.refusal("it must be one value, not a list or an object"));
        }
        self.cells.push(Cell { is_number: value.is_number(), ..cell });
        Ok(())
    }
}
