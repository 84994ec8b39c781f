//! Rewrites existing JSON so that its large integers are strings, as in [`Form::Sent`](crate::json::Form::Sent).

use std::borrow::Cow;

use crate::json::scan::Cursor;

/// The digits of 2^53.
const LONG_DIGITS: usize = 16;

/// Puts quotation marks around each integer beyond ±(2^53 − 1), which JavaScript would round. All other bytes stay.
/// It does not check that the text is JSON.
pub fn quote_long_integers(json: &str) -> Cow<'_, str> {
    // Every run of 16 digits covers one of these chunks.
    let (chunks, _) = json.as_bytes().as_chunks::<{ LONG_DIGITS / 2 }>();
    if !chunks.iter().any(|chunk| chunk.iter().all(u8::is_ascii_digit)) {
        return json.into();
    }
    let (mut cursor, mut out, mut copied) = (Cursor::new(json), String::new(), 0);
    let mut is_in_text = false;
    while let Some(byte) = json.as_bytes().get(cursor.at) {
        let start = cursor.at;
        match byte {
            b'-' | b'0'..=b'9' if !is_in_text => {
                let Ok(number) = cursor.number() else { break };
                if number.is_long() {
                    out.extend([&json[copied..start], "\"", &json[start..cursor.at], "\""]);
                    copied = cursor.at;
                }
            }
            b'\\' => cursor.at += 2,
            _ => {
                is_in_text ^= *byte == b'"';
                cursor.at += 1;
            }
        }
    }
    if copied == 0 { json.into() } else { (out + &json[copied..]).into() }
}
