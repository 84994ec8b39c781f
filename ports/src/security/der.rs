//! DER encoding of keys and signatures. The signature verifier accepts only this form.

const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const SEQUENCE: u8 = 0x30;

/// Converts a token's raw ECDSA signature, `r` then `s`, to DER (RFC 7518, section 3.4).
pub fn signature(plain: &[u8]) -> Option<Vec<u8>> {
    let (r, s) = plain.split_at_checked(32).filter(|(_, s)| s.len() == 32)?;
    Some(der(SEQUENCE, &[number(r), number(s)].concat()))
}

/// Encodes an unsigned big-endian integer.
pub(super) fn number(digits: &[u8]) -> Vec<u8> {
    let zeros = digits.iter().take_while(|byte| **byte == 0).count();
    let digits = &digits[zeros..];
    let is_signed = digits.first().is_none_or(|first| first & 0x80 != 0);
    let sign: &[u8] = if is_signed { &[0] } else { &[] };
    der(INTEGER, &[sign, digits].concat())
}

/// Encodes tag, length and value.
pub(super) fn der(tag: u8, value: &[u8]) -> Vec<u8> {
    let length = value.len().to_be_bytes();
    let digits = &length[length.iter().take_while(|byte| **byte == 0).count()..];
    match value.len() {
        short @ 0..0x80 => [&[tag, short as u8][..], value].concat(),
        _ => [&[tag, 0x80 | digits.len() as u8][..], digits, value].concat(),
    }
}
