//! Records the structure of each object while it is written: its field names, its enum tags, and what contains it.
//!
//! The JSON alone does not tell a struct from a map, or a tag from a field. `keep` needs that to identify an object.

use std::hash::{DefaultHasher, Hash, Hasher as _};

/// The shapes of all lists and objects of a document, by offset.
#[derive(Default)]
pub(crate) struct Shapes {
    all: Vec<Shape>,
    /// Those that are being written.
    open: Vec<usize>,
}

struct Shape {
    /// Its byte offset.
    at: usize,
    /// A hash of its field names, and of its tags' values.
    signature: u64,
    /// The hashed name of the field whose value comes next.
    key: Option<u64>,
    /// Its keys are data, not field names.
    is_map: bool,
    /// It is the content of an `Option`.
    is_some: bool,
    /// It is a value of a map.
    is_entry: bool,
    members: usize,
    /// The first member that is no tag.
    first: Option<usize>,
}

pub(crate) fn hash(of: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish()
}

impl Shape {
    fn add(&mut self, text: &[u8]) {
        self.signature = hash(&(self.signature, text));
    }
}

impl Shapes {
    pub fn open(&mut self, at: usize) {
        let is_entry = self.open.last().is_some_and(|&outer| self.all[outer].is_map);
        self.open.push(self.all.len());
        self.all.push(Shape {
            at,
            signature: 0,
            key: None,
            is_map: false,
            is_some: false,
            is_entry,
            members: 0,
            first: None,
        });
    }

    pub fn close(&mut self) {
        self.open.pop();
    }

    /// Notes that the value at `start` is the content of an `Option`.
    pub fn some(&mut self, start: usize) {
        if let Ok(found) = self.all.binary_search_by_key(&start, |s| s.at) {
            self.all[found].is_some = true;
        }
    }

    /// Shifts the offsets from `start` on by `bytes`.
    pub fn moved(&mut self, start: usize, bytes: usize) {
        self.all.iter_mut().rev().take_while(|s| s.at >= start).for_each(|s| s.at += bytes);
    }

    /// A field of the struct that is open, written or skipped.
    pub fn field(&mut self, name: &str) {
        self.change(|shape| shape.add(name.as_bytes()));
    }

    /// Notes a key of the open map. `of` is its type's name. A plain `str` is a field of a struct with flattened ones.
    pub fn key(&mut self, of: &str, name: &str) {
        let is_field = of == "str";
        self.change(|shape| {
            shape.key = is_field.then(|| hash(name));
            shape.is_map |= !is_field;
        });
    }

    /// Notes the value of the last field or key. `of` is its type's name.
    pub fn value(&mut self, of: &str, value: &[u8]) {
        // serde writes an enum's tag as a `str`, which no field of a struct can be.
        let is_tag = matches!(of, "str" | "&str")
            || of.ends_with("::AdjacentlyTaggedEnumVariant")
            // In a value that serde has buffered, any string may be a tag.
            || of.ends_with("::ser::content::Content") && value.starts_with(b"\"");
        self.change(|shape| {
            // An `Option` is often left out when it is `None`, so its name does not count.
            if let Some(key) = shape.key.take()
                && !of.starts_with("core::option::Option<")
            {
                shape.add(&key.to_le_bytes());
            }
            if is_tag {
                shape.add(value);
            } else if shape.first.is_none() {
                shape.first = Some(shape.members);
            }
            shape.members += 1;
        });
    }

    fn change(&mut self, change: impl FnOnce(&mut Shape)) {
        if let Some(&open) = self.open.last() {
            change(&mut self.all[open]);
        }
    }

    fn find(&self, at: usize) -> Option<&Shape> {
        self.all.binary_search_by_key(&at, |s| s.at).ok().map(|found| &self.all[found])
    }

    /// A hash that is the same for two objects of one struct, or of one variant.
    pub fn signature(&self, at: usize) -> Option<u64> {
        self.find(at).map(|s| s.signature)
    }

    /// Which member of the object is the first that is no tag. A map has no fields.
    pub fn first(&self, at: usize) -> Option<usize> {
        self.find(at).map_or(Some(0), |s| (!s.is_map).then(|| s.first.unwrap_or_default()))
    }

    /// Whether the object is a struct that a map has as a value.
    pub fn is_entry(&self, at: usize) -> bool {
        self.find(at).is_some_and(|s| s.is_entry && !s.is_map)
    }

    /// Whether the object is the content of an `Option`.
    pub fn is_some(&self, at: usize) -> bool {
        self.find(at).is_some_and(|s| s.is_some)
    }
}
