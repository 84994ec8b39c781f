//! What a token allows on the port `api`. Pure.
//!
//! Programs match on [`Role`] without a wildcard, so the role `push` is no variant of it.

use crate::{Bearer, Denied, Level, Role};

/// The paths of the role `push` begin with this.
const PUSH: &str = "millet.Push/";

/// The role that a token names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Grant {
    Role(Role),
    Push,
}

/// A caller with a valid token of any role.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Holder {
    pub(crate) grant: Grant,
    pub(crate) name: String,
}

impl Grant {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "push" { Some(Self::Push) } else { Role::parse(text).map(Self::Role) }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Role(Role::Call) => "call",
            Self::Role(Role::View) => "view",
            Self::Role(Role::Operate) => "operate",
            Self::Role(Role::Destroy) => "destroy",
            Self::Push => "push",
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
            Self::Role(role) if is_push => {
                (role.level() < Level::Operate).then_some("use a token with the role push")
            }
            Self::Role(role) => (!role.calls() && !is_reflection)
                .then_some("the token is for looking only; use one with the role call"),
        }
    }
}

impl Holder {
    /// For code that knows only [`Role`]: it must not let the role `push` in.
    pub(crate) fn into_bearer(self) -> Result<Bearer, Denied> {
        match self.grant {
            Grant::Role(role) => Ok(Bearer { role, name: self.name }),
            Grant::Push => Err(Denied::Roleless),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_push_learns_no_names_of_other_interfaces() {
        assert_eq!(Grant::Push.refusal("/millet.Push/send", false), None);
        assert!(Grant::Push.refusal("/millet.Push", false).is_some());
        assert!(
            Grant::Push.refusal("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", true).is_some()
        );
    }
}
