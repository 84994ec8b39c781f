//! The URL of a database, in the form that libpq reads. Errors never quote it: any part may be a misplaced password.

use std::{fmt, path::PathBuf, time::Duration};

use crate::error::Error;

const FORM: &str =
    "write postgres://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded";
const PARAMETERS: &str = "user, password, password_file, dbname, sslmode, sslrootcert, sslcert, sslkey, \
    connect_timeout, application_name, target_session_attrs, channel_binding, schema, pool_size, spread";

/// Where a database is, and how to log in.
#[derive(Clone, Default)]
pub struct Settings {
    pub(crate) hosts: Vec<Host>,
    pub(crate) user: String,
    pub(crate) password: Option<String>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) database: String,
    pub(crate) ssl_mode: SslMode,
    pub(crate) ssl_root: Option<PathBuf>,
    pub(crate) ssl_cert: Option<PathBuf>,
    pub(crate) ssl_key: Option<PathBuf>,
    pub(crate) connect_timeout: Duration,
    pub(crate) application: String,
    pub(crate) schema: String,
    pub(crate) pool_size: usize,
    pub(crate) is_spread: bool,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Host {
    pub(crate) name: String,
    port: u16,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum SslMode {
    Disable,
    #[default]
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Settings {
    /// Reads a URL. docs/postgres.md lists its parameters.
    ///
    /// # Errors
    /// [`Error::Url`].
    pub fn parse(url: &str) -> Result<Self, Error> {
        let url = url.trim_start_matches('\u{feff}').trim();
        let rest = url.strip_prefix("postgres://").or_else(|| url.strip_prefix("postgresql://"));
        let rest = rest.ok_or_else(|| malformed("it has another scheme"))?;
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = place.split_once('/').unwrap_or((place, ""));
        if database.contains(['@', '/']) {
            return Err(malformed("it has a `/` too many"));
        }
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').map_or((login, None), |(user, rest)| (user, Some(rest)));
        let mut settings = Self {
            hosts: hosts.split(',').map(Host::parse).collect::<Result<_, _>>()?,
            user: decode(user)?,
            password: password.map(decode).transpose()?,
            database: decode(database)?,
            connect_timeout: Duration::from_secs(5),
            application: "millet".into(),
            schema: "millet".into(),
            pool_size: 8,
            ..Self::default()
        };
        for (at, pair) in query.split('&').filter(|pair| !pair.is_empty()).enumerate() {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            settings.set(at + 1, name, decode(value)?)?;
        }
        settings.completed()
    }

    /// Takes the password from this file, which is read for each new connection.
    #[must_use]
    pub fn with_password_file(self, path: PathBuf) -> Self {
        Self { password_file: Some(path), ..self }
    }

    /// As `sslrootcert`. Unless the URL has another `sslmode` than `prefer`, the mode becomes `verify-full`.
    #[must_use]
    pub fn with_ca_file(self, path: PathBuf) -> Self {
        let ssl_mode = if self.ssl_mode == SslMode::Prefer { SslMode::VerifyFull } else { self.ssl_mode };
        Self { ssl_root: Some(path), ssl_mode, ..self }
    }

    /// A URL with user, hosts, database and schema, and without the password.
    pub fn name(&self) -> String {
        let hosts: Vec<_> = self.hosts.iter().map(Host::to_string).collect();
        format!("postgres://{}@{}/{}?schema={}", self.user, hosts.join(","), self.database, self.schema)
    }

    /// Whether plain text is tried after TLS has failed. It is not if the settings name a certificate.
    pub(crate) fn may_fall_back(&self) -> bool {
        self.ssl_mode == SslMode::Prefer && self.ssl_root.is_none() && self.ssl_cert.is_none()
    }

    fn set(&mut self, position: usize, name: &str, value: String) -> Result<(), Error> {
        let must_be = |what: &str| Error::Url(format!("`{name}` must be {what}"));
        let number =
            || value.parse().ok().filter(|n| (1..=256_u16).contains(n)).ok_or_else(|| must_be("1 to 256"));
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        match (name, &*value) {
            ("user", _) => self.user = value,
            ("password", _) => self.password = Some(value),
            ("password_file", _) => self.password_file = Some(value.into()),
            ("dbname", _) => self.database = value,
            ("application_name", _) => self.application = value,
            ("sslrootcert", _) => self.ssl_root = Some(value.into()),
            ("sslcert", _) => self.ssl_cert = Some(value.into()),
            ("sslkey", _) => self.ssl_key = Some(value.into()),
            ("sslmode", "disable") => self.ssl_mode = SslMode::Disable,
            ("sslmode", "allow" | "prefer") => self.ssl_mode = SslMode::Prefer,
            ("sslmode", "require") => self.ssl_mode = SslMode::Require,
            ("sslmode", "verify-ca") => self.ssl_mode = SslMode::VerifyCa,
            ("sslmode", "verify-full") => self.ssl_mode = SslMode::VerifyFull,
            ("sslmode", _) => return Err(must_be("disable, prefer, require, verify-ca or verify-full")),
            ("connect_timeout", _) => self.connect_timeout = Duration::from_secs(number()?.into()),
            ("pool_size", _) => self.pool_size = number()?.into(),
            ("target_session_attrs", "any" | "primary" | "read-write")
            | ("channel_binding", "disable" | "prefer") => {}
            ("target_session_attrs", _) => return Err(must_be("primary: Millet uses no replica")),
            ("channel_binding", _) => return Err(must_be("left out; use `sslmode=verify-full`")),
            ("schema", text)
                if (1..64).contains(&text.len())
                    && text.chars().all(is_plain)
                    && !text.starts_with("pg_") =>
            {
                self.schema = value;
            }
            ("schema", _) => return Err(must_be("1 to 63 of a-z, 0-9 and _, and not begin with pg_")),
            ("spread", "citus") => self.is_spread = true,
            ("spread", _) => return Err(must_be("citus, or left out")),
            _ => return Err(Error::Url(format!("parameter {position} is none of {PARAMETERS}"))),
        }
        Ok(())
    }

    fn completed(mut self) -> Result<Self, Error> {
        if self.user.is_empty() {
            return Err(malformed("it names no user"));
        }
        if self.ssl_cert.is_some() != self.ssl_key.is_some() {
            return Err(Error::Url("give both `sslcert` and `sslkey`, or neither".into()));
        }
        if self.database.is_empty() {
            self.database.clone_from(&self.user);
        }
        if self.ssl_root.take_if(|path| path.as_os_str() == "system").is_some() {
            self.ssl_mode = SslMode::VerifyFull;
        }
        Ok(self)
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

impl Host {
    fn parse(text: &str) -> Result<Self, Error> {
        let (name, port) = text.rsplit_once(':').filter(|_| !text.ends_with(']')).unwrap_or((text, "5432"));
        let port = port.parse().ok().filter(|port| *port > 0);
        let port = port.ok_or_else(|| malformed("a port is not 1 to 65535"))?;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        match name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
            Some(ip) if ip.parse::<std::net::Ipv6Addr>().is_ok() => Ok(Self { name: ip.into(), port }),
            None if !name.is_empty() && name.chars().all(is_plain) => Ok(Self { name: name.into(), port }),
            _ => Err(malformed("a host is no name or IP address (Unix sockets are not supported)")),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

fn malformed(why: &str) -> Error {
    Error::Url(format!("{why}; {FORM}"))
}

fn decode(text: &str) -> Result<String, Error> {
    let text = percent_encoding::percent_decode_str(text).decode_utf8().ok();
    let text = text.filter(|text| !text.contains(char::is_control));
    text.map(String::from).ok_or_else(|| malformed("it has a control character, or is not UTF-8"))
}
