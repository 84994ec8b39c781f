//! The JSON tokenizer: white space, literals, numbers and strings. It knows nothing of types.

use std::borrow::Cow;

use crate::json::{Error, error};

/// The largest integer that JavaScript holds safely: `Number.MAX_SAFE_INTEGER`.
pub(crate) const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// A position in a JSON document.
#[derive(Clone, Copy)]
pub(crate) struct Cursor<'de> {
    pub text: &'de str,
    pub at: usize,
}

/// A number as it is written.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Number<'de> {
    Natural(u64),
    Negative(i64),
    /// An integer of more than 64 bits.
    Large(&'de str),
    /// With a fraction or an exponent; also `-0`.
    Real(&'de str),
}

impl Number<'_> {
    pub fn to_f64(self) -> Option<f64> {
        #[expect(clippy::cast_precision_loss, reason = "the nearest f64 is what is asked for")]
        let number = match self {
            Self::Natural(n) => n as f64,
            Self::Negative(n) => n as f64,
            Self::Large(text) | Self::Real(text) => text.parse().ok()?,
        };
        number.is_finite().then_some(number)
    }

    pub fn to_f32(self) -> Option<f32> {
        #[expect(clippy::cast_precision_loss, reason = "the nearest f32 is what is asked for")]
        let number = match self {
            Self::Natural(n) => n as f32,
            Self::Negative(n) => n as f32,
            Self::Large(text) | Self::Real(text) => text.parse().ok()?,
        };
        number.is_finite().then_some(number)
    }

    /// An integer that many readers of JSON would round.
    pub fn is_long(self) -> bool {
        match self {
            Self::Natural(n) => n > MAX_SAFE_INTEGER,
            Self::Negative(n) => n.unsigned_abs() > MAX_SAFE_INTEGER,
            Self::Large(_) => true,
            Self::Real(_) => false,
        }
    }

    /// An integer written as `5.0` or `5e0`; others as they are.
    pub fn whole(self) -> Self {
        match (self, self.to_f64()) {
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked")]
            (Self::Real(_), Some(n)) if n.fract() == 0.0 && n.abs() <= MAX_SAFE_INTEGER as f64 => {
                match n < 0.0 {
                    true => Self::Negative(n as i64),
                    false => Self::Natural(n as u64),
                }
            }
            _ => self,
        }
    }
}

impl<'de> Cursor<'de> {
    pub fn new(text: &'de str) -> Self {
        Self { text, at: 0 }
    }

