//! Splits MessagePack into scalars and the heads of lists and maps, and offers scalars to visitors. The markers
//! are those of the specification's table "Formats".

use serde::de::{Error as _, Expected, Unexpected, Visitor};

use crate::json::Error;

pub(super) const NIL: u8 = 0xc0;
/// A marker that the specification leaves unused. It stands for `Some` where values are compared, and is never sent.
pub(super) const SOME: u8 = 0xc1;
pub(super) const EMPTY_LIST: u8 = 0x90;
/// A map of one member.
pub(super) const ONE_MEMBER: u8 = 0x81;

/// A scalar, or the start of a list or map. A number has the width that it was written with.
#[derive(Clone, Copy)]
pub(super) enum Head<'de> {
    Nil,
    Bool(bool),
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    F32(f32),
    F64(f64),
    Text(&'de str),
    /// A text that is no UTF-8.
    BadText(&'de [u8]),
    Bytes(&'de [u8]),
    List(u32),
    Map(u32),
    Extension(i8, &'de [u8]),
}

impl Head<'_> {
    /// The same, with any number in 64 bits.
    #[inline]
    pub fn widened(self) -> Self {
        match self {
            Self::U8(n) => Self::U64(n.into()),
            Self::U16(n) => Self::U64(n.into()),
            Self::U32(n) => Self::U64(n.into()),
            Self::I8(n) => Self::I64(n.into()),
            Self::I16(n) => Self::I64(n.into()),
            Self::I32(n) => Self::I64(n.into()),
            Self::F32(n) => Self::F64(n.into()),
            other => other,
        }
    }

    /// The error for a type that wants something else.
    #[cold]
    pub fn unexpected(self, expected: &dyn Expected) -> Error {
        let found = match self {
            Self::Nil => Unexpected::Unit,
            Self::Bool(value) => Unexpected::Bool(value),
            Self::U64(n) => Unexpected::Unsigned(n),
            Self::I64(n) => Unexpected::Signed(n),
            Self::F64(n) => Unexpected::Float(n),
            Self::U8(_)
            | Self::U16(_)
            | Self::U32(_)
            | Self::I8(_)
            | Self::I16(_)
            | Self::I32(_)
            | Self::F32(_) => {
                return self.widened().unexpected(expected);
            }
            Self::Text(text) => Unexpected::Str(text),
            Self::BadText(bytes) | Self::Bytes(bytes) => Unexpected::Bytes(bytes),
            Self::List(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
            Self::Extension(..) => Unexpected::Other("a value of an extension type"),
        };
        Error::invalid_type(found, expected)
    }
}

/// Offers a scalar, and a number in the width that it was written with.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn visit_narrow<'de, V: Visitor<'de>>(head: Head<'de>, visitor: V) -> Result<V::Value, Error> {
    match head {
        Head::Bool(value) => visitor.visit_bool(value),
        Head::U8(n) => visitor.visit_u8(n),
        Head::U16(n) => visitor.visit_u16(n),
        Head::U32(n) => visitor.visit_u32(n),
        Head::U64(n) => visitor.visit_u64(n),
        Head::I8(n) => visitor.visit_i8(n),
        Head::I16(n) => visitor.visit_i16(n),
        Head::I32(n) => visitor.visit_i32(n),
        Head::I64(n) => visitor.visit_i64(n),
        Head::F32(n) => visitor.visit_f32(n),
        Head::F64(n) => visitor.visit_f64(n),
        _ => visit_scalar(head, visitor),
    }
}

/// Offers a scalar, and a number in 64 bits.
#[inline(never)]
pub(super) fn visit_scalar<'de, V: Visitor<'de>>(head: Head<'de>, visitor: V) -> Result<V::Value, Error> {
    match head.widened() {
        Head::Nil => visitor.visit_unit(),
        Head::Bool(value) => visitor.visit_bool(value),
        Head::U64(n) => visitor.visit_u64(n),
        Head::I64(n) => visitor.visit_i64(n),
        Head::F64(n) => visitor.visit_f64(n),
        Head::Text(text) => visitor.visit_borrowed_str(text),
        Head::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
        Head::BadText(bytes) => match visitor.visit_borrowed_bytes::<Error>(bytes) {
            Ok(value) => Ok(value),
            Err(_) => Err(Error::new("a text is no valid UTF-8")),
        },
        other => Err(other.unexpected(&visitor)),
    }
}

/// The bytes that are not read yet.
#[derive(Clone, Copy)]
pub(super) struct Input<'de>(pub &'de [u8]);

impl<'de> Input<'de> {
    /// Passes over this marker if it is the next.
    #[inline]
    pub fn takes(&mut self, marker: u8) -> bool {
        let Some(rest) = self.0.strip_prefix(&[marker]) else { return false };
        self.0 = rest;
        true
    }

    /// The next value, if it is a valid text of up to 31 bytes. Nearly every name is one.
    #[inline]
    pub fn short_text(&mut self) -> Option<&'de str> {
        let [marker @ 0xa0..=0xbf, rest @ ..] = self.0 else { return None };
        let (text, rest) = rest.split_at_checked((marker & 0x1f).into())?;
        let text = str::from_utf8(text).ok()?;
        self.0 = rest;
        Some(text)
    }

    /// The next head, if it is that of a list or map of up to 15 entries.
    #[inline]
    pub fn short_container(&mut self) -> Option<Head<'de>> {
        let [marker @ 0x80..=0x9f, rest @ ..] = self.0 else { return None };
        self.0 = rest;
        let count = (marker & 0x0f).into();
        Some(if *marker < EMPTY_LIST { Head::Map(count) } else { Head::List(count) })
    }

    /// The next value, if it is nil, a boolean or a number. Inlined, so that its caller does not match twice.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn number(&mut self) -> Option<Head<'de>> {
        let mut after = *self;
        let [marker] = after.take()?;
        let head = match marker {
            0x00..=0x7f => Head::U8(marker),
            0xc0 => Head::Nil,
            0xc2 | 0xc3 => Head::Bool(marker == 0xc3),
            0xca => Head::F32(f32::from_be_bytes(after.take()?)),
            0xcb => Head::F64(f64::from_be_bytes(after.take()?)),
            0xcc => Head::U8(u8::from_be_bytes(after.take()?)),
            0xcd => Head::U16(u16::from_be_bytes(after.take()?)),
            0xce => Head::U32(u32::from_be_bytes(after.take()?)),
            0xcf => Head::U64(u64::from_be_bytes(after.take()?)),
            0xd0 => Head::I8(i8::from_be_bytes(after.take()?)),
            0xd1 => Head::I16(i16::from_be_bytes(after.take()?)),
            0xd2 => Head::I32(i32::from_be_bytes(after.take()?)),
            0xd3 => Head::I64(i64::from_be_bytes(after.take()?)),
            0xe0..=0xff => Head::I8(marker.cast_signed()),
            _ => return None,
        };
        *self = after;
        Some(head)
    }

    /// The next head of any kind.
    pub fn head(&mut self) -> Result<Head<'de>, Error> {
        if let Some(head) = self.number().or_else(|| self.short_container()) {
            return Ok(head);
        }
        let [marker] = self.need()?;
        Ok(match marker {
            0xa0..=0xbf => text(self.data((marker & 0x1f).into())?),
            0xc1 => return Err(Error::new("the byte 0xc1 starts no value of MessagePack")),
            0xc4..=0xc6 => Head::Bytes(self.length(marker - 0xc4).and_then(|length| self.data(length))?),
            0xc7..=0xc9 => self.length(marker - 0xc7).and_then(|length| self.extension(length))?,
            0xd4..=0xd8 => self.extension(1 << (marker - 0xd4))?,
            0xd9..=0xdb => text(self.length(marker - 0xd9).and_then(|length| self.data(length))?),
            0xdc | 0xdd => Head::List(self.length(marker - 0xdb)?),
            0xde | 0xdf => Head::Map(self.length(marker - 0xdd)?),
            // What is left is a number without all of its bytes.
            _ => return Err(self.cut_short()),
        })
    }

    /// Refuses the next value. As in rmp-serde, a type that ignores the error reads on after the value's marker.
    #[cold]
    pub fn refuse(&mut self, expected: &dyn Expected) -> Error {
        let head = { *self }.head();
        self.0 = self.0.get(1..).unwrap_or_default();
        match head {
            // It is not quoted: a text in the place of a number may be a password, and errors are logged.
            Ok(Head::Text(_)) => Error::invalid_type(Unexpected::Other("text"), expected),
            Ok(head) => head.unexpected(expected),
            Err(error) => error,
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    #[inline]
    pub fn need<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.take().ok_or_else(|| self.cut_short())
    }

    #[inline]
    fn data(&mut self, length: u32) -> Result<&'de [u8], Error> {
        self.0.split_off(..length as usize).ok_or_else(cut_short)
    }

    /// A length of 2 to the power of `width` bytes.
    fn length(&mut self, width: u8) -> Result<u32, Error> {
        match width {
            0 => self.need().map(|[length]| length.into()),
            1 => self.need().map(|length| u16::from_be_bytes(length).into()),
            _ => self.need().map(u32::from_be_bytes),
        }
    }

    fn extension(&mut self, length: u32) -> Result<Head<'de>, Error> {
        Ok(Head::Extension(i8::from_be_bytes(self.need()?), self.data(length)?))
    }

    #[cold]
    fn cut_short(&mut self) -> Error {
        self.0 = &[];
        cut_short()
    }
}

