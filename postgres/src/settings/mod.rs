//! The URL of a database, in the forms that libpq reads. Errors never quote it: any part may be a misplaced password.

mod syntax;

use std::{fmt, net::Ipv6Addr, path::PathBuf, time::Duration};

use tokio_postgres::config::ChannelBinding;

use self::syntax::{Parameter, malformed};
use crate::error::Error;

const PARAMETERS: &str = "host, port, user, password, password_file, dbname, sslmode, sslrootcert, sslcert, sslkey, \
    sslsni, channel_binding, connect_timeout, application_name, options, target_session_attrs, schema, pool_size, spread";
/// Parameters of libpq and of providers that change neither the server nor the protection of a connection.
const IGNORED: &str = "client_encoding fallback_application_name keepalives keepalives_count keepalives_idle \
    keepalives_interval tcp_user_timeout load_balance_hosts sslcompression sslnegotiation gssdelegation gsslib krbsrvname \
    max_protocol_version supa pgbouncer connection_limit pool_timeout uselibpqcompat";
/// Parameters of libpq that do change them, so it would be wrong to ignore them. `set_tls` takes some of their values.
const UNSUPPORTED: &str = "hostaddr passfile service replication require_auth requirepeer gssencmode sslcertmode \
    sslcrl sslcrldir sslpassword ssl_min_protocol_version ssl_max_protocol_version min_protocol_version ssl requiressl sslsni";
