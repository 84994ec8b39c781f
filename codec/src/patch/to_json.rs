//! Writes a snapshot as JSON.

use crate::patch::{
    error::Error,
    wire::{Kind, MAX_NUMBER, Reader, Token},
};

/// Writes the next value, which was checked before: that bounds the depth.
pub(crate) fn write(from: &mut Reader<'_>, json: &mut String) -> Result<(), Error> {
    match from.token()? {
        Token::Literal(word) => json.push_str(word),
        // Without `.0`, so that integer types read it.
        Token::Number(whole) if whole.fract() == 0.0 && whole.abs() <= MAX_NUMBER as f64 => {
            json.push_str(&whole.to_string());
        }
        Token::Number(number) => json.push_str(&serde_json::Value::from(number).to_string()),
        Token::Text(text) => json.push_str(&serde_json::Value::from(text).to_string()),
        Token::Entries(kind, mut entries) => {
            json.push(if kind == Kind::Object { '{' } else { '[' });
            while !entries.is_empty() {
                if kind == Kind::Object {
                    write(&mut entries, json)?;
                    json.push(':');
                }
                write(&mut entries, json)?;
                if !entries.is_empty() {
                    json.push(',');
                }
            }
            json.push(if kind == Kind::Object { '}' } else { ']' });
        }
    }
    Ok(())
}
