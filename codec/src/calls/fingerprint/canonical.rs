//! The canonical form of a Rust value: equal values have equal bytes, in every process and every build.

use millet_core::marks::Fingerprint;
pub(super) use serde::de::value::Error;
use serde::ser::{
    Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

/// A longer part of a value is replaced by its hash, so that deep values are not copied at every level.
const PART_BYTES: usize = 512;

#[derive(PartialEq)]
pub(super) struct Canonical {
    kind: Kind,
    pub(super) bytes: Vec<u8>,
    /// Zero, false, `None`, empty, or a struct or tuple of such. A field with this value does not count.
    is_zero: bool,
}

/// The numbers are part of stored fingerprints.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Nothing = 0,
    Bool = 1,
    Integer = 2,
    Float = 3,
    Bytes = 4,
    List = 5,
    Object = 6,
    Variant = 7,
}

impl Canonical {
    pub(super) fn of(value: &(impl Serialize + ?Sized)) -> Result<Self, Error> {
        value.serialize(Writer)
    }

    fn bytes(bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        Self { kind: Kind::Bytes, is_zero: bytes.is_empty(), bytes }
    }

    fn in_variant(&self, name: &str) -> Self {
        let mut bytes = Vec::new();
        Self::bytes(name).write(&mut bytes);
        self.write(&mut bytes);
        Self { kind: Kind::Variant, bytes, is_zero: false }
    }

    fn as_byte(&self) -> Option<u8> {
        (self.kind == Kind::Integer).then(|| str::from_utf8(&self.bytes).ok()?.parse().ok())?
    }

    fn write(&self, to: &mut Vec<u8>) {
        to.push(self.kind as u8);
        prost::encoding::encode_varint(self.bytes.len() as u64, to);
        match self.bytes.len() {
            ..=PART_BYTES => to.extend(&self.bytes),
            _ => to.extend(Fingerprint::hash(&self.bytes).to_le_bytes()),
        }
    }
}

/// The parts of a list, set, map or struct.
pub(super) struct Parts {
    whole: Canonical,
    variant: Option<&'static str>,
    /// The parts that have no order, each already written.
    unordered: Vec<Vec<u8>>,
    /// A list, as long as it holds only integers from 0 to 255: serde writes `Vec<u8>` and `[u8; 16]` so.
    as_bytes: Option<Vec<u8>>,
}

impl Parts {
    pub(super) fn object() -> Self {
        Self::new(Kind::Object, None)
    }

    fn new(kind: Kind, variant: Option<&'static str>) -> Self {
        let whole = Canonical { kind, bytes: Vec::new(), is_zero: true };
        Self { whole, variant, unordered: Vec::new(), as_bytes: (kind == Kind::List).then(Vec::new) }
    }

    fn add(&mut self, part: &Canonical) {
        self.whole.is_zero &= part.is_zero;
        part.write(&mut self.whole.bytes);
        match (&mut self.as_bytes, part.as_byte()) {
            (Some(bytes), Some(byte)) => bytes.push(byte),
            _ => self.as_bytes = None,
        }
    }

    /// Adds the last piece of a part that has no order.
    fn add_unordered(&mut self, part: &Canonical) {
        self.add(part);
        self.whole.is_zero = false;
        self.unordered.push(std::mem::take(&mut self.whole.bytes));
    }

    pub(super) fn add_named(&mut self, name: &str, value: &Canonical) {
        self.add(&Canonical::bytes(name));
        self.add_unordered(value);
    }

    pub(super) fn finish(mut self) -> Canonical {
        self.unordered.sort_unstable();
        self.whole.bytes.extend(self.unordered.concat());
        if let Some(bytes) = self.as_bytes {
            (self.whole.kind, self.whole.bytes) = (Kind::Bytes, bytes);
        }
        self.variant.map(|name| self.whole.in_variant(name)).unwrap_or(self.whole)
    }
}

/// serde writes a set as a list, so only the name of its type tells that its order means nothing.
fn is_unordered<T>() -> bool {
    let name = std::any::type_name::<T>().split('<').next().unwrap_or_default();
    name.ends_with("Set") || name.ends_with("BinaryHeap")
}

struct Writer;

type Written = Result<Canonical, Error>;
type Begun = Result<Parts, Error>;
type Name = &'static str;

macro_rules! integers {
    ($($function:ident $of:ty)*) => {$(
        fn $function(self, v: $of) -> Written {
            Ok(Canonical { kind: Kind::Integer, bytes: v.to_string().into(), is_zero: v == 0 })
        }
    )*};
}

