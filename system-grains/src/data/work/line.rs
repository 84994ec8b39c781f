//! One line of stored work: a reminder, a message, or the era of a root page of reminders. Pure.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use millet_core::{GrainId, limits, store::MessageId};
use millet_runtime::commit::inbox::Message;
use serde::{Deserialize, Serialize};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_128;

use crate::{
    data::line::{Fields, KeyKinds, missing},
    reminders::export::{LAST_ERA, Portable, ROOTS, page},
};

/// More than the largest message in base64.
const LINE_BYTES: usize = limits::MESSAGE_BYTES / 2;
const UNCHANGED: &str = "it was exported";

/// A reminder with its name, or a message.
#[derive(Serialize, Deserialize)]
pub(crate) enum Work {
    Reminder(String, Portable),
    Message { due_ms: u64, body: Bytes },
}

pub(crate) enum Line {
    Work(GrainId, Work),
    Era { root: u64, era: u64 },
}

impl Work {
    /// The same in every export that has it. Receipts store it, so no later build may compute another.
    pub(super) fn identity(&self) -> u128 {
        match self {
            Self::Reminder(name, reminder) => xxh3_128(format!("{} {name}", reminder.series).as_bytes()),
            Self::Message { body, .. } => message_identity(body),
        }
    }

    pub(super) fn is_due_by(&self, time_ms: u64) -> bool {
        match self {
            Self::Reminder(_, reminder) => reminder.due_ms().is_some_and(|due_ms| due_ms <= time_ms),
            Self::Message { due_ms, .. } => *due_ms <= time_ms,
        }
    }
}

/// It stays the same when the message is parked or retried.
pub(super) fn message_identity(body: &[u8]) -> u128 {
    match Message::decode(body) {
        Some(message) if message.request != 0 => message.request,
        Some(_) | None => xxh3_128(body),
    }
}

impl Line {
    /// With its line break. `origin` is the id of the cluster that exports it.
    pub(super) fn encode(&self, origin: &str) -> String {
        let (grain, rest) = match self {
            Self::Era { root, era } => (&page(*root), format!(r#""era":{era}"#)),
            Self::Work(grain, Work::Reminder(name, reminder)) => {
                (grain, format!(r#""reminder":{},"value":{}"#, json!(name), json!(reminder)))
            }
            Self::Work(grain, Work::Message { due_ms, body }) => {
                let time = if *due_ms == MessageId::NEVER_MS {
                    r#""parked":true"#.into()
                } else {
                    format!(r#""due_ms":{due_ms}"#)
                };
                let is_change = ROOTS.into_iter().any(|root| page(root) == *grain);
                let owner = is_change.then(|| Message::decode(body)).flatten().map(|message| message.from);
                let of = owner
                    .map(|it| format!(r#""of":{},"#, json!([it.ty.as_str(), it.key.to_string()])))
                    .unwrap_or_default();
                (
                    grain,
                    format!(
                        r#""message":{},{of}{time},"value_base64":"{}""#,
                        json!(method(body)),
                        BASE64_STANDARD.encode(body)
                    ),
                )
            }
        };
        let (ty, key, origin) = (&grain.ty, json!(grain.key.to_string()), json!(origin));
        format!("{{\"type\":\"{ty}\",\"key\":{key},{rest},\"origin\":{origin}}}\n")
    }

    /// A line and its origin. An error says what to change.
    pub(crate) fn decode(json: &str, kinds: KeyKinds<'_>) -> Result<(Self, String), String> {
        if json.len() > LINE_BYTES {
            return Err(format!("it is too long; write it as {UNCHANGED}"));
        }
        let mut fields = Fields::of(json)?;
        let (grain, origin) =
            (fields.grain(kinds)?, fields.text("origin")?.ok_or_else(|| missing("origin"))?);
        let line = match (fields.text("reminder")?, fields.text("message")?, fields.typed("era", UNCHANGED)?)
        {
            (Some(name), None, None) => {
                let reminder = fields.typed("value", UNCHANGED)?.ok_or_else(|| missing("value"))?;
                Self::Work(grain, Work::Reminder(name, reminder))
            }
            (None, Some(name), None) => Self::Work(grain, message(&mut fields, &name)?),
            (None, None, Some(era)) => {
                let root = ROOTS.into_iter().find(|root| page(*root) == grain).filter(|_| era < LAST_ERA);
                Self::Era { root: root.ok_or_else(|| format!("write the era as {UNCHANGED}"))?, era }
            }
            _ => return Err(r#"name either a "reminder" or a "message", or remove "origin""#.into()),
        };
        fields.end().map(|()| (line, origin))
    }
}

fn message(fields: &mut Fields<'_>, name: &str) -> Result<Work, String> {
    let due_ms = match (fields.typed("due_ms", "a whole number")?, fields.typed("parked", "true")?) {
        (Some(due_ms), None) if due_ms < MessageId::NEVER_MS => due_ms,
        (None, Some(true)) => MessageId::NEVER_MS,
        _ => return Err(r#"write either "due_ms", in milliseconds since 1970, or "parked":true"#.into()),
    };
    // Only milletctl reads it.
    let _of: Option<[String; 2]> = fields.typed("of", UNCHANGED)?;
    let body = fields.base64("value")?;
    if method(&body) != name {
        return Err(format!("the value is no message for this method; write both as {UNCHANGED}"));
    }
    Ok(Work::Message { due_ms, body })
}

/// Empty for a message that this build cannot read.
fn method(body: &[u8]) -> String {
    Message::decode(body).map(|message| message.method).unwrap_or_default()
}
