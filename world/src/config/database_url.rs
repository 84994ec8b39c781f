//! The value of `node.state_store`. It may hold a password, which no printed form shows.

use std::fmt;

const SCHEMES: [&str; 2] = ["postgres://", "postgresql://"];
const HIDDEN: &str = "***";

/// A database's URL. `Debug` and `Display` replace its password with `***`. Make one with `into()`.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct DatabaseUrl(String);

impl DatabaseUrl {
    /// The whole URL, with its password. Never log it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Whether no database is set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it has libpq's other form, `host=db user=me`.
    pub(super) fn has_keywords(&self) -> bool {
        self.0.match_indices('=').any(|(at, _)| self.0[..at].split_whitespace().next_back() == Some("host"))
    }

    pub(super) fn scheme(&self) -> Option<&'static str> {
        SCHEMES.into_iter().find(|scheme| self.0.starts_with(scheme))
    }
}

impl<T: Into<String>> From<T> for DatabaseUrl {
    fn from(url: T) -> Self {
        Self(url.into())
    }
}

impl fmt::Display for DatabaseUrl {
    /// It also hides a password whose `@`, `/`, `?` or `&` is not percent-encoded, and so may hide more than that.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(scheme) = self.scheme() else {
            f.write_str(if self.has_keywords() { "host=" } else { "" })?;
            return f.write_str(if self.is_empty() { "" } else { HIDDEN });
        };
        let rest = &self.0[scheme.len()..];
        let (end, tail) = password_parameter(rest).map_or((rest.len(), ""), |value| (value, HIDDEN));
        match rest[..end].find(':').zip(rest.rfind('@')).filter(|(colon, at)| colon < at) {
            Some((colon, at)) if at < end => {
                write!(f, "{scheme}{}{HIDDEN}{}{tail}", &rest[..=colon], &rest[at..end])
            }
            Some((colon, _)) => write!(f, "{scheme}{}{HIDDEN}", &rest[..=colon]),
            None => write!(f, "{scheme}{}{tail}", &rest[..end]),
        }
    }
}

impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

/// Where the value begins of the first parameter whose name may mean a password.
fn password_parameter(url: &str) -> Option<usize> {
    url.match_indices(['?', '&']).find_map(|(at, _)| {
        let name = url[at..].split_once('=')?.0.to_ascii_lowercase();
        ["pass", "pwd", "%"].iter().any(|part| name.contains(part)).then_some(at + name.len() + 1)
    })
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    #[test]
    fn no_printed_form_shows_the_password() {
        for (url, shown) in [
            ("postgres://me@a:1,b:2/game?sslmode=disable", "postgres://me@a:1,b:2/game?sslmode=disable"),
            ("postgresql://me:hush@db:1/game", "postgresql://me:***@db:1/game"),
            ("postgres://me:hush@hush/hush?hush@db/game", "postgres://me:***@db/game"),
            ("postgres://db/game?user=me&Password=hush&hush", "postgres://db/game?user=me&Password=***"),
            ("postgres://me:hush@db?%70assword=hush", "postgres://me:***@db?%70assword=***"),
            ("postgres://db:1/game?password=hush@hush", "postgres://db:***"),
            ("password=hush host = db", "host=***"),
            ("mysql://me:hush@db?host=db", "***"),
        ] {
            let mut config = Config::default();
            config.node.state_store = url.into();
            assert_eq!(config.node.state_store.to_string(), shown);
            assert_eq!(config.check().is_ok(), shown != "***");
            let printed = format!("{config:?} {} {:?}", config.to_toml(), config.check());
            assert!(!printed.contains("hush"), "{printed}");
        }
    }

    #[test]
    fn a_password_file_without_a_database_is_refused() {
        let env = [("MILLET_NODE_STATE_STORE_PASSWORD_FILE".to_owned(), "secret".to_owned())];
        let said = Config::read(None, env).expect_err("refused").to_string();
        assert!(said.contains("node.state_store is empty"), "{said}");
    }
}