impl Serializer for Writer {
    type Ok = Canonical;
    type Error = Error;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    integers! {
        serialize_i8 i8 serialize_i16 i16 serialize_i32 i32 serialize_i64 i64 serialize_i128 i128
        serialize_u8 u8 serialize_u16 u16 serialize_u32 u32 serialize_u64 u64 serialize_u128 u128
    }
    fn serialize_bool(self, v: bool) -> Written {
        Ok(Canonical { kind: Kind::Bool, bytes: vec![v.into()], is_zero: !v })
    }
    fn serialize_f32(self, v: f32) -> Written {
        self.serialize_f64(v.into())
    }
    /// All NaNs are one value, and so are both zeros.
    fn serialize_f64(self, v: f64) -> Written {
        let bits = if v.is_nan() { u64::MAX } else { (v + 0.0).to_bits() };
        Ok(Canonical { kind: Kind::Float, bytes: bits.to_le_bytes().into(), is_zero: bits == 0 })
    }
    fn serialize_char(self, v: char) -> Written {
        Ok(Canonical::bytes(v.to_string()))
    }
    fn serialize_str(self, v: &str) -> Written {
        Ok(Canonical::bytes(v))
    }
    fn serialize_bytes(self, v: &[u8]) -> Written {
        Ok(Canonical::bytes(v))
    }
    fn serialize_none(self) -> Written {
        self.serialize_unit()
    }
    fn serialize_some<T: Serialize + ?Sized>(self, v: &T) -> Written {
        Ok(Canonical { is_zero: false, ..Canonical::of(v)? })
    }
    fn serialize_unit(self) -> Written {
        Ok(Canonical { kind: Kind::Nothing, bytes: Vec::new(), is_zero: true })
    }
    fn serialize_unit_struct(self, _: Name) -> Written {
        self.serialize_unit()
    }
    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Written {
        self.serialize_str(variant)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, v: &T) -> Written {
        Canonical::of(v)
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        v: &T,
    ) -> Written {
        Ok(Canonical::of(v)?.in_variant(variant))
    }
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Written {
        let is_set = is_unordered::<I>();
        let mut parts = Parts::new(if is_set { Kind::Object } else { Kind::List }, None);
        for item in items {
            match is_set {
                true => parts.add_unordered(&Canonical::of(&item)?),
                false => SerializeSeq::serialize_element(&mut parts, &item)?,
            }
        }
        Ok(parts.finish())
    }
    fn serialize_seq(self, _: Option<usize>) -> Begun {
        Ok(Parts::new(Kind::List, None))
    }
    fn serialize_tuple(self, _: usize) -> Begun {
        self.serialize_seq(None)
    }
    fn serialize_tuple_struct(self, _: Name, _: usize) -> Begun {
        self.serialize_seq(None)
    }
    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Begun {
        Ok(Parts::new(Kind::List, Some(variant)))
    }
    fn serialize_map(self, _: Option<usize>) -> Begun {
        Ok(Parts::object())
    }
    fn serialize_struct(self, _: Name, _: usize) -> Begun {
        Ok(Parts::object())
    }
    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Begun {
        Ok(Parts::new(Kind::Object, Some(variant)))
    }
}

/// Implements one of serde's traits for [`Parts`], given its functions but `end`.
macro_rules! parts {
    ($($of:ident),* => $functions:tt) => { $(parts!($of $functions);)* };
    ($of:ident { $($functions:tt)* }) => {
        impl $of for Parts {
            type Ok = Canonical;
            type Error = Error;
            $($functions)*
            fn end(self) -> Written {
                Ok(self.finish())
            }
        }
    };
}

parts!(SerializeSeq => {
    fn serialize_element<T: Serialize + ?Sized>(&mut self, v: &T) -> Result<(), Error> {
        Canonical::of(v).map(|v| self.add(&Canonical { is_zero: false, ..v }))
    }
});
parts!(SerializeTuple => {
    fn serialize_element<T: Serialize + ?Sized>(&mut self, v: &T) -> Result<(), Error> {
        Canonical::of(v).map(|v| self.add(&v))
    }
});
parts!(SerializeTupleStruct, SerializeTupleVariant => {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, v: &T) -> Result<(), Error> {
        Canonical::of(v).map(|v| self.add(&v))
    }
});
parts!(SerializeMap => {
    fn serialize_key<T: Serialize + ?Sized>(&mut self, v: &T) -> Result<(), Error> {
        Canonical::of(v).map(|v| self.add(&v))
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, v: &T) -> Result<(), Error> {
        Canonical::of(v).map(|v| self.add_unordered(&v))
    }
});
parts!(SerializeStruct, SerializeStructVariant => {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, v: &T) -> Result<(), Error> {
        let v = Canonical::of(v)?;
        if !v.is_zero {
            self.add_named(name, &v);
        }
        Ok(())
    }
});
