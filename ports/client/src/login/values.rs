//! The values that grains have set on a session.

use millet_core::ErrorKind;
use serde::{Deserialize, Serialize};

use crate::limits;

/// The values of one session.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Values {
    /// The session's number.
    pub(super) session: u64,
    /// Rises with every change.
    pub(crate) version: u64,
    /// Lines of `name=value`.
    text: String,
}

impl Values {
    /// As a call's context has them.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The names and values in such a text.
    pub fn read(text: &str) -> impl Iterator<Item = (&str, &str)> {
        text.lines().filter_map(|line| line.split_once('='))
    }

    /// Checks a name and its value.
    ///
    /// # Errors
    /// `BadArgument` that states the rule.
    pub fn check(name: &str, value: &str) -> Result<(), ErrorKind> {
        if is_name(name) && !value.contains(char::is_control) {
            return Ok(());
        }
        let why =
            "a session's value has no control characters, and a name of 1 to 32 letters, digits, _, - or .";
        Err(ErrorKind::BadArgument { why: why.into() })
    }

    /// With one value set or removed. `None` if they would be too large.
    pub(super) fn with(&self, name: &str, value: Option<&str>) -> Option<Self> {
        let all =
            Self::read(&self.text).filter(|(other, _)| *other != name).chain(value.map(|it| (name, it)));
        let text: String = all.flat_map(|(name, value)| [name, "=", value, "\n"]).collect();
        (text.len() <= limits::VALUES_BYTES).then_some(Self {
            session: self.session,
            version: self.version + 1,
            text,
        })
    }

    pub(super) fn of(session: u64) -> Self {
        Self { session, ..Self::default() }
    }
}

/// Whether this can name a value or a device class.
pub fn is_name(text: &str) -> bool {
    (1..=limits::NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
}
