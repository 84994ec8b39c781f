//! A caller's permissions, from its token's role or from the level of the admin listener.

use std::net::IpAddr;

/// A permission level on the admin listener. Each level includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Level {
    /// Health, and nothing else.
    None,
    /// Methods that only read.
    View,
    /// Changes that lose nothing.
    Operate,
    /// Every method, including changes that can lose data.
    Destroy,
}

impl Level {
    /// Parses `node.admin_permission`. Empty means `Destroy` if the listener is on loopback or unbound, else `None`.
    ///
    /// # Errors
    /// The text names no level. The message lists the valid ones.
    pub fn parse(text: &str, bound: Option<IpAddr>) -> Result<Self, String> {
        match text {
            "" if bound.is_none_or(|ip| ip.is_loopback()) => Ok(Self::Destroy),
            // `metrics` opens one page, and no method.
            "" | "none" | "metrics" => Ok(Self::None),
            "view" => Ok(Self::View),
            "operate" => Ok(Self::Operate),
            "destroy" => Ok(Self::Destroy),
            other => Err(format!("{other:?} is none of none, metrics, view, operate, destroy")),
        }
    }
}

/// The role that a token grants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// Call grain methods that are open to external callers.
    Call,
    /// Read on the admin listener. Excludes grain calls, which may change state.
    View,
    /// Call grains, read, and make changes that lose no data.
    Operate,
    /// Every call and every change.
    Destroy,
}

impl Role {
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "call" => Some(Self::Call),
            "view" => Some(Self::View),
            "operate" => Some(Self::Operate),
            "destroy" => Some(Self::Destroy),
            _ => None,
        }
    }

    /// Whether the role may call grains.
    pub fn calls(self) -> bool {
        self != Self::View
    }

    /// The role's level on the admin listener.
    pub fn level(self) -> Level {
        match self {
            Self::Call => Level::None,
            Self::View => Level::View,
            Self::Operate => Level::Operate,
            Self::Destroy => Level::Destroy,
        }
    }
}

/// A caller that presented a valid token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Bearer {
    /// The role that the token grants.
    pub role: Role,
    /// For logs; may be empty.
    pub name: String,
}

/// Why authentication failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Denied {
    /// The request has no bearer token.
    #[error("no token; send one as metadata authorization: Bearer TOKEN")]
    Missing,
    /// The token is neither listed nor signed with a known key.
    #[error("the token is unknown; ask for a new one")]
    Unknown,
    /// The limit on failed signature checks in this second is reached.
    #[error("too many unknown tokens are shown in this second; try again in the next")]
    Busy,
    /// The token has expired.
    #[error("the token has expired; get a new one")]
    Expired,
    /// The token is not valid yet.
    #[error("the token is not valid yet; compare the clocks")]
    Early,
    /// The token is for another audience.
    #[error("the token is not for this cluster: its claim `aud` must name what security.jwt_audience says")]
    Elsewhere,
    /// The token's role is missing or unknown, or it is `push`, `metrics` or `support` where that gives nothing.
    #[error(
        "the token's `role` is none of call, view, operate, destroy; the role push is for millet.Push only, metrics for /metrics, and support for a program's pages in the console"
    )]
    Roleless,
}