    fn bytes(&self) -> &'de [u8] {
        self.text.as_bytes()
    }

    /// The next byte that is not white space, if there is one; the cursor stands on it.
    #[inline]
    fn next(&mut self) -> Option<u8> {
        let bytes = self.bytes();
        loop {
            match bytes.get(self.at) {
                Some(b' ' | b'\n' | b'\t' | b'\r') => self.at += 1,
                next => return next.copied(),
            }
        }
    }

    /// The next byte that is not white space; the cursor stands on it.
    #[inline]
    pub fn peek(&mut self) -> Result<u8, Error> {
        match self.bytes().get(self.at) {
            Some(&byte) if byte > b' ' => Ok(byte),
            _ => self.peek_behind_space(),
        }
    }

    /// Stored JSON has no white space.
    #[cold]
    fn peek_behind_space(&mut self) -> Result<u8, Error> {
        self.next().ok_or_else(|| self.syntax_error("the text ends too early"))
    }

    /// Passes over `byte` if it is the next one.
    #[inline]
    pub fn take(&mut self, byte: u8) -> Result<bool, Error> {
        let taken = self.peek()? == byte;
        self.at += usize::from(taken);
        Ok(taken)
    }

    #[inline]
    pub fn need(&mut self, byte: u8) -> Result<(), Error> {
        if self.bytes().get(self.at) == Some(&byte) {
            self.at += 1;
            return Ok(());
        }
        self.need_behind_space(byte)
    }

    #[cold]
    fn need_behind_space(&mut self, byte: u8) -> Result<(), Error> {
        match self.take(byte)? {
            true => Ok(()),
            false => Err(self.syntax_error(&format!("expected {:?}", char::from(byte)))),
        }
    }

    pub fn end(&mut self) -> Result<(), Error> {
        match self.next() {
            None => Ok(()),
            Some(_) => Err(self.syntax_error("there is more behind the end")),
        }
    }

    /// A syntax error at the cursor, with line and column.
    #[cold]
    pub fn syntax_error(&self, what: &str) -> Error {
        let before = &self.bytes()[..self.at.min(self.text.len())];
        let line = before.iter().filter(|b| **b == b'\n').count() + 1;
        let column = before.iter().rev().take_while(|b| **b != b'\n').count() + 1;
        let near = self.text.get(self.at..).filter(|rest| !rest.is_empty());
        let near = near.map_or_else(String::new, |rest| format!(" near {}", error::text(rest)));
        Error::new(format!("this is no JSON: {what}, at line {line} column {column}{near}"))
    }

    #[inline]
    pub fn name(&mut self, name: &'static str) -> Result<(), Error> {
        match self.text.get(self.at..).is_some_and(|rest| rest.starts_with(name)) {
            true => {
                self.at += name.len();
                Ok(())
            }
            false => Err(self.syntax_error(&format!("expected {name}"))),
        }
    }

    /// Passes over the most common kind of number: up to 19 digits and nothing else. Otherwise the cursor stays.
    #[inline]
    pub fn natural(&mut self) -> Option<u64> {
        let (value, end) = self.digits();
        let is_natural = match end - self.at {
            1 => true,
            2..20 => self.bytes()[self.at] != b'0',
            _ => false,
        };
        if !is_natural || matches!(self.bytes().get(end), Some(b'.' | b'e' | b'E')) {
            return None;
        }
        self.at = end;
        Some(value)
    }

    /// The value of the digits that begin here, wrapped to 64 bits, and where they end.
    #[inline]
    fn digits(&self) -> (u64, usize) {
        let (mut wrapped, mut end) = (0u64, self.at);
        while let Some(digit) = self.bytes().get(end).map(|b| b.wrapping_sub(b'0')).filter(|d| *d < 10) {
            wrapped = wrapped.wrapping_mul(10).wrapping_add(digit.into());
            end += 1;
        }
        (wrapped, end)
    }

    /// The number that begins here.
    #[inline]
    pub fn number(&mut self) -> Result<Number<'de>, Error> {
        let (bytes, start) = (self.bytes(), self.at);
        let negative = bytes.get(start) == Some(&b'-');
        self.at += usize::from(negative);
        let first = self.at;
        let (wrapped, end) = self.digits();
        self.at = end;
        if self.at == first || self.at > first + 1 && bytes[first] == b'0' {
            self.at = start;
            return Err(self.syntax_error("a number begins with one digit that is not 0, or is 0"));
        }
        if matches!(bytes.get(self.at), Some(b'.' | b'e' | b'E')) {
            return self.real(start);
        }
        // Up to 19 digits cannot overflow.
        let value = if end - first < 20 { Some(wrapped) } else { self.text[first..end].parse().ok() };
        let text = || &self.text[start..end];
        Ok(match value {
            Some(0) if negative => Number::Real(text()),
            Some(n) if !negative => Number::Natural(n),
            Some(n) => 0i64.checked_sub_unsigned(n).map_or_else(|| Number::Large(text()), Number::Negative),
            None => Number::Large(text()),
        })
    }

    fn real(&mut self, start: usize) -> Result<Number<'de>, Error> {
        let bytes = self.bytes();
        let digits = |cursor: &mut Self| {
            let first = cursor.at;
            while bytes.get(cursor.at).is_some_and(u8::is_ascii_digit) {
                cursor.at += 1;
            }
            if cursor.at == first { Err(cursor.syntax_error("expected a digit")) } else { Ok(()) }
        };
        if bytes[self.at] == b'.' {
            self.at += 1;
            digits(self)?;
        }
        if matches!(bytes.get(self.at), Some(b'e' | b'E')) {
            self.at += 1;
            self.at += usize::from(matches!(bytes.get(self.at), Some(b'+' | b'-')));
            digits(self)?;
        }
        Ok(Number::Real(&self.text[start..self.at]))
    }

    /// The text that begins here with its quotation mark. Borrowed: it was written without an escape.
    #[inline]
    pub fn string(&mut self) -> Result<Cow<'de, str>, Error> {
        match self.plain() {
            Some(text) => Ok(Cow::Borrowed(text)),
            None => self.escaped().map(Cow::Owned),
        }
    }

    /// As [`Self::string`], for a text without an escape. Otherwise the cursor stays.
    fn plain(&mut self) -> Option<&'de str> {
        let rest = self.text.get(self.at + 1..)?;
        let len = plain_len(rest.as_bytes());
        if rest.as_bytes().get(len) != Some(&b'"') {
            return None;
        }
        let text = rest.get(..len)?;
        self.at += len + 2;
        Some(text)
    }

    fn escaped(&mut self) -> Result<String, Error> {
        let start = self.at + 1;
        self.at = start + plain_len(&self.bytes()[start..]);
        let mut text = self.text[start..self.at].to_owned();
        loop {
            match self.bytes().get(self.at) {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(text);
                }
                Some(b'\\') => text.push(self.escape()?),
                Some(_) => return Err(self.syntax_error("a control character in a text is written as \\u….")),
                None => return Err(self.syntax_error("a text does not end")),
            }
            let plain = self.at;
            self.at += plain_len(&self.bytes()[plain..]);
            text.push_str(&self.text[plain..self.at]);
        }
    }

    fn escape(&mut self) -> Result<char, Error> {
        let kind = self.bytes().get(self.at + 1);
        self.at += 2;
        Ok(match kind {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => {
                let first = self.hex_escape()?;
                let half = |n: u32| (0xd800..0xdc00).contains(&n);
                let code = match half(first) && self.text[self.at..].starts_with("\\u") {
                    false => first,
                    true => {
                        self.at += 2;
                        let second = self.hex_escape()?.wrapping_sub(0xdc00);
                        if second < 0x400 { 0x10000 + ((first - 0xd800) << 10) + second } else { first }
                    }
                };
                char::from_u32(code).ok_or_else(|| self.syntax_error("half a character"))?
            }
            _ => {
                self.at -= 2;
                return Err(self.syntax_error("an escape that JSON does not know"));
            }
        })
    }

    fn hex_escape(&mut self) -> Result<u32, Error> {
        let digits = self.text.get(self.at..self.at + 4).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = digits.and_then(|d| u32::from_str_radix(d, 16).ok());
        let code = code.ok_or_else(|| self.syntax_error("expected four hexadecimal digits"))?;
        self.at += 4;
        Ok(code)
    }

    /// Skips one value of any kind, without recursion.
    pub fn skip(&mut self) -> Result<(), Error> {
        let mut open: Vec<u8> = Vec::new();
        loop {
            match self.peek()? {
                opens @ (b'{' | b'[') => {
                    self.at += 1;
                    let closes = opens + 2;
                    if !self.take(closes)? {
                        open.push(closes);
                        if closes == b'}' {
                            self.key()?;
                        }
                        continue;
                    }
                }
                b'"' => drop(self.string()?),
                b'n' => self.name("null")?,
                b't' => self.name("true")?,
                b'f' => self.name("false")?,
                _ => drop(self.number()?),
            }
            // A value has ended. Close every container that ends with it.
            loop {
                let Some(&closes) = open.last() else { return Ok(()) };
                if self.take(closes)? {
                    open.pop();
                    continue;
                }
                self.need(b',')?;
                if closes == b'}' {
                    self.key()?;
                }
                break;
            }
        }
    }

    /// A member's name and its colon.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn key(&mut self) -> Result<Cow<'de, str>, Error> {
        if self.peek()? != b'"' {
            return Err(self.syntax_error("expected a name in quotation marks"));
        }
        let key = self.string()?;
        self.need(b':').map(|()| key)
    }

    /// The nesting depth of the list or object at the cursor.
    pub fn levels(&self) -> usize {
        let (mut level, mut most, mut quoted) = (0usize, 0, false);
        let mut bytes = self.bytes()[self.at..].iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => quoted = !quoted,
                b'\\' if quoted => drop(bytes.next()),
                b'{' | b'[' if !quoted => {
                    level += 1;
                    most = most.max(level);
                }
                b'}' | b']' if !quoted => {
                    level = level.saturating_sub(1);
                    if level == 0 {
                        break;
                    }
                }
                _ => {}
            }
        }
        most
    }
}

