//! The types of a state or table, which `create` notes for the program's manifest.

use millet_codec::manifest::{Shape, Tracer};
use millet_core::store::KeyPart;

use crate::{RowKey, RowValue};

/// A key with more parts is unknown.
const KEY_PARTS: usize = 32;

type ReadsKey = fn(&mut dyn Iterator<Item = KeyPart>) -> bool;

#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) value: Tracer,
    reads_key: Option<ReadsKey>,
}

impl Layout {
    pub(crate) fn state<T: RowValue>() -> Self {
        Self { value: Tracer::of::<T>(), reads_key: None }
    }

    pub(crate) fn table<K: RowKey, V: RowValue>() -> Self {
        Self { value: Tracer::of::<V>(), reads_key: Some(|parts| K::read(parts).is_some()) }
    }

    /// The parts of a table's key, as a tuple.
    pub(crate) fn row_key(&self) -> Option<Shape> {
        let unknown = || Shape::Unknown("its own `RowKey` takes no made-up key".into());
        self.reads_key
            .map(|reads| std::panic::catch_unwind(|| key_shape(reads)).ok().flatten().unwrap_or_else(unknown))
    }
}

/// Offers each part the extremes of the key types, the widest first.
fn key_shape(reads: ReadsKey) -> Option<Shape> {
    let signed =
        [(i64::MIN, Shape::I64), (-1 << 31, Shape::I32), (-1 << 15, Shape::I16), (-1 << 7, Shape::I8)];
    let unsigned =
        [(u64::MAX, Shape::U64), (1 << 31, Shape::U32), (1 << 15, Shape::U16), (1 << 7, Shape::U8)];
    let mut offers = vec![(KeyPart::Text("1".into()), Shape::Text)];
    offers.extend(signed.map(|(number, shape)| (number.into(), shape)));
    offers.extend(unsigned.map(|(number, shape)| (number.into(), shape)));
    let (mut parts, mut shapes) = (Vec::new(), Vec::new());
    while !reads(&mut parts.iter().cloned()) {
        let fits = |(part, _): &&(KeyPart, Shape)| {
            let mut wants_more = false;
            let end = std::iter::from_fn(|| {
                wants_more = true;
                None
            });
            reads(&mut parts.iter().chain([part]).cloned().chain(end)) || wants_more
        };
        let (part, shape) = offers.iter().find(fits).filter(|_| parts.len() < KEY_PARTS)?.clone();
        parts.push(part);
        shapes.push(shape);
    }
    Some(Shape::Tuple(shapes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_key_show_with_their_widths() {
        let parts = vec![Shape::U16, Shape::Text, Shape::I32, Shape::U64];
        assert_eq!(Layout::table::<(u16, (String, i32), u64), ()>().row_key(), Some(Shape::Tuple(parts)));
    }
}
