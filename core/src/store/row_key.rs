//! The keys of rows: lists of numbers and texts, encoded so that the bytes sort as the lists do.
//! Tools and SQL views read them without knowing the table's type.
//!
//! | part | bytes |
//! |---|---|
//! | a number below 0 | `01`, then 8 bytes of two's complement, the highest first |
//! | any other number | `02`, then 8 bytes, the highest first |
//! | a text | `03`, then UTF-8 in which `00` is written `00 ff`, then `00` |

use bytes::Bytes;

const NEGATIVE: u8 = 1;
const UNSIGNED: u8 = 2;
const TEXT: u8 = 3;
const ESCAPE: u8 = 0xff;

/// One part of a row's key. Make numbers with `From`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum KeyPart {
    /// A number below 0.
    Negative(i64),
    /// A number from 0 on.
    Unsigned(u64),
    /// Any text.
    Text(String),
}

impl From<i64> for KeyPart {
    fn from(number: i64) -> Self {
        u64::try_from(number).map_or(Self::Negative(number), Self::Unsigned)
    }
}

impl From<u64> for KeyPart {
    fn from(number: u64) -> Self {
        Self::Unsigned(number)
    }
}

impl KeyPart {
    /// The key that has these parts.
    pub fn encode(parts: &[Self]) -> Bytes {
        let length = |part: &Self| if let Self::Text(text) = part { text.len() + 2 } else { 9 };
        let mut key = Vec::with_capacity(parts.iter().map(length).sum());
        for part in parts {
            match part {
                Self::Negative(number) => {
                    key.push(if *number < 0 { NEGATIVE } else { UNSIGNED });
                    key.extend(number.to_be_bytes());
                }
                Self::Unsigned(number) => {
                    key.push(UNSIGNED);
                    key.extend(number.to_be_bytes());
                }
                Self::Text(text) => {
                    key.push(TEXT);
                    for byte in text.bytes() {
                        key.push(byte);
                        key.extend((byte == 0).then_some(ESCAPE));
                    }
                    key.push(0);
                }
            }
        }
        key.into()
    }

    /// The parts of a key. `None` if [`encode`](Self::encode) has not made it.
    pub fn decode(mut key: &[u8]) -> Option<Vec<Self>> {
        let mut parts = Vec::new();
        while !key.is_empty() {
            let (part, rest) = Self::split_first(key)?;
            parts.push(part);
            key = rest;
        }
        Some(parts)
    }

    /// The first part of a key, and the bytes of the others.
    #[doc(hidden)]
    pub fn split_first(key: &[u8]) -> Option<(Self, &[u8])> {
        let (&tag, rest) = key.split_first()?;
        match (tag, rest.split_first_chunk::<8>()) {
            (NEGATIVE, Some((n @ [0x80..=0xff, ..], rest))) => {
                Some((Self::Negative(i64::from_be_bytes(*n)), rest))
            }
            (UNSIGNED, Some((n, rest))) => Some((Self::Unsigned(u64::from_be_bytes(*n)), rest)),
            (TEXT, _) => decode_text(rest),
            _ => None,
        }
    }
}

fn decode_text(mut bytes: &[u8]) -> Option<(KeyPart, &[u8])> {
    let mut text = Vec::new();
    loop {
        match bytes {
            [byte @ 0, ESCAPE, rest @ ..] | [byte @ 1..=0xff, rest @ ..] => {
                text.push(*byte);
                bytes = rest;
            }
            [0, rest @ ..] => return Some((KeyPart::Text(String::from_utf8(text).ok()?), rest)),
            [] => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Vec<KeyPart>> {
        let part = prop_oneof![
            (-2..2_i64).prop_map(KeyPart::from),
            any::<u64>().prop_map(KeyPart::from),
            "[\0\u{1}aä]{0,2}".prop_map(KeyPart::Text),
        ];
        proptest::collection::vec(part, 0..3)
    }

    #[test]
    fn golden_bytes() {
        let key = KeyPart::encode(&[(-2_i64).into(), 7_u64.into(), KeyPart::Text("a\0".into())]);
        assert_eq!(key[..], *b"\x01\xff\xff\xff\xff\xff\xff\xff\xfe\x02\0\0\0\0\0\0\0\x07\x03a\0\xff\0");
    }

    proptest! {
        #[test]
        fn keys_sort_as_their_parts_and_come_back(a in key(), b in key()) {
            prop_assert_eq!(KeyPart::encode(&a).cmp(&KeyPart::encode(&b)), a.cmp(&b));
            prop_assert_eq!(KeyPart::decode(&KeyPart::encode(&a)), Some(a));
        }
    }
}
