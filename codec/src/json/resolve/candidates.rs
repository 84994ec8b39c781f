//! Lists the texts of some JSON that could stand for numbers or bytes, and groups those that probably have the same type.

use std::{
    borrow::Cow,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash},
};

use crate::json::{
    Error, LEVELS, ensure_stack,
    mismatch::Scalar,
    scan::{Cursor, Number, is_base64, non_finite_in, number_in},
};

/// A group is converted when so many of its texts were refused. From the narrowest to the widest, its texts share:
/// the path, apart from list indices; their name or index; that of their container; only their depth.
const QUORUMS: [usize; 4] = [2, 3, 6, 12];

#[derive(Clone)]
pub(super) struct Candidate {
    pub address: usize,
    pub value: Scalar,
    groups: [u64; 4],
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    id: u64,
    pub quorum: usize,
}

impl Candidate {
    pub fn groups(&self) -> impl Iterator<Item = Group> {
        self.groups.into_iter().zip(QUORUMS).map(|(id, quorum)| Group { id, quorum })
    }
}

/// The texts that could be numbers, in the order of their addresses.
pub(super) fn of(texts: &[&str]) -> Vec<Candidate> {
    let mut found = Found::in_all(texts).numbers;
    found.sort_unstable_by_key(|it| it.address);
    found
}

/// The address and the field of each text that could be bytes, in order.
pub(super) fn base64(texts: &[&str]) -> Vec<(usize, u64)> {
    let mut found = Found::in_all(texts).base64;
    found.sort_unstable();
    found
}

#[derive(Default)]
struct Found {
    numbers: Vec<Candidate>,
    base64: Vec<(usize, u64)>,
}

impl Found {
    /// A text counts as far as it is JSON.
    fn in_all(texts: &[&str]) -> Self {
        let mut found = Self::default();
        for (root, text) in texts.iter().enumerate() {
            let mut walk = Walk { cursor: Cursor::new(text), root, found: &mut found };
            drop(walk.value(Place::default()));
        }
        found
    }
}

/// Where a value is, as hashes.
#[derive(Clone, Copy, Default)]
struct Place {
    path: u64,
    /// The path without tags.
    names: u64,
    step: u64,
    parent_step: u64,
    depth: usize,
}

impl Place {
    fn child(self, tag: impl Hash, name: Option<&str>, step: impl Hash) -> Self {
        Self {
            path: hash((self.path, tag, name)),
            names: hash((self.names, name)),
            step: hash(step),
            parent_step: self.step,
            depth: self.depth + 1,
        }
    }
}

fn hash(of: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(of)
}

struct Walk<'a> {
    cursor: Cursor<'a>,
    root: usize,
    found: &'a mut Found,
}

impl<'a> Walk<'a> {
    /// Returns the value if it is a text that can be nothing else.
    fn value(&mut self, place: Place) -> Result<Option<&'a str>, Error> {
        match self.cursor.peek()? {
            b'[' if place.depth < LEVELS => ensure_stack(place.depth, || self.list(place))?,
            b'{' if place.depth < LEVELS => ensure_stack(place.depth, || self.object(place))?,
            b'"' => {
                if let Cow::Borrowed(text) = self.cursor.string()? {
                    if is_base64(text) {
                        self.found.base64.push((text.as_ptr().addr(), hash((self.root, place.names))));
                    }
                    return Ok((!self.add(text, place, false)).then_some(text));
                }
            }
            // The reader offers an integer beyond 64 bits as text.
            b'-' | b'0'..=b'9' => {
                if let Number::Large(text) = self.cursor.number()? {
                    self.add(text, place, false);
                }
            }
            _ => self.cursor.skip()?,
        }
        Ok(None)
    }

    fn list(&mut self, place: Place) -> Result<(), Error> {
        self.cursor.need(b'[')?;
        let mut index = 0_usize;
        while !self.cursor.take(b']')? {
            self.value(place.child((), None, index))?;
            self.cursor.take(b',')?;
            index += 1;
        }
        Ok(())
    }

    fn object(&mut self, place: Place) -> Result<(), Error> {
        self.cursor.need(b'{')?;
        // serde writes an enum's tag first, and variants may give one name different types.
        let mut tag = None;
        while !self.cursor.take(b'}')? {
            let key = self.cursor.key()?;
            let is_map = matches!(key, Cow::Borrowed(key) if self.add(key, place, true));
            let name = (!is_map).then_some(&*key);
            let text = self.value(place.child(tag, name, name))?;
            tag.get_or_insert_with(|| hash(text));
            self.cursor.take(b',')?;
        }
        Ok(())
    }

    /// False if the text stands for nothing else. A key has the place of its object.
    fn add(&mut self, text: &str, place: Place, is_key: bool) -> bool {
        let number = number_in(text);
        let float = |n: f64| Scalar::Float { bits: n.to_bits() };
        let value = match number {
            Some(Number::Natural(n)) => Some(Scalar::Natural(n)),
            Some(Number::Negative(n)) => Some(Scalar::Negative(n)),
            Some(other) => other.to_f64().map(float),
            None => non_finite_in(text).map(float).or(text.parse().ok().filter(|_| is_key).map(Scalar::Bool)),
        };
        let Some(value) = value else { return false };
        // Long ids say nothing about a "42" or a "NaN" beside them.
        let form = (!is_key).then(|| number.map(Number::is_long));
        let shared = hash((self.root, place.depth, form));
        let groups = [place.path, place.step, place.parent_step, 0].map(|part| shared.wrapping_add(part));
        self.found.numbers.push(Candidate { address: text.as_ptr().addr(), value, groups });
        true
    }
}
