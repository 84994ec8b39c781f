//! The JSON serializer. Values that JSON has no form for get one that [`crate::json::read`] knows.

use std::{any::type_name, ops::Range};

use base64::Engine as _;
use serde::ser::{
    Error as _, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant,
    SerializeTuple, SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use crate::json::{
    Error, Form, LEVELS, RAW, SOME,
    collect::collect_in_loops,
    key::{KeyWriter, is_doubtful},
    scan::{MAX_SAFE_INTEGER, is_plain, non_finite_in},
    shape::Shapes,
    stack::{self, Part},
};

/// Writes one value.
pub(crate) struct Writer {
    out: Vec<u8>,
    pub form: Form,
    /// Escapes the first character of each string that looks like a number, and writes an f32 with the digits of an
    /// f64. Then even `deserialize_any` reads both back exactly: see [`crate::json::resolve::Guess`].
    pub marked: bool,
    /// No more bytes than this.
    limit: usize,
    /// Records the shapes of the written objects, if it is set.
    pub shapes: Option<Shapes>,
    level: usize,
}

impl Writer {
    #[inline]
    pub fn new(form: Form, limit: usize) -> Self {
        Self { out: Vec::with_capacity(128), form, marked: false, limit, shapes: None, level: 0 }
    }

    /// The JSON, if the value's `Serialize` has returned `Ok`.
    #[inline]
    pub fn finish(self, result: Result<(), Error>) -> Result<String, Error> {
        result?;
        String::from_utf8(self.out).map_err(|e| Error::new(e.to_string()))
    }

    #[inline]
    pub fn put(&mut self, text: &str) -> Result<(), Error> {
        if self.out.len() + text.len() > self.limit {
            return Err(self.too_long());
        }
        self.out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    #[cold]
    fn too_long(&self) -> Error {
        Error::new(format!("its JSON is longer than {} bytes", self.limit))
    }

    /// Numbers and texts are written as serde_json writes them.
    pub fn scalar(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        serde_json::to_writer(&mut self.out, value).map_err(Error::custom)?;
        self.put("")
    }

    pub fn text(&mut self, text: &str, is_doubtful: fn(&str) -> bool) -> Result<(), Error> {
        if self.marked || !is_plain(text) {
            return self.escaped(text, is_doubtful);
        }
        self.out.push(b'"');
        self.out.extend_from_slice(text.as_bytes());
        self.put("\"")
    }

    #[inline(never)]
    fn escaped(&mut self, text: &str, is_doubtful: fn(&str) -> bool) -> Result<(), Error> {
        match text.as_bytes() {
            // The same string, but with an escape, which the reader never takes for a number.
            [first, ..] if self.marked && is_doubtful(text) => {
                self.put(&format!("\"\\u{first:04x}"))?;
                let start = self.out.len();
                self.scalar(&text[1..])?;
                self.out.remove(start);
                Ok(())
            }
            _ => self.scalar(text),
        }
    }

    /// An integer, as text where readers of JSON would round it.
    fn integer<N: Serialize + Copy + TryInto<i64>>(&mut self, n: N) -> Result<(), Error> {
        let exact =
            self.form == Form::Stored || n.try_into().is_ok_and(|n| n.unsigned_abs() <= MAX_SAFE_INTEGER);
        match exact {
            true => self.scalar(&n),
            false => {
                self.put("\"")?;
                self.scalar(&n)?;
                self.put("\"")
            }
        }
    }

    pub fn float(&mut self, n: f64, plain: &impl Serialize) -> Result<(), Error> {
        match n {
            n if n.is_nan() => self.put("\"NaN\""),
            f64::INFINITY => self.put("\"Infinity\""),
            f64::NEG_INFINITY => self.put("\"-Infinity\""),
            _ => self.scalar(plain),
        }
    }

    #[inline]
    fn open(&mut self, bracket: &str) -> Result<(), Error> {
        if self.level == LEVELS {
            return Err(Error::too_deep());
        }
        self.level += 1;
        if let Some(shapes) = &mut self.shapes {
            shapes.open(self.out.len());
        }
        self.put(bracket)
    }

    #[inline]
    fn close(&mut self, bracket: &str) -> Result<(), Error> {
        self.level -= 1;
        if let Some(shapes) = &mut self.shapes {
            shapes.close();
        }
        self.put(bracket)
    }

    #[inline]
    fn value(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        if stack::is_low_at(self.level) {
            stack::write_on_new_stack(&value, self)
        } else {
            value.serialize(self)
        }
    }

    /// Follows the value of a `Some`, which was written at `start`.
    #[inline]
    fn finish_some(&mut self, start: usize) -> Result<(), Error> {
        if let Some(shapes) = &mut self.shapes {
            shapes.some(start);
        }
        let wrap = |written: &[u8]| {
            written == b"null" || written.strip_prefix(b"{").is_some_and(|w| w.starts_with(SOME.as_bytes()))
        };
        if self.form == Form::Stored && wrap(&self.out[start..]) {
            let wrapper = format!("{{{SOME}:").into_bytes();
            if let Some(shapes) = &mut self.shapes {
                shapes.moved(start, wrapper.len());
            }
            self.out.splice(start..start, wrapper);
            self.put("}")?;
        }
        Ok(())
    }

    fn variant(&mut self, name: &str) -> Result<(), Error> {
        self.open("{")?;
        self.scalar(name)?;
        self.put(":")
    }
}

impl<'w> Serializer for &'w mut Writer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Inside<'w>;
    type SerializeTuple = Inside<'w>;
    type SerializeTupleStruct = Inside<'w>;
    type SerializeTupleVariant = Inside<'w>;
    type SerializeMap = Inside<'w>;
    type SerializeStruct = Inside<'w>;
    type SerializeStructVariant = Inside<'w>;

    collect_in_loops!();

    fn serialize_bool(self, v: bool) -> Result<(), Error> {
        self.put(if v { "true" } else { "false" })
    }
    fn serialize_i8(self, v: i8) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_i16(self, v: i16) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_i32(self, v: i32) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_i64(self, v: i64) -> Result<(), Error> {
        self.integer(v)
    }
    fn serialize_i128(self, v: i128) -> Result<(), Error> {
        self.integer(v)
    }
    fn serialize_u8(self, v: u8) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_u16(self, v: u16) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_u32(self, v: u32) -> Result<(), Error> {
        self.scalar(&v)
    }
    fn serialize_u64(self, v: u64) -> Result<(), Error> {
        self.integer(v)
    }
    fn serialize_u128(self, v: u128) -> Result<(), Error> {
        self.integer(v)
    }
    fn serialize_f32(self, v: f32) -> Result<(), Error> {
        let wide = f64::from(v);
        if self.marked {
            return self.float(wide, &wide);
        }
        let start = self.out.len();
        self.float(wide, &v)?;
        if self.form == Form::Sent && v.is_finite() && !is_read_as(v, &self.out[start..]) {
            self.out.truncate(start);
            return self.float(wide, &wide);
        }
        Ok(())
    }
    fn serialize_f64(self, v: f64) -> Result<(), Error> {
        self.float(v, &v)
    }
    fn serialize_char(self, v: char) -> Result<(), Error> {
        self.serialize_str(v.encode_utf8(&mut [0; 4]))
    }
    #[inline]
    fn serialize_str(self, v: &str) -> Result<(), Error> {
        self.text(v, |v| non_finite_in(v).is_some())
    }
    fn serialize_bytes(self, v: &[u8]) -> Result<(), Error> {
        match self.form {
            Form::Stored => v.serialize(self),
            Form::Sent => self.scalar(&base64::prelude::BASE64_STANDARD.encode(v)),
        }
    }
    fn serialize_none(self) -> Result<(), Error> {
        self.put("null")
    }
    fn serialize_some<T: Serialize + ?Sized>(self, v: &T) -> Result<(), Error> {
        let start = self.out.len();
        v.serialize(&mut *self)?;
        self.finish_some(start)
    }
    fn serialize_unit(self) -> Result<(), Error> {
        self.put("null")
    }
    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        self.put("null")
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<(), Error> {
        self.scalar(variant)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, v: &T) -> Result<(), Error> {
        v.serialize(self)
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        v: &T,
    ) -> Result<(), Error> {
        self.variant(variant)?;
        if let Err(error) = self.value(v) {
            return Err(error.in_member(variant));
        }
        self.close("}")
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Result<Inside<'w>, Error> {
        self.open("[")?;
        Ok(Inside { writer: self, next: 0, key: 0..0, end: "]" })
    }
    fn serialize_tuple(self, _: usize) -> Result<Inside<'w>, Error> {
        self.serialize_seq(None)
    }
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Inside<'w>, Error> {
        self.serialize_seq(None)
    }
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Inside<'w>, Error> {
        self.variant(variant)?;
        self.put("[")?;
        Ok(Inside { writer: self, next: 0, key: 0..0, end: "]}" })
    }
    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Result<Inside<'w>, Error> {
        self.open("{")?;
        Ok(Inside { writer: self, next: 0, key: 0..0, end: "}" })
    }
    #[inline]
    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Inside<'w>, Error> {
        if name == RAW {
            self.open("")?;
            return Ok(Inside { writer: self, next: 0, key: 0..0, end: "" });
        }
        self.serialize_map(None)
    }
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Inside<'w>, Error> {
        self.variant(variant)?;
        self.put("{")?;
        Ok(Inside { writer: self, next: 0, key: 0..0, end: "}}" })
    }
}

