//! The parts of the format. Each value and each step of a patch begins with a head: a kind and a number.

use crate::patch::error::{Error, deeper};

/// The largest number of a head, which a double still holds exactly.
pub(crate) const MAX_NUMBER: u64 = (1 << 53) - 1;
/// What a decimal is divided by; the low three bits of its number choose.
const SCALES: [f64; 8] = [1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8];
/// A decimal with more digits is hardly shorter than a double.
const MAX_DIGITS: f64 = 1e12;
/// A head from this byte on is an integer of 14 bits: most coordinates take two bytes.
const SHORT: u8 = 0xc0;

// The numbers of `Kind::Simple`.
pub(crate) const NULL: u64 = 0;
pub(crate) const FALSE: u64 = 1;
pub(crate) const TRUE: u64 = 2;
const DOUBLE: u64 = 3;

const ENDS_EARLY: Error = Error::Malformed("it reaches past the end of a value");
const NO_VALUE: Error = Error::Malformed("a value has an unknown head");

/// The high four bits of a head.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Simple,
    Integer,
    NegativeInteger,
    Decimal,
    NegativeDecimal,
    Text,
    List,
    Object,
    Keep,
    Remove,
    Insert,
    Edit,
}

impl Kind {
    const ALL: [Self; 12] = [
        Self::Simple,
        Self::Integer,
        Self::NegativeInteger,
        Self::Decimal,
        Self::NegativeDecimal,
        Self::Text,
        Self::List,
        Self::Object,
        Self::Keep,
        Self::Remove,
        Self::Insert,
        Self::Edit,
    ];

    pub(crate) fn has_entries(self) -> bool {
        matches!(self, Self::List | Self::Object)
    }
}

pub(crate) fn put_head(out: &mut Vec<u8>, kind: Kind, number: u64) {
    if kind == Kind::Integer && (8..1 << 14).contains(&number) {
        return out.extend([SHORT | (number >> 8) as u8, number as u8]);
    }
    let mut rest = number >> 3;
    out.push((kind as u8) << 4 | u8::from(rest > 0) << 3 | (number as u8 & 7));
    while rest > 0 {
        out.push(u8::from(rest > 127) << 7 | (rest as u8 & 127));
        rest >>= 7;
    }
}

/// Puts a head before the bytes from `start` on.
pub(crate) fn put_head_at(out: &mut Vec<u8>, start: usize, kind: Kind, number: usize) {
    let end = out.len();
    put_head(out, kind, number as u64);
    let head_bytes = out.len() - end;
    out[start..].rotate_right(head_bytes);
}

/// Makes a list or an object of the entries from `start` on.
pub(crate) fn enclose(out: &mut Vec<u8>, start: usize, kind: Kind) {
    put_head_at(out, start, kind, out.len() - start);
}

/// Writes a finite number in the first form that gives the same bits back.
pub(crate) fn put_number(out: &mut Vec<u8>, number: f64) {
    let (integer, decimal) = match number.is_sign_negative() {
        true => (Kind::NegativeInteger, Kind::NegativeDecimal),
        false => (Kind::Integer, Kind::Decimal),
    };
    let size = number.abs();
    if size as u64 <= MAX_NUMBER && size as u64 as f64 == size {
        return put_head(out, integer, size as u64);
    }
    for (index, scale) in (0..).zip(SCALES).take_while(|(_, scale)| size * scale < MAX_DIGITS) {
        let digits = (size * scale + 0.5) as u64;
        if digits as f64 / scale == size {
            return put_head(out, decimal, digits << 3 | index);
        }
    }
    put_head(out, Kind::Simple, DOUBLE);
    out.extend(number.to_le_bytes());
}

