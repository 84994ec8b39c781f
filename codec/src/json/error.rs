//! The codec's error: a message in JSON's terms, and the path of the value at fault.
//!
//! The path is built while the error propagates outwards, so a successful read or write pays nothing for it.

use std::fmt::{self, Display, Write as _};

use serde::{
    de::{self, Expected, Unexpected},
    ser,
};

/// Characters of a text that a message shows.
const SHOWN: usize = 40;
/// Characters of a member's name that a path has.
const NAMED: usize = 80;
/// Steps that a message shows of each end of a long path. Texts of errors are cut, and the cause comes last.
const ENDS: usize = 4;

/// What went wrong, and where.
pub struct Error(Box<Inner>);

struct Inner {
    /// From the inside out.
    path: Vec<Step>,
    what: Cause,
}

enum Step {
    Member(String),
    Item(usize),
}

enum Cause {
    Message(String),
    Missing { field: &'static str, unread: Vec<String> },
    Twice { field: &'static str },
}

fn twice(field: &str) -> String {
    format!("field {field} is there twice")
}

/// A member that a type wants and the text does not have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Missing {
    /// The name of the missing member.
    pub field: &'static str,
    /// Members beside it that the type does not know.
    pub unread: Vec<String>,
}

impl Error {
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self::of(Cause::Message(what.into()))
    }

    fn of(what: Cause) -> Self {
        Self(Box::new(Inner { path: Vec::new(), what }))
    }

    #[cold]
    pub(crate) fn too_deep() -> Self {
        Self::new(format!("lists and objects lie more than {} deep in one another", crate::json::LEVELS))
    }

    #[cold]
    pub(crate) fn in_member(mut self, name: &str) -> Self {
        self.0.path.push(Step::Member(name.chars().take(NAMED).collect()));
        self
    }

    #[cold]
    pub(crate) fn in_item(mut self, at: usize) -> Self {
        self.0.path.push(Step::Item(at));
        self
    }

    /// Adds the unknown members of the object to the error for a missing field.
    #[cold]
    pub(crate) fn beside(mut self, others: impl FnOnce() -> Vec<String>) -> Self {
        if let (Cause::Missing { unread, .. }, true) = (&mut self.0.what, self.0.path.is_empty()) {
            *unread = others();
        }
        self
    }

    /// Rewords a read error for a value that has just been written and does not read back.
    #[cold]
    pub(crate) fn read_back(mut self) -> Self {
        self.0.what = Cause::Message(match self.0.what {
            Cause::Message(what) => {
                format!("would not be read back: {what}")
            }
            Cause::Twice { field } => format!("would not be read back: {}", twice(field)),
            Cause::Missing { field, .. } => {
                format!("would not be read back: {field} is not written; give it #[serde(default)]")
            }
        });
        self
    }

    /// Whether a field has two members.
    pub(crate) fn is_twice(&self) -> bool {
        matches!(self.0.what, Cause::Twice { .. })
    }

    /// The missing member, if that is what is wrong.
    pub fn missing(&self) -> Option<Missing> {
        match &self.0.what {
            Cause::Missing { field, unread } => Some(Missing { field, unread: unread.clone() }),
            Cause::Message(_) | Cause::Twice { .. } => None,
        }
    }

    /// Where it is, as in `hero.bag[3].count`; empty: in the value itself.
    pub fn path(&self) -> String {
        written(&self.0.path)
    }

    fn short_path(&self) -> String {
        let steps = &self.0.path;
        match steps.len() > 3 * ENDS {
            true => format!("{}…{}", written(&steps[steps.len() - ENDS..]), written(&steps[..ENDS])),
            false => written(steps),
        }
    }
}

fn written(steps: &[Step]) -> String {
    let mut path = String::new();
    for step in steps.iter().rev() {
        match step {
            Step::Member(name) if path.is_empty() => path.push_str(name),
            Step::Member(name) => path.extend([".", name]),
            Step::Item(at) => drop(write!(path, "[{at}]")),
        }
    }
    path
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.short_path();
        match &self.0.what {
            Cause::Message(what) if path.is_empty() => f.write_str(what),
            Cause::Message(what) => write!(f, "field {path}: {what}"),
            Cause::Twice { field } if path.is_empty() => f.write_str(&twice(field)),
            Cause::Twice { field } => write!(f, "field {path}: {}", twice(field)),
            Cause::Missing { field, .. } if path.is_empty() => write!(f, "field {field} is missing"),
            Cause::Missing { field, .. } => write!(f, "field {path}.{field} is missing"),
        }
    }
}
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}
impl std::error::Error for Error {}

