//! The ids of messages, and the positions in a list of inboxes, as text.

use millet_core::{GrainId, GrainType, Key, KeyKind, store::MessageId};
use tonic::Status;

/// Times that are written as words.
const WORDS: [(u64, &str); 2] = [(0, "now"), (MessageId::NEVER_MS, "parked")];

/// `now-7`, `parked-7`, or the time in milliseconds before the dash.
pub(super) fn id_text(MessageId { due_ms, number }: MessageId) -> String {
    match WORDS.iter().find(|(ms, _)| *ms == due_ms) {
        Some((_, word)) => format!("{word}-{number}"),
        None => format!("{due_ms}-{number}"),
    }
}

pub(super) fn parse_id(text: &str) -> Result<MessageId, Status> {
    let id = text.split_once('-').and_then(|(time, number)| {
        let due_ms = WORDS.iter().find(|(_, word)| *word == time).map(|(ms, _)| *ms).or(time.parse().ok())?;
        (due_ms <= MessageId::NEVER_MS).then_some(MessageId { due_ms, number: number.parse().ok()? })
    });
    id.ok_or_else(|| {
        Status::invalid_argument("write a message's id as `milletctl inbox show` does, as in parked-7")
    })
}

/// The key is in hexadecimal, so that a shell takes every token as it is.
pub(in crate::service) fn token(GrainId { ty, key }: &GrainId) -> String {
    match key {
        Key::Text(text) => text.bytes().fold(format!("{ty}/x"), |token, byte| token + &format!("{byte:02x}")),
        number => format!("{ty}/{number}"),
    }
}

/// `None` for the empty token.
pub(in crate::service) fn parse_token(token: &str) -> Result<Option<GrainId>, Status> {
    let text = |hex: &str| {
        let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok());
        Key::text(String::from_utf8(bytes.collect::<Option<_>>()?).ok()?.as_str()).ok()
    };
    let grain = token.split_once('/').and_then(|(ty, key)| {
        let key = key.strip_prefix('x').map_or_else(|| Key::parse(KeyKind::Int, key).ok(), text)?;
        Some(GrainId { ty: GrainType::new(ty).ok()?, key })
    });
    if grain.is_none() && !token.is_empty() {
        return Err(Status::invalid_argument("this token is not from a list of inboxes; begin without one"));
    }
    Ok(grain)
}