/// One level of a value.
pub(crate) enum Token<'a> {
    Literal(&'static str),
    Number(f64),
    Text(&'a str),
    /// A list or an object.
    Entries(Kind, Reader<'a>),
}

/// A member of an object.
#[derive(Clone, Copy)]
pub(crate) struct Member<'a> {
    /// Without its head.
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    /// Key and value, as they are written.
    pub(crate) whole: &'a [u8],
}

/// The bytes that are not read yet.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    /// The kind of a value, and what follows its head.
    pub(crate) fn open(value: &'a [u8]) -> Result<(Kind, Self), Error> {
        let mut inside = Self(value);
        Ok((inside.head()?.0, inside))
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn finish(self) -> Result<(), Error> {
        if self.is_empty() { Ok(()) } else { Err(Error::Malformed("bytes follow its end")) }
    }

    #[inline]
    pub(crate) fn head(&mut self) -> Result<(Kind, u64), Error> {
        let first = self.byte()?;
        let Some(&kind) = Kind::ALL.get(usize::from(first >> 4)) else {
            return Ok((Kind::Integer, u64::from(first - SHORT) << 8 | u64::from(self.byte()?)));
        };
        let (mut number, mut has_more, mut shift) = (u64::from(first & 7), first & 8 != 0, 3);
        while has_more {
            let byte = self.byte()?;
            number |= u64::from(byte & 127) << shift;
            if shift > 52 || number > MAX_NUMBER {
                return Err(Error::Malformed("a head has more than 53 bits"));
            }
            (has_more, shift) = (byte > 127, shift + 7);
        }
        Ok((kind, number))
    }

    /// The bytes of the next value. It looks at the head only.
    #[inline]
    pub(crate) fn value(&mut self) -> Result<&'a [u8], Error> {
        let start = *self;
        let (kind, number) = self.head()?;
        if kind == Kind::Text || kind.has_entries() {
            self.take(number)?;
        } else if (kind, number) == (Kind::Simple, DOUBLE) {
            self.take(8)?;
        }
        Ok(self.since(start))
    }

    /// The next member, or `None` at the object's end.
    #[inline]
    pub(crate) fn member(&mut self) -> Result<Option<Member<'a>>, Error> {
        if self.is_empty() {
            return Ok(None);
        }
        let start = *self;
        let (_, length) = self.head()?;
        Ok(Some(Member { key: self.take(length)?, value: self.value()?, whole: self.since(start) }))
    }

    /// The bytes of the next entries of a list or an object.
    pub(crate) fn entries(&mut self, of: Kind, count: u64) -> Result<&'a [u8], Error> {
        let start = *self;
        for _ in 0..if of == Kind::Object { 2 * count } else { count } {
            self.value()?;
        }
        Ok(self.since(start))
    }

    pub(crate) fn token(&mut self) -> Result<Token<'a>, Error> {
        let (kind, number) = self.head()?;
        let decimal = || (number >> 3) as f64 / SCALES[(number & 7) as usize];
        Ok(match kind {
            Kind::Simple => match number {
                NULL => Token::Literal("null"),
                FALSE => Token::Literal("false"),
                TRUE => Token::Literal("true"),
                DOUBLE => {
                    let double = self.take(8)?.first_chunk().copied().map(f64::from_le_bytes);
                    let finite = double.filter(|double| double.is_finite());
                    Token::Number(finite.ok_or(Error::Malformed("a number is not finite"))?)
                }
                _ => return Err(NO_VALUE),
            },
            Kind::Integer => Token::Number(number as f64),
            Kind::NegativeInteger => Token::Number(-(number as f64)),
            Kind::Decimal => Token::Number(decimal()),
            Kind::NegativeDecimal => Token::Number(-decimal()),
            Kind::Text => Token::Text(
                str::from_utf8(self.take(number)?).map_err(|_| Error::Malformed("a text is not UTF-8"))?,
            ),
            Kind::List | Kind::Object => Token::Entries(kind, Self(self.take(number)?)),
            Kind::Keep | Kind::Remove | Kind::Insert | Kind::Edit => return Err(NO_VALUE),
        })
    }

    /// Reads the next value with all that is in it.
    pub(crate) fn check_value(&mut self, depth: usize) -> Result<(), Error> {
        let Token::Entries(kind, mut entries) = self.token()? else { return Ok(()) };
        let (depth, mut last_key) = (deeper(depth)?, None);
        while !entries.is_empty() {
            if kind == Kind::Object {
                let Token::Text(key) = entries.token()? else {
                    return Err(Error::Malformed("a key is not text"));
                };
                if last_key.replace(key) >= Some(key) {
                    return Err(Error::Malformed("keys are repeated or out of order"));
                }
            }
            entries.check_value(depth)?;
        }
        Ok(())
    }

    fn byte(&mut self) -> Result<u8, Error> {
        self.0.split_off_first().copied().ok_or(ENDS_EARLY)
    }

    fn take(&mut self, count: u64) -> Result<&'a [u8], Error> {
        usize::try_from(count).ok().and_then(|count| self.0.split_off(..count)).ok_or(ENDS_EARLY)
    }

    fn since(self, start: Self) -> &'a [u8] {
        &start.0[..start.0.len() - self.0.len()]
    }
}