impl ser::Error for Error {
    fn custom<T: Display>(what: T) -> Self {
        Self::new(what.to_string())
    }
}

impl de::Error for Error {
    fn custom<T: Display>(what: T) -> Self {
        Self::new(what.to_string())
    }
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        crate::json::mismatch::record(&found, expected);
        Self::new(format!("expected {}, found {}", wanted(expected), shown(&found)))
    }
    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        if let Unexpected::Bytes(_) = found {
            crate::json::mismatch::record(&found, expected);
        }
        let wanted = range(&expected.to_string()).unwrap_or_else(|| wanted(expected));
        Self::new(format!("expected {wanted}, found {}", shown(&found)))
    }
    fn invalid_length(items: usize, expected: &dyn Expected) -> Self {
        Self::new(format!("expected {}, found {items} items", wanted(expected)))
    }
    fn unknown_variant(found: &str, known: &'static [&'static str]) -> Self {
        Self::new(format!("no variant {}; known: {}", text(found), list(known)))
    }
    fn unknown_field(found: &str, known: &'static [&'static str]) -> Self {
        Self::new(format!("unknown field {}; known: {}", text(found), list(known)))
    }
    fn missing_field(field: &'static str) -> Self {
        Self::of(Cause::Missing { field, unread: Vec::new() })
    }
    fn duplicate_field(field: &'static str) -> Self {
        Self::of(Cause::Twice { field })
    }
}

fn list(known: &[&str]) -> String {
    if known.is_empty() { "none".into() } else { known.join(", ") }
}

/// A text, short enough for a message.
pub(crate) fn text(all: &str) -> String {
    match all.char_indices().nth(SHOWN) {
        None => format!("{all:?}"),
        Some((end, _)) => format!("{:?}…", &all[..end]),
    }
}

/// Translates serde's description of the expected type into JSON's terms.
fn wanted(expected: &dyn Expected) -> String {
    let said = expected.to_string();
    let items = |n: &str| format!("a list of {n} items");
    match said.as_str() {
        "f32" | "f64" => "a number".into(),
        "a string" | "a borrowed string" => "text".into(),
        "a character" => "one character".into(),
        "a boolean" => "true or false".into(),
        "a sequence" => "a list".into(),
        "a map" => "an object".into(),
        "unit" => "null".into(),
        "byte array" | "a byte array" => "bytes".into(),
        s if limits(s).is_some() => "a number".into(),
        s if s.starts_with("struct ") || s.starts_with("struct variant ") => "an object".into(),
        s => match s.strip_prefix("a tuple of size ").or_else(|| s.strip_prefix("an array of length ")) {
            Some(n) => items(n),
            None => said,
        },
    }
}

fn range(integer: &str) -> Option<String> {
    let (least, most) = limits(integer)?;
    Some(format!("a number from {least} to {most}"))
}

fn limits(integer: &str) -> Option<(i128, u128)> {
    Some(match integer {
        "i8" => (i8::MIN.into(), i8::MAX as u128),
        "i16" => (i16::MIN.into(), i16::MAX as u128),
        "i32" => (i32::MIN.into(), i32::MAX as u128),
        "i64" | "isize" => (i64::MIN.into(), i64::MAX as u128),
        "i128" => (i128::MIN, i128::MAX as u128),
        "u8" => (0, u8::MAX.into()),
        "u16" => (0, u16::MAX.into()),
        "u32" => (0, u32::MAX.into()),
        "u64" | "usize" => (0, u64::MAX.into()),
        "u128" => (0, u128::MAX),
        _ => return None,
    })
}

fn shown(found: &Unexpected<'_>) -> String {
    match found {
        Unexpected::Bool(b) => b.to_string(),
        Unexpected::Unsigned(n) => n.to_string(),
        Unexpected::Signed(n) => n.to_string(),
        Unexpected::Float(n) => n.to_string(),
        Unexpected::Char(c) => format!("text {}", text(&c.to_string())),
        Unexpected::Str(s) => format!("text {}", text(s)),
        Unexpected::Bytes(_) => "bytes".into(),
        Unexpected::Unit => "null".into(),
        Unexpected::Seq => "a list".into(),
        Unexpected::Map => "an object".into(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde::de::Error as _;

    use super::*;

    #[test]
    fn only_a_duplicate_field_is_there_twice() {
        let duplicate = Error::duplicate_field("gold").in_member("hero");
        assert!(duplicate.is_twice());
        assert_eq!(duplicate.to_string(), "field hero: field gold is there twice");
        assert!(!Error::custom("this hero is there twice").is_twice());
    }
}
