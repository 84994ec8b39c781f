//! The settings that a gateway can change while it runs (`node.client_rules_file`, docs/clients/gateway.md). Pure.

use std::{collections::BTreeMap, fmt, num::NonZeroU32, sync::Arc};

use serde::Deserialize;

use crate::gateway::dictionary::Dictionary;

/// Bytes of `update_hint`, which anybody can draw with a handshake (E32).
const HINT_BYTES: usize = 256;

/// A gateway's rules. The default has no limit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Rules {
    /// A handshake with a lower version, or with none, is refused.
    #[doc(hidden)]
    pub min_version: Option<Version>,
    /// The end of that refusal's message.
    update_hint: Option<Hint>,
    /// A ceiling for the measured rate of logins.
    #[doc(hidden)]
    pub logins_per_second: Option<NonZeroU32>,
    /// By `Interface.method`.
    #[doc(hidden)]
    pub rates: BTreeMap<String, RouteRate>,
    /// Routes and events that pomelo clients know by a code.
    #[doc(hidden)]
    pub dictionary: Option<Arc<Dictionary>>,
}

/// One connection may make `calls` at once, and as many again in each `per_ms`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RouteRate {
    #[doc(hidden)]
    pub calls: NonZeroU32,
    #[doc(hidden)]
    pub per_ms: NonZeroU32,
}

impl Rules {
    /// Checks the version that a handshake names. The error is for the client.
    #[doc(hidden)]
    pub fn check_version(&self, named: Option<&str>) -> Result<(), String> {
        let Some(least) = self.min_version else { return Ok(()) };
        let found = match named.and_then(Version::parse) {
            Some(version) if version >= least => return Ok(()),
            Some(version) => format!("it is {version}"),
            None => "its handshake names no version like 1.2.3".into(),
        };
        let hint = self.update_hint.as_ref().map(|Hint(text)| format!("; {text}")).unwrap_or_default();
        Err(format!("{found}, and {least} is needed{hint}"))
    }
}

/// Up to four numbers. Missing ones are 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Version([u64; 4]);

impl Version {
    /// Ignores what follows `-` or `+`.
    fn parse(text: &str) -> Option<Self> {
        let mut numbers = [0; 4];
        for (at, part) in text.split(['-', '+']).next()?.split('.').enumerate() {
            *numbers.get_mut(at)? = part.parse().ok()?;
        }
        Some(Self(numbers))
    }
}

impl TryFrom<String> for Version {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("a version is one to four numbers, like \"1.4.0\"")
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [a, b, c, 0] => write!(f, "{a}.{b}.{c}"),
            [a, b, c, d] => write!(f, "{a}.{b}.{c}.{d}"),
        }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Hint(String);

impl TryFrom<String> for Hint {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.len() > HINT_BYTES {
            Err(format!("a hint has at most {HINT_BYTES} bytes"))
        } else {
            Ok(Self(text))
        }
    }
}
