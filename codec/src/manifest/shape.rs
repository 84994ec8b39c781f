//! The shape of a type, as far as its `Deserialize` shows it. Rust's names of types are no part of it.

use std::{collections::BTreeMap, fmt, mem::discriminant};

use serde::{Deserialize, Serialize};

/// What a type reads.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the plain variants are serde's data model")]
pub enum Shape {
    #[default]
    Unit,
    Bool,
    U8,
    U16,
    U32,
    U64,
    U128,
    I8,
    I16,
    I32,
    I64,
    I128,
    F32,
    F64,
    Char,
    Text,
    Bytes,
    Option(Box<Shape>),
    List(Box<Shape>),
    Tuple(Vec<Shape>),
    Map(Box<Shape>, Box<Shape>),
    Struct {
        fields: BTreeMap<String, Field>,
        #[serde(default, skip_serializing_if = "is_default")]
        denies_unknown: bool,
    },
    Enum {
        variants: BTreeMap<String, Shape>,
        /// The field that names the variant.
        #[serde(default, skip_serializing_if = "is_default")]
        tag: Option<String>,
        /// It has a variant with `#[serde(other)]`.
        #[serde(default, skip_serializing_if = "is_default")]
        has_other: bool,
    },
    /// A protobuf scalar with an encoding of its own, such as `sint32`.
    Encoded(String),
    /// The struct or enum that is so many of them further out.
    Recursive(usize),
    /// Why serde does not show it.
    Unknown(String),
}

/// A field of a struct, or a parameter.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Field {
    /// Its type.
    pub shape: Shape,
    /// What happens if a value lacks it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub absent: Absent,
    /// Names that are read, and not written.
    #[serde(default, skip_serializing_if = "is_default")]
    pub aliases: Vec<String>,
    /// Its number in a protobuf message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub number: Option<u32>,
}

/// What a type does with a value that lacks a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Absent {
    /// It refuses the value.
    #[default]
    Refused,
    /// It takes a default.
    Default,
    /// That could not be found out.
    Unknown,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Shape {
    /// Deeper parts are unknown. A level takes up to four levels of a manifest's JSON, and serde_json reads 128.
    pub const DEPTH: usize = 24;
    /// The parts of one shape. Types that contain each other in many ways would take exponential time.
    pub const PARTS: usize = 8192;

    /// What stands for a part beyond [`DEPTH`](Self::DEPTH) or [`PARTS`](Self::PARTS).
    pub fn too_large() -> Self {
        Self::Unknown("the type is too deep or too large".into())
    }

    /// Of an integer: whether it is signed, and the bits of its largest value.
    pub(crate) fn integer(&self) -> Option<(bool, u32)> {
        Some(match self {
            Self::U8 => (false, 8),
            Self::U16 => (false, 16),
            Self::U32 => (false, 32),
            Self::U64 => (false, 64),
            Self::U128 => (false, 128),
            Self::I8 => (true, 7),
            Self::I16 => (true, 15),
            Self::I32 => (true, 31),
            Self::I64 => (true, 63),
            Self::I128 => (true, 127),
            _ => return None,
        })
    }

    /// Whether both are the same kind of value, so that a field of one may be a renamed field of the other.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Option(inner), other) | (other, Self::Option(inner)) => inner.is_like(other),
            _ => discriminant(self) == discriminant(other) || self.integer().and(other.integer()).is_some(),
        }
    }

    /// Whether serde hides a part of it, so that a comparison of manifests cannot judge that part.
    pub fn has_unknown_part(&self) -> bool {
        self.has_part(&|part| matches!(part, Self::Unknown(_)))
    }

    /// Whether it is `part`, or has it somewhere inside.
    pub(crate) fn contains(&self, part: &Self) -> bool {
        self.has_part(&|own| own == part)
    }

    fn has_part(&self, is_it: &dyn Fn(&Self) -> bool) -> bool {
        is_it(self)
            || match self {
                Self::Option(inner) | Self::List(inner) | Self::Map(_, inner) => inner.has_part(is_it),
                Self::Tuple(items) => items.iter().any(|item| item.has_part(is_it)),
                Self::Struct { fields, .. } => fields.values().any(|field| field.shape.has_part(is_it)),
                Self::Enum { variants, .. } => variants.values().any(|variant| variant.has_part(is_it)),
                _ => false,
            }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unit => f.write_str("nothing"),
            Self::Option(inner) => write!(f, "{inner} or null"),
            Self::List(_) => f.write_str("a list"),
            Self::Tuple(items) => write!(f, "a tuple of {}", items.len()),
            Self::Map(..) => f.write_str("a map"),
            Self::Struct { .. } => f.write_str("a struct"),
            Self::Enum { tag: None, .. } => f.write_str("an enum"),
            Self::Enum { tag: Some(tag), .. } => write!(f, "an enum with the tag `{tag}`"),
            Self::Encoded(name) => f.write_str(name),
            Self::Recursive(_) | Self::Unknown(_) => f.write_str("a value"),
            scalar => f.write_str(&format!("{scalar:?}").to_lowercase()),
        }
    }
}
