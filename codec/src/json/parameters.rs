//! Matches the arguments that a call carries to the parameters of this build's method (T15).
//!
//! A build may add a parameter or remove one. A call that shows both at once may come from a rename, and is refused.

use crate::json::{Error, skips};

/// An error shows so many names of unread arguments, and so many characters of each: the caller chooses them.
const SHOWN_NAMES: usize = 8;
const SHOWN_CHARS: usize = 64;

/// The parameters of a method.
#[derive(Clone, Copy)]
pub struct Parameters<'a> {
    /// The names that this build sends and stores.
    pub names: &'a [&'a str],
    /// Other names that it accepts, each with the one of `names` that it means.
    pub aliases: &'a [(&'a str, &'a str)],
}

impl Parameters<'_> {
    /// Gives each argument in `sent` the name of its parameter, if it came under an alias or with other leading
    /// underscores. An argument with the exact name wins.
    pub(crate) fn rename<T>(&self, sent: &mut [(String, T)]) {
        for &parameter in self.names {
            if !has(sent, parameter)
                && let Some((name, _)) = sent.iter_mut().find(|(name, _)| self.means(name, parameter))
            {
                parameter.clone_into(name);
            }
        }
    }

    /// Renames the arguments in `sent` to the parameters that they mean, and notes the others as skipped.
    ///
    /// # Errors
    /// A parameter is left without an argument, and an argument without a parameter.
    pub fn assign<T>(&self, sent: &mut [(String, T)]) -> Result<(), Error> {
        if sent.iter().all(|(name, _)| self.knows(name)) {
            return Ok(());
        }
        self.rename(sent);
        let missing = Vec::from_iter(self.names.iter().copied().filter(|name| !has(sent, name)));
        let unread = sent.iter().filter(|(name, _)| !self.knows(name)).take(SHOWN_NAMES);
        if missing.is_empty() {
            unread.for_each(|(name, _)| skips::note(name));
            return Ok(());
        }
        let unread =
            Vec::from_iter(unread.map(|(name, _)| String::from_iter(name.escape_debug().take(SHOWN_CHARS))));
        if unread.is_empty() {
            return Ok(());
        }
        Err(Error::new(format!(
            "the call lacks `{}` and has `{}`, which this build does not read; put #[formerly(old_name)] on a renamed \
             parameter, or keep a removed one until no call has it",
            missing.join("`, `"),
            unread.join("`, `")
        )))
    }

    pub(crate) fn knows(&self, name: &str) -> bool {
        self.names.contains(&name)
    }

    /// Whether `name` is another spelling of `parameter`.
    pub(crate) fn means(&self, name: &str, parameter: &str) -> bool {
        let is_like = |other: &str| other.trim_start_matches('_') == name.trim_start_matches('_');
        !self.knows(name)
            && (is_like(parameter)
                || self.aliases.iter().any(|&(alias, of)| of == parameter && is_like(alias)))
    }
}

fn has<T>(sent: &[(String, T)], name: &str) -> bool {
    sent.iter().any(|(sent, _)| sent == name)
}