/// The offset of the next quotation mark, backslash or control character. It tests eight bytes at a time (SWAR),
/// because most of a state is strings.
#[inline]
fn plain_len(bytes: &[u8]) -> usize {
    let mut rest = bytes;
    let found = loop {
        // The zeros behind the last bytes count as control characters.
        let Some((word, later)) = rest.split_first_chunk() else { break special_bytes(short_word(rest)) };
        match special_bytes(u64::from_le_bytes(*word)) {
            0 => rest = later,
            found => break found,
        }
    };
    bytes.len() - rest.len() + found.trailing_zeros() as usize / 8
}

/// Whether a text is written without any escape.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn is_plain(text: &str) -> bool {
    let (words, rest) = text.as_bytes().as_chunks::<8>();
    // The zeros behind `rest` count as control characters.
    words.iter().all(|word| special_bytes(u64::from_le_bytes(*word)) == 0)
        && special_bytes(short_word(rest)).trailing_zeros() as usize / 8 == rest.len()
}

/// Sets the high bit of the first quotation mark, backslash or control character among eight bytes. A borrow may
/// mark bytes behind that one, never before it.
#[inline]
fn special_bytes(word: u64) -> u64 {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    // With bit 1 flipped, the quotation mark (0x22) comes right behind the control characters.
    let control_or_quote = (word ^ (ONES * 2)).wrapping_sub(ONES * 0x21);
    let backslash = (word ^ (ONES * u64::from(b'\\'))).wrapping_sub(ONES);
    (control_or_quote | backslash) & !word & (ONES * 0x80)
}

