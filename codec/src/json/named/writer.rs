//! Writes MessagePack with named fields: the bytes of `rmp_serde::to_vec_named`. In the same pass it limits the depth,
//! and notices a `Some` that is written like `None`.

use serde::ser::{
    Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use super::{
    LEVELS, Value, Written,
    input::{Head, Input, NIL, ONE_MEMBER, SOME},
    too_deep,
};
use crate::json::{
    Error,
    collect::collect_in_loops,
    stack::{self, Part},
};

/// Writes one value.
pub(crate) struct Writer {
    out: Vec<u8>,
    is_ambiguous: bool,
    /// Whether an ambiguous `Some` and the head of a tuple get the mark [`SOME`].
    is_marking: bool,
    /// How many lists, maps and variants are open.
    level: usize,
}

#[derive(Clone, Copy)]
enum Kind {
    List,
    Map,
}

impl Writer {
    #[inline]
    pub fn new() -> Self {
        // Room for a few arguments, so that it need not grow.
        Self { out: Vec::with_capacity(56), is_ambiguous: false, is_marking: false, level: 0 }
    }

    /// A writer for values that are only compared.
    pub(super) fn marking(self) -> Self {
        Self { is_marking: true, ..self }
    }

    #[inline]
    pub fn write(mut self, value: Value<'_>) -> Result<Written, Error> {
        value.write(&mut self).map(|()| Written { bytes: self.out, is_ambiguous: self.is_ambiguous })
    }

    /// Ends a `Some` whose value was written since `start`.
    fn close_some(&mut self, start: usize) {
        if let Some(&(NIL | SOME)) = self.out.get(start) {
            self.is_ambiguous = true;
            if self.is_marking {
                self.out.insert(start, SOME);
            }
        }
    }

    #[inline]
    fn put<const N: usize>(&mut self, marker: u8, data: [u8; N]) {
        self.out.push(marker);
        self.out.extend_from_slice(&data);
    }

    /// A length of 16 bits after `marker`, or one of 32 bits after the marker that follows it.
    fn long_length(&mut self, marker: u8, length: usize) {
        match u16::try_from(length) {
            Ok(length) => self.put(marker, length.to_be_bytes()),
            Err(_) => self.put(marker + 1, (length as u32).to_be_bytes()),
        }
    }

    /// Likewise, where `marker` is that of a length of 8 bits.
    fn length(&mut self, marker: u8, length: usize) {
        match u8::try_from(length) {
            Ok(length) => self.put(marker, [length]),
            Err(_) => self.long_length(marker + 1, length),
        }
    }

    #[inline]
    fn head(&mut self, kind: Kind, count: usize) {
        match (kind, count) {
            (Kind::List, ..16) => self.out.push(0x90 | count as u8),
            (Kind::Map, ..16) => self.out.push(0x80 | count as u8),
            (Kind::List, _) => self.long_length(0xdc, count),
            (Kind::Map, _) => self.long_length(0xde, count),
        }
    }

    fn text(&mut self, text: &str) {
        match text.len() {
            short @ ..32 => self.out.push(0xa0 | short as u8),
            long => self.length(0xd9, long),
        }
        self.out.extend_from_slice(text.as_bytes());
    }

    /// Goes so many `levels` deeper.
    #[inline]
    fn enter(&mut self, levels: usize) -> Inside<'_> {
        let outer_level = self.level;
        self.level += levels;
        // A variant takes two levels at once, and must not step over every look at the stack.
        let is_at_limit = self.level > LEVELS || stack::is_low_at(self.level.next_multiple_of(2));
        Inside { writer: self, outer_level, is_at_limit, uncounted: None, count: 0 }
    }

    fn open(&mut self, kind: Kind, count: Option<usize>) -> Inside<'_> {
        let uncounted = count.is_none().then_some((kind, self.out.len()));
        if let Some(count) = count {
            self.head(kind, count);
        }
        Inside { uncounted, ..self.enter(1) }
    }

    /// The head of a tuple. It is that of a list, so only the mark says that its order counts.
    fn tuple_head(&mut self, count: usize) {
        if self.is_marking {
            self.out.push(SOME);
        }
        self.head(Kind::List, count);
    }

    /// A variant with a value is a map of one member.
    fn variant(&mut self, name: &str) {
        self.out.push(ONE_MEMBER);
        self.text(name);
    }

    fn open_variant(&mut self, name: &str, kind: Kind, count: usize) -> Inside<'_> {
        self.variant(name);
        match kind {
            Kind::List => self.tuple_head(count),
            Kind::Map => self.head(kind, count),
        }
        self.enter(2)
    }

    /// Puts the head before what was written since `start`. A map's keys count among the `values`.
    fn insert_head(&mut self, start: usize, kind: Kind, values: usize) {
        let end = self.out.len();
        self.head(kind, if matches!(kind, Kind::Map) { values / 2 } else { values });
        let head_bytes = self.out.len() - end;
        self.out[start..].rotate_right(head_bytes);
    }

    /// Turns the pair of a tag and bytes that was written since `start` into a value of an extension type.
    #[cold]
    fn make_extension(&mut self, start: usize) -> Result<(), Error> {
        let pair = self.out.split_off(start);
        let mut pair = Input(pair.strip_prefix(&[SOME]).unwrap_or(&pair));
        let (tag, data) = match (pair.head(), pair.head(), pair.head()) {
            (Ok(Head::List(2)), Ok(Head::U8(tag @ ..128)), Ok(Head::Bytes(data))) => (tag, data),
            (Ok(Head::List(2)), Ok(Head::I8(tag)), Ok(Head::Bytes(data))) => (tag.cast_unsigned(), data),
            _ => return Err(Error::new("a value of an extension type is a pair of an i8 and bytes")),
        };
        match data.len() {
            fixed @ (1 | 2 | 4 | 8 | 16) => self.out.push(0xd4 + fixed.ilog2() as u8),
            other => self.length(0xc7, other),
        }
        self.out.push(tag);
        self.out.extend_from_slice(data);
        Ok(())
    }
}

