//! Makes a user of a record. No reason quotes a hash or a device's secret.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    ban::{self, Ban},
    columns::{Cell, Field},
    firebase::HashConfig,
    numbers::Numbers,
    record::Record,
};

/// Nakama's table of users has this row, which is nobody.
const SYSTEM_USER: &str = "00000000-0000-0000-0000-000000000000";

/// The kit's `ImportedUser`.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct User {
    pub id: String,
    pub display_name: Option<String>,
    pub login_name: Option<String>,
    pub email: Option<String>,
    pub password_hash: Option<String>,
    pub devices: BTreeSet<String>,
    pub links: BTreeMap<String, String>,
    pub ban: Option<Ban>,
}

pub(super) struct Row {
    pub number: usize,
    /// As the file has it. Empty if it has none.
    pub id: String,
    pub step: Step,
    pub notes: Vec<String>,
}

/// What becomes of a row.
pub(super) enum Step {
    Send(Box<User>),
    /// Its devices go with the earlier row that has this number.
    Merge(usize),
    Skip,
    Refuse(String),
}

pub(super) fn read(record: Record, numbers: &Numbers, config: Option<&HashConfig>) -> Row {
    let cells = record.cells.as_deref().unwrap_or_default();
    let id = find(cells, &Field::Id).map(|cell| numbers.id(cell).unwrap_or_else(|_| cell.text.clone()));
    let lost = cells.iter().filter(|cell| cell.column.field == Field::OtherLogin);
    let mut notes = Vec::from_iter(lost.map(|cell| format!("left out {}", cell.column.name)));
    let step = match record.cells.and_then(|cells| user(&cells, numbers, config)) {
        Ok(user) if user.id == SYSTEM_USER => {
            notes.push("Nakama's system user".into());
            Step::Skip
        }
        Ok(user) => Step::Send(Box::new(user)),
        Err(why) => Step::Refuse(why),
    };
    Row { number: record.number, id: id.unwrap_or_default(), step, notes }
}

pub(super) fn needs_hash_config(record: &Record) -> bool {
    record.cells.as_deref().is_ok_and(|cells| salted(cells).is_some())
}

fn user(cells: &[Cell], numbers: &Numbers, config: Option<&HashConfig>) -> Result<User, String> {
    let (mut user, mut is_banned, mut until_ms) = (User::default(), None, None);
    for cell in cells {
        let (field, text) = (&cell.column.field, || Some(cell.text.clone()));
        let may_repeat = matches!(field, Field::Device | Field::Devices | Field::OtherLogin);
        if let Some(first) = find(cells, field).filter(|first| first.text != cell.text && !may_repeat) {
            let why = format!("{} is the same field; choose with --map HEADER=ignore", first.column.name);
            return Err(cell.refusal(&why));
        }
        match field {
            Field::Id => user.id = numbers.id(cell)?,
            Field::DisplayName => user.display_name = text(),
            Field::LoginName => user.login_name = numbers.check_notation(cell).map(|()| text())?,
            Field::Email => user.email = text(),
            Field::Hash => user.password_hash = from_bytea(&cell.text).or_else(text),
            Field::Device => _ = user.devices.insert(numbers.id(cell)?),
            Field::Devices => user.devices.extend(devices(cell, numbers)?),
            Field::Link(provider) => _ = user.links.insert(provider.clone(), numbers.id(cell)?),
            Field::Banned => is_banned = is_banned.max(Some(ban::is_banned(cell)?)),
            Field::DisableTime => is_banned = is_banned.max(Some(ban::is_disabled(cell)?)),
            Field::BannedUntil => until_ms = ban::until_ms(cell)?,
            Field::Salt | Field::BanMessage | Field::OtherLogin | Field::Ignored => {}
        }
    }
    if user.id.is_empty() {
        return Err("it has no id".into());
    }
    if let Some(((hash, salt), config)) = salted(cells).zip(config) {
        user.password_hash = Some(config.join(hash, salt));
    }
    if is_banned.unwrap_or(until_ms.is_some()) {
        let message = find(cells, &Field::BanMessage).map_or("this account is banned", |cell| &cell.text);
        user.ban = Some(Ban { until_ms, message: message.to_owned() });
    }
    Ok(user)
}

fn find<'a>(cells: &'a [Cell], field: &Field) -> Option<&'a Cell> {
    cells.iter().find(|cell| cell.column.field == *field)
}

/// A hash with a `$` contains its salt.
fn salted(cells: &[Cell]) -> Option<(&str, &str)> {
    let hash = find(cells, &Field::Hash).filter(|hash| !hash.text.contains('$'))?;
    Some((&hash.text, &find(cells, &Field::Salt)?.text))
}

/// A list of JSON or PostgreSQL, or secrets with spaces, commas, semicolons or bars between them.
fn devices(cell: &Cell, numbers: &Numbers) -> Result<Vec<String>, String> {
    numbers.id(cell)?;
    let inside = |open, close| cell.text.strip_prefix(open)?.strip_suffix(close);
    let list = inside('[', ']').or_else(|| inside('{', '}')).unwrap_or(&cell.text);
    let secrets = list.split(|c: char| c.is_whitespace() || ",;|".contains(c)).map(|it| it.trim_matches('"'));
    let id =
        |text: &str| numbers.id(&Cell { column: cell.column.clone(), text: text.into(), is_number: false });
    secrets.filter(|secret| !["", "NULL", "null"].contains(secret)).map(id).collect()
}

/// Nakama keeps a hash as bytes, which PostgreSQL writes in hex. `COPY` as text doubles the backslash.
fn from_bytea(text: &str) -> Option<String> {
    let hex = text.strip_prefix('\\')?.trim_start_matches('\\').strip_prefix('x')?;
    let byte = |start| u8::from_str_radix(hex.get(start..start + 2)?, 16).ok();
    String::from_utf8((0..hex.len()).step_by(2).map(byte).collect::<Option<_>>()?).ok()
}