const CONNECT_TIME: Duration = Duration::from_secs(5);
/// A longer `connect_timeout` counts as this. A node that waits for a dead server cannot follow a failover.
const MAX_CONNECT_SECONDS: u64 = 256;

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
    pub(crate) sends_sni: bool,
    /// Off if the URL does not name it: a bound login fails behind a proxy that ends TLS.
    pub(crate) channel_binding: Option<ChannelBinding>,
    pub(crate) options: String,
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
    /// Reads a URL, or the form `host=db user=me`. docs/postgres.md lists its parameters.
    ///
    /// # Errors
    /// [`Error::Url`].
    pub fn parse(url: &str) -> Result<Self, Error> {
        let parameters = syntax::parameters(url)?;
        let last = |name| parameters.iter().rfind(|it| it.name == name).map_or("", |it| &it.value);
        let mut settings = Self {
            hosts: Host::list(last("host"), last("port"))?,
            sends_sni: true,
            connect_timeout: CONNECT_TIME,
            application: "millet".into(),
            schema: "millet".into(),
            pool_size: 8,
            ..Self::default()
        };
        parameters.into_iter().try_for_each(|parameter| settings.set(parameter))?;
        settings.completed()
    }

    /// Replaces the URL's `schema`.
    ///
    /// # Errors
    /// [`Error::Url`], if that parameter cannot have this value.
    pub fn with_schema(mut self, name: &str) -> Result<Self, Error> {
        self.set(Parameter { position: 0, name: "schema".into(), value: name.into() })?;
        Ok(self)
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

    /// Whether plain text is tried after TLS has failed. It is not if the settings name a certificate, or require channel binding.
    pub(crate) fn may_fall_back(&self) -> bool {
        self.ssl_mode == SslMode::Prefer
            && self.ssl_root.is_none()
            && self.ssl_cert.is_none()
            && !self.requires_binding()
    }

    fn requires_binding(&self) -> bool {
        self.channel_binding == Some(ChannelBinding::Require)
    }

    fn set(&mut self, Parameter { position, name, value }: Parameter) -> Result<(), Error> {
        let is_in = |list: &str| list.split(' ').any(|known| known == name);
        let must_be = |what: &str| Error::Url(format!("`{name}` must be {what}"));
        let number =
            || value.parse().ok().filter(|n| (1..=256_u16).contains(n)).ok_or_else(|| must_be("1 to 256"));
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        match (&*name, &*value) {
            ("user", _) => self.user = value,
            ("password", _) => self.password = Some(value),
            ("password_file", _) => self.password_file = Some(value.into()),
            ("dbname", _) => self.database = value,
            ("application_name", _) => self.application = value,
            ("options", _) => self.options = value,
            ("connect_timeout", text) => {
                self.connect_timeout = match text.parse::<i64>().map_err(|_| must_be("whole seconds"))? {
                    ..=0 => CONNECT_TIME,
                    seconds => Duration::from_secs(seconds.cast_unsigned().min(MAX_CONNECT_SECONDS)),
                };
            }
            ("pool_size", _) => self.pool_size = number()?.into(),
            ("host" | "port", _) | ("target_session_attrs", "any" | "primary" | "read-write") => {}
            ("target_session_attrs", _) => return Err(must_be("primary: Millet uses no replica")),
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
            _ if is_in(IGNORED) || self.set_tls(&name, &value) => {}
            ("sslmode", _) => return Err(must_be("disable, prefer, require, verify-ca or verify-full")),
            ("channel_binding", _) => return Err(must_be("disable, prefer or require")),
            _ if is_in(UNSUPPORTED) => {
                return Err(must_be("left out: Millet does not support it with this value"));
            }
            _ => return Err(Error::Url(format!("parameter {position} is none of {PARAMETERS}"))),
        }
        Ok(())
    }

    /// Returns whether it knows the name and its value.
    fn set_tls(&mut self, name: &str, value: &str) -> bool {
        match (name, value) {
            ("sslrootcert", _) => self.ssl_root = Some(value.into()),
            ("sslcert", _) => self.ssl_cert = Some(value.into()),
            ("sslkey", _) => self.ssl_key = Some(value.into()),
            ("sslmode", "disable") => self.ssl_mode = SslMode::Disable,
            ("sslmode", "allow" | "prefer") => self.ssl_mode = SslMode::Prefer,
            ("sslmode", "require") => self.ssl_mode = SslMode::Require,
            ("sslmode", "verify-ca") => self.ssl_mode = SslMode::VerifyCa,
            ("sslmode", "verify-full") => self.ssl_mode = SslMode::VerifyFull,
            ("ssl", "true") | ("requiressl", "1") => self.ssl_mode = self.ssl_mode.max(SslMode::Require),
            ("sslsni", "0" | "1") => self.sends_sni = value == "1",
            ("channel_binding", "disable") => self.channel_binding = None,
            ("channel_binding", "prefer") => self.channel_binding = Some(ChannelBinding::Prefer),
            ("channel_binding", "require") => self.channel_binding = Some(ChannelBinding::Require),
            // Every connection meets these.
            ("gssencmode", "disable" | "prefer")
            | ("requiressl", "0")
            | ("sslcertmode", "allow")
            | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2")
            | ("ssl_max_protocol_version", "TLSv1.3") => {}
            _ => return false,
        }
        true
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
        if self.requires_binding() && self.ssl_mode == SslMode::Disable {
            return Err(Error::Url("`channel_binding=require` needs TLS, but `sslmode` is disable".into()));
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
    /// Both lists have commas. A single port is that of all hosts.
    fn list(names: &str, ports: &str) -> Result<Vec<Self>, Error> {
        if ports.contains(',') && ports.split(',').count() != names.split(',').count() {
            return Err(malformed("it needs one port, or one for each host"));
        }
        names.split(',').zip(ports.split(',').cycle()).map(|(name, port)| Self::parse(name, port)).collect()
    }

    fn parse(name: &str, port: &str) -> Result<Self, Error> {
        let port = if port.is_empty() { Some(5432) } else { port.parse().ok().filter(|port| *port > 0) };
        let port = port.ok_or_else(|| malformed("a port is not 1 to 65535"))?;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        let bare = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
        match bare.parse::<Ipv6Addr>().is_ok() || (!name.is_empty() && name.chars().all(is_plain)) {
            true => Ok(Self { name: bare.into(), port }),
            false => Err(malformed("a host is no name or IP address (Unix sockets are not supported)")),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}
