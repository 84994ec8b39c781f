//! The keys of tables, and ranges of them. A key is stored as a list of [`KeyPart`]s, whose bytes sort as the keys do.

use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use millet_codec::json::Form;
use millet_core::{limits, store::KeyPart};

/// The key of a table: an integer, a `String`, a tuple of keys, or your own struct after [`row_key!`](crate::row_key).
/// Rows are in the order of their keys' parts: numbers by value, texts byte by byte.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the key of a table",
    note = "keys are integers, `String`s and tuples of them; for a struct of these write `millet::row_key!({Self});`"
)]
pub trait RowKey: Send + Sync + 'static {
    /// Appends its parts.
    fn write(&self, parts: &mut Vec<KeyPart>);

    /// Takes the parts that `write` has appended. `None` if they are those of another type.
    fn read(parts: &mut dyn Iterator<Item = KeyPart>) -> Option<Self>
    where
        Self: Sized;

    /// The key that is stored as exactly these bytes, if this type has one.
    fn from_stored(bytes: &[u8]) -> Option<Self>
    where
        Self: Sized,
    {
        Self::read(&mut KeyPart::decode(bytes)?.into_iter()).filter(|key| encode(key) == bytes)
    }
}

/// Makes a struct a [`RowKey`]. List named fields in the order in which they sort: `row_key!(Tile { x, y })`.
///
/// ```
/// pub struct ItemId(pub u64);
/// millet::row_key!(ItemId);
/// ```
#[macro_export]
macro_rules! row_key {
    ($name:ty) => {
        $crate::row_key!($name { 0 });
    };
    ($name:ty { $($field:tt),+ $(,)? }) => {
        impl $crate::fields::RowKey for $name {
            fn write(&self, parts: &mut ::std::vec::Vec<$crate::fields::KeyPart>) {
                $( $crate::fields::RowKey::write(&self.$field, parts); )+
            }
            fn read(parts: &mut dyn ::std::iter::Iterator<Item = $crate::fields::KeyPart>) -> ::std::option::Option<Self> {
                ::std::option::Option::Some(Self { $( $field: $crate::fields::RowKey::read(parts)? ),+ })
            }
        }
    };
}

macro_rules! integer_keys {
    ($wide:ty: $($integer:ty),+) => {$(
        impl RowKey for $integer {
            fn write(&self, parts: &mut Vec<KeyPart>) {
                parts.push((*self as $wide).into());
            }
            fn read(parts: &mut dyn Iterator<Item = KeyPart>) -> Option<Self> {
                match parts.next()? {
                    KeyPart::Negative(number) => i128::from(number).try_into().ok(),
                    KeyPart::Unsigned(number) => i128::from(number).try_into().ok(),
                    KeyPart::Text(_) => None,
                }
            }
            fn from_stored(bytes: &[u8]) -> Option<Self> {
                let (part, []) = KeyPart::split_first(bytes)? else { return None };
                Self::read(&mut std::iter::once(part))
            }
        }
    )+};
}
integer_keys!(u64: u8, u16, u32, u64, usize);
integer_keys!(i64: i8, i16, i32, i64, isize);

macro_rules! tuple_key {
    ($($part:ident $at:tt),+) => {
        impl<$($part: RowKey),+> RowKey for ($($part,)+) {
            fn write(&self, parts: &mut Vec<KeyPart>) {
                $( self.$at.write(parts); )+
            }
            fn read(parts: &mut dyn Iterator<Item = KeyPart>) -> Option<Self> {
                Some(($($part::read(parts)?,)+))
            }
        }
    };
}
tuple_key!(A 0, B 1);
tuple_key!(A 0, B 1, C 2);
tuple_key!(A 0, B 1, C 2, D 3);

/// For look-ups in a table whose keys are `String`s.
impl RowKey for str {
    fn write(&self, parts: &mut Vec<KeyPart>) {
        parts.push(KeyPart::Text(self.to_owned()));
    }
}

impl RowKey for String {
    fn write(&self, parts: &mut Vec<KeyPart>) {
        self.as_str().write(parts);
    }
    fn read(parts: &mut dyn Iterator<Item = KeyPart>) -> Option<Self> {
        match parts.next()? {
            KeyPart::Text(text) => Some(text),
            KeyPart::Negative(_) | KeyPart::Unsigned(_) => None,
        }
    }
}

/// The stored form of a key.
pub fn encode<K: RowKey + ?Sized>(key: &K) -> Bytes {
    let mut parts = Vec::new();
    key.write(&mut parts);
    KeyPart::encode(&parts)
}

/// A key as a JSON list.
pub fn show(key: &[u8]) -> String {
    let parts = KeyPart::decode(key).into_iter().flatten().map(|part| match part {
        KeyPart::Negative(number) => number.to_string(),
        KeyPart::Unsigned(number) => number.to_string(),
        KeyPart::Text(text) => {
            millet_codec::json::write(&text, Form::Stored).expect("every text has a JSON form")
        }
    });
    format!("[{}]", parts.collect::<Vec<_>>().join(","))
}

/// The keys from `start` on and below `end`, which is never below `start`.
#[derive(Clone, Default)]
pub(crate) struct Span {
    start: Bytes,
    end: Option<Bytes>,
}

impl Span {
    pub(crate) fn of<K: RowKey>(keys: &impl RangeBounds<K>) -> Self {
        Self::new(keys.start_bound().map(encode), keys.end_bound().map(encode))
    }

    pub(crate) fn new(start: Bound<Bytes>, end: Bound<Bytes>) -> Self {
        let after = |key: Bytes| Bytes::from([&key[..], &[0]].concat());
        let start = match start {
            Bound::Included(key) => key,
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => Bytes::new(),
        };
        let end = match end {
            Bound::Included(key) => Some(after(key)),
            Bound::Excluded(key) => Some(key),
            Bound::Unbounded => None,
        };
        Self { end: end.map(|end| end.max(start.clone())), start }
    }

    pub(crate) fn bounds(&self) -> (Bound<Bytes>, Bound<Bytes>) {
        (Bound::Included(self.start.clone()), self.end.clone().map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Start and end for a store. They are cut where the rest makes no difference for any stored key.
    pub(crate) fn for_store(&self) -> (Bytes, Option<Bytes>) {
        let cut = |key: &Bytes| key.slice(..key.len().min(limits::ROW_KEY_BYTES + 1));
        (cut(&self.start), self.end.as_ref().map(cut))
    }
}
