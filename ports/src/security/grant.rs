//! What a token allows on the port `api`, and at `/metrics`. Pure.
//!
//! Programs match on [`Role`] without a wildcard, so the roles `push`, `metrics` and `support` are no variants of it.

use crate::security::{Bearer, Denied, Level, Role};

/// The paths of the role `push` begin with this.
const PUSH: &str = "millet.Push/";

/// The role that a token names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Grant {
    Role(Role),
    Push,
    Metrics,
    /// The pages that a program adds to the console.
    Support,
}

/// A caller with a valid token of any role.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Holder {
    pub(crate) grant: Grant,
    pub(crate) name: String,
}

impl Grant {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "push" => Some(Self::Push),
            "metrics" => Some(Self::Metrics),
            "support" => Some(Self::Support),
            _ => Role::parse(text).map(Self::Role),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Role(Role::Call) => "call",
            Self::Role(Role::View) => "view",
            Self::Role(Role::Operate) => "operate",
            Self::Role(Role::Destroy) => "destroy",
            Self::Push => "push",
            Self::Metrics => "metrics",
            Self::Support => "support",
        }
    }

    pub(crate) fn may_scrape(self) -> bool {
        match self {
            Self::Role(role) => role.level() >= Level::View,
            Self::Push | Self::Support => false,
            Self::Metrics => true,
        }
    }

    /// Why this role may not call `path`, if it may not.
    pub(crate) fn refusal(self, path: &str, is_reflection: bool) -> Option<&'static str> {
        // The API finds an interface behind any number of slashes.
        let is_push = path.trim_start_matches('/').starts_with(PUSH);
        match self {
            Self::Push => {
                (!is_push).then_some("the token is for millet.Push only; use one with the role call")
            }
            Self::Metrics => Some("the token is for /metrics only; use one with the role call"),
            Self::Support => Some("the token is for the console only; use one with the role call"),
            Self::Role(role) if is_push => {
                (role.level() < Level::Operate).then_some("use a token with the role push")
            }
            Self::Role(role) => (!role.calls() && !is_reflection)
                .then_some("the token is for looking only; use one with the role call"),
        }
    }
}

impl Holder {
    /// For code that knows only [`Role`]: it must not let the other roles in.
    pub(crate) fn into_bearer(self) -> Result<Bearer, Denied> {
        match self.grant {
            Grant::Role(role) => Ok(Bearer { role, name: self.name }),
            Grant::Push | Grant::Metrics | Grant::Support => Err(Denied::Roleless),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_support_gives_no_call_no_reflection_no_metrics_and_no_level() {
        let grant = Grant::parse("support").unwrap();
        assert!(grant.refusal("/game.Hero/name", false).is_some());
        assert!(grant.refusal("/millet.Push/send", false).is_some());
        assert!(grant.refusal("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", true).is_some());
        assert!(!grant.may_scrape());
        assert_eq!(Holder { grant, name: "sue".into() }.into_bearer(), Err(Denied::Roleless));
    }

    #[test]
    fn the_role_push_learns_no_names_of_other_interfaces() {
        assert_eq!(Grant::Push.refusal("/millet.Push/send", false), None);
        assert!(Grant::Push.refusal("/millet.Push", false).is_some());
        assert!(
            Grant::Push.refusal("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", true).is_some()
        );
    }
}