/// The parts of a single value that serde gets as a list.
pub(super) enum Parts<'de> {
    /// The bytes that are left, each as a number.
    Numbers(&'de [u8]),
    /// A value of an extension type, as the pair of its tag and data.
    Pair(i8, &'de [u8]),
    /// The same after the head of the pair.
    Tag(i8, &'de [u8]),
    /// The same after the tag.
    Data(&'de [u8]),
}

impl<'de> Parts<'de> {
    pub fn head(&mut self) -> Result<Head<'de>, Error> {
        let head;
        (head, *self) = match *self {
            Self::Numbers([byte, rest @ ..]) => (Head::U8(*byte), Self::Numbers(rest)),
            Self::Numbers([]) => return Err(cut_short()),
            Self::Pair(tag, data) => (Head::List(2), Self::Tag(tag, data)),
            Self::Tag(tag, data) => (Head::I8(tag), Self::Data(data)),
            Self::Data(data) => (Head::Bytes(data), Self::Numbers(&[])),
        };
        Ok(head)
    }
}

#[inline]
fn text(bytes: &[u8]) -> Head<'_> {
    str::from_utf8(bytes).map_or(Head::BadText(bytes), Head::Text)
}

#[cold]
fn cut_short() -> Error {
    Error::new("the message is cut short")
}
