//! Reads a number where the type asks for one, from every form that JSON has for it.

use std::borrow::Cow;

use serde::de::{Expected, Visitor};

use super::{Reader, out_of_range, wide_in};
use crate::json::{
    Error, Form,
    scan::{Number, non_finite_in, number_in},
};

impl<'de> Reader<'de> {
    /// The number that is wanted here, also where it stands in a text.
    pub(super) fn number(&mut self, expected: &dyn Expected) -> Result<Number<'de>, Error> {
        let start = self.cursor.at;
        match self.cursor.peek()? {
            b'-' | b'0'..=b'9' => self.cursor.number(),
            b'"' => match self.cursor.string()? {
                Cow::Borrowed(text) if number_in(text).is_some() => Ok(number_in(text).expect("seen")),
                _ => {
                    self.cursor.at = start;
                    Err(self.other(expected))
                }
            },
            _ => Err(self.other(expected)),
        }
    }

    #[inline]
    pub(super) fn integer<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.natural() {
            Some(n) => visitor.visit_u64(n),
            None => self.other_integer(visitor),
        }
    }

    #[inline(never)]
    fn other_integer<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        match self.number(&visitor)?.whole() {
            Number::Natural(n) => visitor.visit_u64(n),
            Number::Negative(n) => visitor.visit_i64(n),
            Number::Large(text) => Err(out_of_range(text, &visitor)),
            real @ Number::Real(_) => visitor.visit_f64(real.to_f64().unwrap_or(f64::INFINITY)),
        }
    }

    /// A 128-bit integer as callers get it in results: MessagePack has it as 16 bytes, and those become base64.
    pub(super) fn wide(&mut self) -> Result<Option<[u8; 16]>, Error> {
        if self.form != Form::Sent || self.cursor.peek()? != b'"' {
            return Ok(None);
        }
        let start = self.cursor.at;
        let found = wide_in(&self.cursor.string()?);
        if found.is_none() {
            self.cursor.at = start;
        }
        Ok(found)
    }

    /// Reads NaN or an infinity, if one is next.
    pub(super) fn non_finite(&mut self) -> Result<Option<f64>, Error> {
        let start = self.cursor.at;
        let found = match self.cursor.peek()? {
            b'"' => non_finite_in(&self.cursor.string()?),
            // serde_json writes these floats as null, and stored values may come from it.
            b'n' if self.form == Form::Stored => self.cursor.name("null").map(|()| Some(f64::NAN))?,
            _ => return Ok(None),
        };
        if found.is_none() {
            self.cursor.at = start;
        }
        Ok(found)
    }

    /// What a caller sends as text because a number would be rounded.
    pub(super) fn long_number<'a>(&self, text: &'a str) -> Option<Number<'a>> {
        if self.form == Form::Sent { number_in(text).filter(|n| n.is_long()) } else { None }
    }
}