/// A list or an object that is being written.
pub(crate) struct Inside<'w> {
    writer: &'w mut Writer,
    next: usize,
    /// Where the output has the key of a map whose value comes next.
    key: Range<usize>,
    end: &'static str,
}

impl Inside<'_> {
    #[inline]
    fn comma(&mut self) -> Result<(), Error> {
        self.next += 1;
        if self.next > 1 { self.writer.put(",") } else { Ok(()) }
    }
    fn item(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        self.comma()?;
        let Err(error) = self.writer.value(value) else { return Ok(()) };
        Err(error.in_item(self.next - 1))
    }
    /// Inlined with `serialize_field`, so that the compiler decides whether the name needs escapes.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn member(&mut self, name: &'static str, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        if name == RAW {
            return self.raw(&value);
        }
        if is_plain(name) && !self.writer.marked {
            self.plain_name(name)?;
        } else {
            self.escaped_name(name)?;
        }
        self.field(name);
        let Err(error) = self.value(value) else { return Ok(()) };
        Err(error.in_member(name))
    }
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn plain_name(&mut self, name: &str) -> Result<(), Error> {
        let out = &mut self.writer.out;
        match self.next {
            0 => out.push(b'"'),
            _ => out.extend_from_slice(b",\""),
        }
        self.next += 1;
        out.extend_from_slice(name.as_bytes());
        self.writer.put("\":")
    }
    #[cold]
    fn escaped_name(&mut self, name: &str) -> Result<(), Error> {
        self.comma()?;
        self.writer.escaped(name, is_doubtful)?;
        self.writer.put(":")
    }
    #[cold]
    fn in_entry(&self, error: Error) -> Error {
        error.in_member(String::from_utf8_lossy(&self.writer.out[self.key.clone()]).trim_matches('"'))
    }
    /// A text that is JSON itself.
    fn raw(&mut self, json: &dyn Part<Writer>) -> Result<(), Error> {
        let start = self.writer.out.len();
        json.write(self.writer)?;
        let json: String = serde_json::from_slice(&self.writer.out[start..]).map_err(Error::custom)?;
        self.writer.out.truncate(start);
        self.writer.put(&json)
    }
    #[inline]
    fn field(&mut self, name: &str) {
        if let Some(shapes) = &mut self.writer.shapes {
            shapes.field(name);
        }
    }
    #[inline]
    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let start = self.writer.out.len();
        self.writer.value(value)?;
        if let Some(shapes) = &mut self.writer.shapes {
            shapes.value(type_name::<T>(), &self.writer.out[start..]);
        }
        Ok(())
    }
    #[inline]
    fn finish(self) -> Result<(), Error> {
        self.writer.close(self.end)
    }
}

