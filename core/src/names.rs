//! Checks the type names and keys that programs and people write.

use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock},
};

use crate::{
    error::ErrorKind,
    id::{GrainType, Key, KeyKind, Name, Named},
    limits,
};

/// Names that are never freed: few, since they come from the program's text.
static KNOWN: RwLock<BTreeMap<&'static str, &'static Named>> = RwLock::new(BTreeMap::new());

impl Named {
    fn new(name: &str) -> Result<Self, ErrorKind> {
        let fits = !name.is_empty() && name.len() <= limits::TYPE_NAME_BYTES;
        if fits && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-')) {
            Ok(Self { name: name.into(), id: crate::hash::type_id(name) })
        } else {
            Err(ErrorKind::NoSuchGrain { ty: name.chars().take(64).collect(), known: String::new() })
        }
    }
}

impl TryFrom<String> for GrainType {
    type Error = ErrorKind;
    fn try_from(name: String) -> Result<Self, ErrorKind> {
        Self::new(&name)
    }
}

impl GrainType {
    /// Checks a name: 1 to 128 bytes of ASCII letters, digits, `_`, `.` and `-`.
    pub fn new(name: &str) -> Result<Self, ErrorKind> {
        if let Some(known) = KNOWN.read().unwrap_or_else(PoisonError::into_inner).get(name) {
            return Ok(Self(Name::Known(known)));
        }
        Ok(Self(Name::Other(Arc::new(Named::new(name)?))))
    }

    /// As [`GrainType::new`], for the name that a service of this program declares: it is kept for good.
    pub fn of_service(name: &'static str) -> Result<Self, ErrorKind> {
        let named = Named::new(name)?;
        let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
        Ok(Self(Name::Known(known.entry(name).or_insert_with(|| Box::leak(Box::new(named))))))
    }
}

impl Key {
    /// A text key: 1 byte to [`limits::KEY_BYTES`], no control characters.
    ///
    /// Keys are bytes: two texts are one grain only if every byte is the same. Texts that look alike may differ, such as
    /// `Zoë` with one character for `ë` and with two, which keyboards and systems type differently. Bring what people
    /// type into one form (Unicode's NFC, upper or lower case, no blanks around) before it becomes a key.
    ///
    /// ```
    /// use millet_core::Key;
    /// assert_ne!(Key::text("Zo\u{eb}")?, Key::text("Zoe\u{308}")?);
    /// # Ok::<_, millet_core::ErrorKind>(())
    /// ```
    pub fn text(s: &str) -> Result<Self, ErrorKind> {
        if s.is_empty() {
            return Err(ErrorKind::BadKey { why: "a text key may not be empty".into() });
        }
        if s.len() > limits::KEY_BYTES {
            let why = format!("a key of {} bytes is over the limit of {} bytes", s.len(), limits::KEY_BYTES);
            return Err(ErrorKind::BadKey { why });
        }
        if let Some((at, c)) = s.char_indices().find(|(_, c)| c.is_control()) {
            let why = format!("a key may not hold control characters: U+{:04X} at byte {at}", u32::from(c));
            return Err(ErrorKind::BadKey { why });
        }
        Ok(Self::Text(s.into()))
    }

    /// Reads the text form of a key for a type of the given kind; integers only in canonical form
    /// (no sign, no leading zero), so that one grain has one name.
    pub fn parse(kind: KeyKind, s: &str) -> Result<Self, ErrorKind> {
        match kind {
            KeyKind::Text => Self::text(s),
            KeyKind::Int => match s.parse::<u64>() {
                Ok(n) if n.to_string() == s => Ok(Self::Int(n)),
                _ => {
                    let shown: String = s.chars().filter(|c| !c.is_control()).take(40).collect();
                    Err(ErrorKind::BadKey {
                        why: format!(
                            "this type has integer keys, and {shown:?} is not a canonical unsigned 64-bit integer"
                        ),
                    })
                }
            },
        }
    }
}