macro_rules! widened {
    ($($function:ident($of:ty) => $wide:ident;)*) => {$(
        #[inline]
        fn $function(self, n: $of) -> Result<(), Error> {
            self.$wide(n.into())
        }
    )*};
}

impl<'a> Serializer for &'a mut Writer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Inside<'a>;
    type SerializeTuple = Inside<'a>;
    type SerializeTupleStruct = Inside<'a>;
    type SerializeTupleVariant = Inside<'a>;
    type SerializeMap = Inside<'a>;
    type SerializeStruct = Inside<'a>;
    type SerializeStructVariant = Inside<'a>;

    fn is_human_readable(&self) -> bool {
        false
    }

    collect_in_loops!();
    widened! {
        serialize_u8(u8) => serialize_u64;
        serialize_u16(u16) => serialize_u64;
        serialize_u32(u32) => serialize_u64;
        serialize_i8(i8) => serialize_i64;
        serialize_i16(i16) => serialize_i64;
        serialize_i32(i32) => serialize_i64;
    }
    fn serialize_u64(self, n: u64) -> Result<(), Error> {
        match n {
            ..0x80 => self.out.push(n as u8),
            0x80..=0xff => self.put(0xcc, [n as u8]),
            0x100..=0xffff => self.put(0xcd, (n as u16).to_be_bytes()),
            0x1_0000..=0xffff_ffff => self.put(0xce, (n as u32).to_be_bytes()),
            _ => self.put(0xcf, n.to_be_bytes()),
        }
        Ok(())
    }
    fn serialize_i64(self, n: i64) -> Result<(), Error> {
        match n {
            0.. => return self.serialize_u64(n.cast_unsigned()),
            -0x20..0 => self.out.push(n as u8),
            -0x80..-0x20 => self.put(0xd0, [n as u8]),
            -0x8000..-0x80 => self.put(0xd1, (n as i16).to_be_bytes()),
            -0x8000_0000..-0x8000 => self.put(0xd2, (n as i32).to_be_bytes()),
            _ => self.put(0xd3, n.to_be_bytes()),
        }
        Ok(())
    }
    fn serialize_u128(self, n: u128) -> Result<(), Error> {
        self.serialize_bytes(&n.to_be_bytes())
    }
    fn serialize_i128(self, n: i128) -> Result<(), Error> {
        self.serialize_bytes(&n.to_be_bytes())
    }
    fn serialize_f32(self, n: f32) -> Result<(), Error> {
        self.put(0xca, n.to_be_bytes());
        Ok(())
    }
    fn serialize_f64(self, n: f64) -> Result<(), Error> {
        self.put(0xcb, n.to_be_bytes());
        Ok(())
    }
    #[inline]
    fn serialize_bool(self, value: bool) -> Result<(), Error> {
        self.out.push(0xc2 | u8::from(value));
        Ok(())
    }
    fn serialize_char(self, letter: char) -> Result<(), Error> {
        self.serialize_str(letter.encode_utf8(&mut [0; 4]))
    }
    fn serialize_str(self, text: &str) -> Result<(), Error> {
        self.text(text);
        Ok(())
    }
    fn serialize_bytes(self, bytes: &[u8]) -> Result<(), Error> {
        self.length(0xc4, bytes.len());
        self.out.extend_from_slice(bytes);
        Ok(())
    }
    #[inline]
    fn serialize_unit(self) -> Result<(), Error> {
        self.out.push(NIL);
        Ok(())
    }
    #[inline]
    fn serialize_none(self) -> Result<(), Error> {
        self.serialize_unit()
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        let start = self.out.len();
        let result = value.serialize(&mut *self);
        self.close_some(start);
        result
    }
    fn serialize_unit_struct(self, _: &str) -> Result<(), Error> {
        self.head(Kind::List, 0);
        Ok(())
    }
    #[inline]
    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Result<(), Error> {
        self.serialize_str(name)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<(), Error> {
        let start = self.out.len();
        value.serialize(&mut *self)?;
        if name == rmp_serde::MSGPACK_EXT_STRUCT_NAME { self.make_extension(start) } else { Ok(()) }
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<(), Error> {
        self.variant(name);
        let mut inside = self.enter(1);
        inside.add(value)?;
        inside.close()
    }

    #[inline]
    fn serialize_seq(self, count: Option<usize>) -> Result<Inside<'a>, Error> {
        Ok(self.open(Kind::List, count))
    }
    #[inline]
    fn serialize_tuple(self, count: usize) -> Result<Inside<'a>, Error> {
        self.tuple_head(count);
        Ok(self.enter(1))
    }
    #[inline]
    fn serialize_tuple_struct(self, _: &str, count: usize) -> Result<Inside<'a>, Error> {
        self.serialize_tuple(count)
    }
    #[inline]
    fn serialize_map(self, count: Option<usize>) -> Result<Inside<'a>, Error> {
        Ok(self.open(Kind::Map, count))
    }
    #[inline]
    fn serialize_struct(self, _: &str, count: usize) -> Result<Inside<'a>, Error> {
        self.serialize_map(Some(count))
    }
    fn serialize_tuple_variant(self, _: &str, _: u32, name: &str, count: usize) -> Result<Inside<'a>, Error> {
        Ok(self.open_variant(name, Kind::List, count))
    }
    fn serialize_struct_variant(
        self,
        _: &str,
        _: u32,
        name: &str,
        count: usize,
    ) -> Result<Inside<'a>, Error> {
        Ok(self.open_variant(name, Kind::Map, count))
    }
}

