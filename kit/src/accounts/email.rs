//! The e-mail addresses by which imported users log in. No name has an `@`, so a text is never both.

use unicode_normalization::UnicodeNormalization as _;

/// The longest address that SMTP carries (RFC 5321).
const ADDRESS_BYTES: usize = 254;

/// Checks only the shape, because the other system has accepted the address and the kit sends nothing to it.
pub(super) fn is_address(text: &str) -> bool {
    let is_refused = |c: char| c.is_control() || c.is_whitespace() || "@<>".contains(c);
    let is_part = |part: &str| !part.is_empty() && !part.contains(is_refused);
    text.len() <= ADDRESS_BYTES
        && text.split_once('@').is_some_and(|(local, domain)| is_part(local) && is_part(domain))
}

/// In lower case and composed (NFC). It is part of stored keys.
pub(super) fn compared_form(address: &str) -> String {
    address.to_lowercase().nfc().collect()
}
