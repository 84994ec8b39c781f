//! The stored form of a value with a version: `[[true,[[-0.5]]],"millet.version",2,VALUE]`. Version 1 is the bare value.
//!
//! A release without versions must fail to load it. That release keeps the unknown members of an object, and reads a list
//! as a struct's fields in order. So it is a list whose first item fits no realistic field.

use crate::json::scan::{Cursor, Number};

/// The tokens before the version. A tool may have put spaces between them.
const MARK: [&str; 12] = ["[", "[", "true", ",", "[", "[", "-0.5", "]", "]", "]", ",", "\"millet.version\""];

/// The version of a stored value, and the value itself.
#[inline]
pub fn split(stored: &[u8]) -> (u32, &[u8]) {
    let rest =
        MARK.iter().try_fold(stored, |rest, token| rest.trim_ascii_start().strip_prefix(token.as_bytes()));
    rest.and_then(after_mark).unwrap_or((1, stored))
}

/// The stored form of a value of this version.
pub fn join(version: u32, json: String) -> String {
    if version == 1 { json } else { format!("{},{version},{json}]", MARK.concat()) }
}

fn after_mark(rest: &[u8]) -> Option<(u32, &[u8])> {
    let mut cursor = Cursor::new(std::str::from_utf8(rest.trim_ascii_end().strip_suffix(b"]")?).ok()?);
    cursor.need(b',').and_then(|()| cursor.peek()).ok()?;
    let Ok(Number::Natural(version @ 2..)) = cursor.number() else { return None };
    cursor.need(b',').ok()?;
    Some((version.try_into().ok()?, cursor.text[cursor.at..].trim().as_bytes()))
}
