//! Which objects a type has written, beside their text: what tells one variant of an enum from another.

use std::hash::{DefaultHasher, Hash, Hasher as _};

/// Of every list and object of a text, in order.
#[derive(Default)]
pub(crate) struct Shapes {
    all: Vec<Shape>,
    /// Those that are being written.
    open: Vec<usize>,
}

struct Shape {
    /// Where it begins.
    at: usize,
    /// The names of its fields, and its tags with their values.
    mark: u64,
    /// Of a field whose value comes next.
    key: Option<u64>,
    /// Its keys are data.
    is_map: bool,
    /// It is what an `Option` has.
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
        self.mark = hash(&(self.mark, text));
    }
}

impl Shapes {
    pub fn open(&mut self, at: usize) {
        let is_entry = self.open.last().is_some_and(|&outer| self.all[outer].is_map);
        self.open.push(self.all.len());
        self.all.push(Shape {
            at,
            mark: 0,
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

    /// What has been written at `start` is what an `Option` has.
    pub fn some(&mut self, start: usize) {
        if let Ok(found) = self.all.binary_search_by_key(&start, |s| s.at) {
            self.all[found].is_some = true;
        }
    }

    /// What begins at `start` or later moves by `bytes`.
    pub fn moved(&mut self, start: usize, bytes: usize) {
        self.all.iter_mut().rev().take_while(|s| s.at >= start).for_each(|s| s.at += bytes);
    }

    /// A field of the struct that is open, written or skipped.
    pub fn field(&mut self, name: &str) {
        self.change(|shape| shape.add(name.as_bytes()));
    }

    /// A key of the map that is open: a field as well, of a struct with flattened ones, if it is a plain `str`.
    /// `of` is the name of its type.
    pub fn key(&mut self, of: &str, name: &str) {
        let is_field = of == "str";
        self.change(|shape| {
            shape.key = is_field.then(|| hash(name));
            shape.is_map |= !is_field;
        });
    }

    /// What the field or the key has. `of` is the name of its type.
    pub fn value(&mut self, of: &str, value: &[u8]) {
        // serde writes an enum's tag as a `str`, which no field of a struct can be.
        let is_tag = matches!(of, "str" | "&str")
            || of.ends_with("::AdjacentlyTaggedEnumVariant")
            // What serde itself holds back for a while: any text may be a tag there.
            || of.ends_with("::ser::content::Content") && value.starts_with(b"\"");
        self.change(|shape| {
            // One that may be nothing is often not written then.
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

    /// The same for two objects of one struct, or of one variant.
    pub fn mark(&self, at: usize) -> Option<u64> {
        self.find(at).map(|s| s.mark)
    }

    /// Which member of the object is the first that is no tag. A map has no fields.
    pub fn first(&self, at: usize) -> Option<usize> {
        self.find(at).map_or(Some(0), |s| (!s.is_map).then(|| s.first.unwrap_or_default()))
    }

    /// Whether the object is a struct that a map has as a value.
    pub fn is_entry(&self, at: usize) -> bool {
        self.find(at).is_some_and(|s| s.is_entry && !s.is_map)
    }

    /// Whether an `Option` has the object.
    pub fn is_some(&self, at: usize) -> bool {
        self.find(at).is_some_and(|s| s.is_some)
    }
}
