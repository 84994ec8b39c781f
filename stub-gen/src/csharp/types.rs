//! C# types, and the expressions that convert each from and to a `JsonValue`.

use std::fmt;

use crate::typescript::{model::Member, print::quoted};

#[derive(Clone)]
pub(super) enum Type {
    /// Any JSON.
    Json,
    /// JSON that says nothing, with the expression that makes it.
    Unit(&'static str),
    /// A keyword of C#, or `byte[]`.
    Scalar(&'static str),
    Class(String),
    Enum(String),
    Optional(Box<Type>),
    List(Box<Type>),
    Map(Box<Type>),
    Tuple(Vec<Type>),
}

impl Type {
    pub(super) const NULL: Self = Self::Unit("JsonValue.Null");

    pub(super) fn of_keyword(word: &str) -> Self {
        Self::Scalar(match word {
            "boolean" => "bool",
            "string" => "string",
            "bytes" => "byte[]",
            "u8" => "byte",
            "i8" => "sbyte",
            "u16" => "ushort",
            "i16" => "short",
            "u32" => "uint",
            "i32" => "int",
            "u64" | "usize" => "ulong",
            "i64" | "isize" => "long",
            "f32" => "float",
            "f64" => "double",
            "null" => return Self::NULL,
            _ => return Self::Json,
        })
    }

    pub(super) fn optional(self) -> Self {
        if matches!(self, Self::Optional(_)) { self } else { Self::Optional(self.into()) }
    }

    /// What a property begins with. `None` for value types and optional ones.
    pub(super) fn initial(&self) -> Option<&'static str> {
        match self {
            Self::Json => Some("JsonValue.Null"),
            Self::Unit(value) => Some(value),
            Self::Scalar("string") => Some("\"\""),
            Self::Scalar("byte[]") => Some("global::System.Array.Empty<byte>()"),
            Self::List(_) | Self::Map(_) => Some("new()"),
            Self::Class(_) => Some("null!"),
            Self::Scalar(_) | Self::Enum(_) | Self::Optional(_) | Self::Tuple(_) => None,
        }
    }

    pub(super) fn read(&self, json: &str) -> String {
        match self {
            Self::Json | Self::Unit(_) => json.to_owned(),
            Self::Scalar("bool") => format!("{json}.AsBool()"),
            Self::Scalar("string") => format!("{json}.AsString()"),
            Self::Scalar("byte[]") => format!("{json}.AsBytes()"),
            Self::Scalar("double") => format!("{json}.AsDouble()"),
            Self::Scalar("float") => format!("(float){json}.AsDouble()"),
            Self::Scalar("ulong") => format!("{json}.AsULong()"),
            Self::Scalar("long") => format!("{json}.AsLong()"),
            Self::Scalar(narrow) => format!("checked(({narrow}){json}.AsLong())"),
            Self::Class(name) => format!("{json}.Shared(x => Codecs.Read{name}(x))"),
            Self::Enum(name) => format!("Codecs.Read{name}({json})"),
            Self::Optional(inner) => format!("{json}.IsNull ? default({self}) : {}", inner.read(json)),
            Self::List(item) => format!("{json}.Shared(x => x.AsList<{item}>(x => {}))", item.read("x")),
            Self::Map(value) => format!("{json}.Shared(x => x.AsMap<{value}>(x => {}))", value.read("x")),
            Self::Tuple(items) => {
                format!("({})", each(items, |at, item| item.read(&format!("{json}[{at}]"))))
            }
        }
    }

    pub(super) fn write(&self, value: &str) -> String {
        match self {
            Self::Json | Self::Unit(_) => value.to_owned(),
            Self::Scalar("byte[]") => format!("JsonValue.Bytes({value})"),
            Self::Scalar(_) => format!("(JsonValue){value}"),
            Self::Class(name) | Self::Enum(name) => format!("Codecs.Write{name}({value})"),
            Self::Optional(inner) => inner.write_or(value, "JsonValue.Null"),
            Self::List(item) => format!("JsonValue.List({value}, x => {})", item.write("x")),
            Self::Map(item) => format!("JsonValue.Map({value}, x => {})", item.write("x")),
            Self::Tuple(items) => {
                let items = each(items, |at, item| item.write(&format!("{value}.Item{}", at + 1)));
                format!("JsonValue.List({items})")
            }
        }
    }

    /// For a `value` that may be null.
    fn write_or(&self, value: &str, absent: &str) -> String {
        let unwrap = if self.initial().is_none() { ".Value" } else { "" };
        format!("{value} == null ? {absent} : {}", self.write(&format!("{value}{unwrap}")))
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json | Self::Unit(_) => f.write_str("JsonValue"),
            Self::Scalar(name) => f.write_str(name),
            Self::Class(name) | Self::Enum(name) => f.write_str(name),
            Self::Optional(inner) => write!(f, "{inner}?"),
            Self::List(item) => write!(f, "List<{item}>"),
            Self::Map(value) => write!(f, "Dictionary<string, {value}>"),
            Self::Tuple(items) => write!(f, "({})", each(items, |_, item| item.to_string())),
        }
    }
}

fn each(items: &[Type], text: impl Fn(usize, &Type) -> String) -> String {
    items.iter().enumerate().map(|(at, item)| text(at, item)).collect::<Vec<_>>().join(", ")
}

/// A member of a JSON object, as a property or a parameter.
pub(super) struct Field<'a> {
    pub(super) member: &'a Member,
    pub(super) name: String,
    pub(super) ty: Type,
}

impl Field<'_> {
    /// An argument of `JsonValue.Object`. `owner` goes before the field's name.
    pub(super) fn write(&self, owner: &str) -> String {
        let value = format!("{owner}{}", self.name);
        let json = match &self.ty {
            Type::Optional(inner) if self.member.optional => inner.write_or(&value, "null"),
            ty => ty.write(&value),
        };
        format!("({}, {json})", quoted(&self.member.name))
    }
}