/// At most eight bytes as a little-endian number. Reads that overlap are cheaper than a copy of unknown length.
#[inline]
pub(crate) fn short_word(bytes: &[u8]) -> u64 {
    let len = bytes.len();
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        return u64::from(u32::from_le_bytes(*first))
            | u64::from(u32::from_le_bytes(*last)) << (8 * (len - 4));
    }
    let byte = |at: usize| u64::from(bytes[at]) << (8 * at);
    if len == 0 { 0 } else { byte(0) | byte(len / 2) | byte(len - 1) }
}

/// Parses a string that consists of one JSON number.
pub(crate) fn number_in(text: &str) -> Option<Number<'_>> {
    let mut cursor = Cursor::new(text);
    let starts = text.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    let number = if starts { cursor.number().ok() } else { None };
    number.filter(|_| cursor.at == text.len())
}

/// Parses the strings that stand for NaN and the infinities.
pub(crate) fn non_finite_in(text: &str) -> Option<f64> {
    match text {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(f64::INFINITY),
        "-Infinity" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}

/// Whether it has the form of base64, and stands for at least one byte.
pub(crate) fn is_base64(text: &str) -> bool {
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'+' || byte == b'/';
    !text.is_empty() && text.len().is_multiple_of(4) && text.trim_end_matches('=').bytes().all(is_letter)
}