/// A list, map or variant that is being written.
pub(crate) struct Inside<'a> {
    writer: &'a mut Writer,
    outer_level: usize,
    /// Its values lie too deep, or need a new stack.
    is_at_limit: bool,
    /// Where the head belongs, if the type has not told its length.
    uncounted: Option<(Kind, usize)>,
    /// The values so far. A map's keys count too.
    count: usize,
}

impl Inside<'_> {
    #[inline]
    fn add<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.count += 1;
        if self.is_at_limit { add_at_limit(&value, self.writer) } else { value.serialize(&mut *self.writer) }
    }

    #[inline]
    fn close(self) -> Result<(), Error> {
        self.writer.level = self.outer_level;
        if let Some((kind, start)) = self.uncounted {
            self.writer.insert_head(start, kind, self.count);
        }
        Ok(())
    }
}

#[cold]
fn add_at_limit(value: &dyn Part<Writer>, writer: &mut Writer) -> Result<(), Error> {
    if writer.level > LEVELS { Err(too_deep()) } else { stack::write_on_new_stack(value, writer) }
}

macro_rules! parts {
    ($($of:ident: $($function:ident($($name:ident)?))*;)*) => {$(
        impl $of for Inside<'_> {
            type Ok = ();
            type Error = Error;
            $(#[inline]
            fn $function<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> Result<(), Error> {
                $(self.writer.text($name);)?
                self.add(value)
            })*
            #[inline]
            fn end(self) -> Result<(), Error> {
                self.close()
            }
        }
    )*};
}
parts! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(name);
    SerializeStructVariant: serialize_field(name);
}