macro_rules! lists {
    ($($of:ident $function:ident)*) => {$(
        impl $of for Inside<'_> {
            type Ok = ();
            type Error = Error;
            fn $function<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.item(value)
            }
            #[inline]
            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }
    )*};
}
lists! {
    SerializeSeq serialize_element
    SerializeTuple serialize_element
    SerializeTupleStruct serialize_field
    SerializeTupleVariant serialize_field
}

macro_rules! structs {
    ($($of:ident)*) => {$(
        impl $of for Inside<'_> {
            type Ok = ();
            type Error = Error;
            #[cfg_attr(not(debug_assertions), inline(always))]
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), Error> {
                self.member(name, value)
            }
            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                self.field(name);
                Ok(())
            }
            #[inline]
            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }
    )*};
}
structs! { SerializeStruct SerializeStructVariant }

impl SerializeMap for Inside<'_> {
    type Ok = ();
    type Error = Error;
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.comma()?;
        let start = self.writer.out.len();
        key.serialize(KeyWriter(self.writer))?;
        self.key = start..self.writer.out.len();
        if let Some(shapes) = &mut self.writer.shapes {
            shapes.key(type_name::<T>(), std::str::from_utf8(&self.writer.out[start..]).unwrap_or_default());
        }
        self.writer.put(":")
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let Err(error) = self.value(value) else { return Ok(()) };
        Err(self.in_entry(error))
    }
    #[inline]
    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}

/// Whether a reader that has only f64 gets this f32 back from its shortest text. `f32::MAX` would become infinity.
fn is_read_as(v: f32, text: &[u8]) -> bool {
    let read = std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
    #[expect(clippy::cast_possible_truncation, reason = "that is what readers do")]
    read.is_some_and(|n| n.abs() <= f64::from(f32::MAX) && n as f32 == v)
}
