//! Settings: a TOML file, overridden by the environment (`MILLET_SECTION_KEY`).
//!
//! Two kinds: `[cluster]` settings must be the same on every node, `[node]` and `[security]` may differ. Unknown
//! keys are refused with file, line and the nearest key; settings that contradict each other are refused
//! with the rule and the numbers. Units are in the names.
//!
//! `ports` is the table of a node's ports. `names` maps environment variables to settings. `reload` says what a changed
//! file changes in a running node.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
// The examples here are copies of compiled code, which tidy compares. `cargo test --doc` cannot build them alone.
#![cfg(not(doctest))]

mod clients;
mod database_url;
mod names;
mod parse;
#[doc(hidden)]
pub mod ports;
mod reached;
#[doc(hidden)]
pub mod reload;
#[doc(hidden)]
pub mod rights;
mod settings;
mod source;
mod strays;
mod values;

use std::{collections::BTreeSet, env, net::SocketAddr, path::Path, time::Duration};

#[doc(hidden)]
pub use clients::client_rules;
pub use database_url::DatabaseUrl;
use millet_core::{limits, session_timing::SessionTiming, timing::Timing};
pub use parse::ConfigError;
pub use settings::{ClusterSettings, KeyDoc, NodeSettings, SecuritySettings};

use self::{
    ports::PortId,
    source::{SettingsFile, Source},
};
use crate::config::rights::Level;

/// A node's settings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Config {
    /// Must match on every node.
    pub cluster: ClusterSettings,
    /// Settings that may differ from node to node.
    pub node: NodeSettings,
    /// Certificates and tokens. They may differ from node to node, but nodes must trust each other's certificates.
    pub security: SecuritySettings,
}

/// A node's role in its cluster. For the role `gateway`, see [`NodeSettings::is_gateway`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// A member of the metadata store.
    Meta,
    /// A node that hosts grains.
    Worker,
}

impl NodeSettings {
    /// Whether the node has the role `gateway`: it holds clients' connections.
    pub fn is_gateway(&self) -> bool {
        self.has_role("gateway")
    }

    #[doc(hidden)]
    pub fn has_role(&self, name: &str) -> bool {
        self.roles.iter().any(|role| role == name)
    }
}

impl Config {
    /// Reads a file, then the one that `MILLET_SETTINGS_FILE` names, if any, and then this process's environment. A node
    /// with these settings reloads the files when they change.
    ///
    /// # Errors
    /// The file is unreadable or a setting is invalid. The error says where, and how to correct it.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        Self::of_process(Some(path.as_ref()))
    }

    /// As [`Config::load`] without a file of the program's own, as is usual in a container.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn from_env() -> Result<Self, ConfigError> {
        Self::of_process(None)
    }

    fn of_process(path: Option<&Path>) -> Result<Self, ConfigError> {
        let named = env::var_os(names::SETTINGS_FILE).filter(|named| !named.is_empty());
        let named = named.as_deref().map(Path::new).filter(|named| Some(*named) != path);
        let files = path.into_iter().chain(named).map(settings_file).collect::<Result<_, _>>()?;
        Self::of_source(Source { files, env: variables()? })
    }

    fn of_source(source: Source) -> Result<Self, ConfigError> {
        let mut config = Self::layered(source.texts(), source.env.clone())?;
        config.node.source = source;
        Ok(config)
    }

    /// Parses and validates a file, given as name and text, and the variables in `env`. For the process's own variables
    /// use [`Config::load`] or [`Config::from_env`]: `std::env::vars()` panics on any that is not UTF-8.
    ///
    /// ```
    /// let toml = "[cluster]\nid = \"game\"\n[node]\nname = \"a\"\n";
    /// let config = Config::read(Some(("millet.toml", toml)), []).unwrap();
    /// assert_eq!(config.cluster.id, "game");
    /// ```
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn read(
        file: Option<(&str, &str)>,
        env: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        Self::layered(file, env)
    }

    fn layered<'a>(
        files: impl IntoIterator<Item = (&'a str, &'a str)>,
        env: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let (mut config, mut locations) = (Self::default(), parse::Locations::new());
        for (name, text) in files {
            parse::file(&mut config, name, text, &mut locations)?;
        }
        parse::environment(&mut config, env, &mut locations)?;
        values::check(&config).map_err(|wrong| match locations.remove(wrong.key) {
            Some(at) => ConfigError::BadValue { at, key: wrong.key.to_owned(), why: wrong.why },
            None => wrong.into(),
        })?;
        config.check()?;
        Ok(config)
    }

    /// A warning for each environment variable that looks like a misspelled setting. A node logs them at startup.
    pub fn strays() -> Vec<String> {
        strays::find(env::vars_os().filter_map(|(name, _)| name.into_string().ok()))
    }

    /// Refuses settings that contradict each other, with the rule and the numbers.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.check_in_memory()?;
        self.roles().map(drop)
    }

    /// As [`Config::check`], for a node that needs no metadata members.
    #[doc(hidden)]
    pub fn check_in_memory(&self) -> Result<(), ConfigError> {
        values::check(self)?;
        self.check_timing()?;
        self.named_roles()?;
        self.admin_level(None)?;
        self.check_security()?;
        clients::check_security(&self.security, &self.node)?;
        self.reached_at(None)?;
        let (c, n) = (&self.cluster, &self.node);
        if c.heartbeat_ms.saturating_mul(2) > c.election_min_ms || c.election_min_ms >= c.election_max_ms {
            return refuse(format!(
                "2 x cluster.heartbeat_ms <= cluster.election_min_ms < cluster.election_max_ms must hold, \
                 but they are 2 x {}, {} and {}",
                c.heartbeat_ms, c.election_min_ms, c.election_max_ms
            ));
        }
        // openraft's leader lease is the longest election timeout; after it an election takes one more.
        if c.quorum_probe_ms < c.election_max_ms.saturating_mul(2) {
            return refuse(format!(
                "cluster.quorum_probe_ms >= 2 x cluster.election_max_ms must hold, but {} < 2 x {}",
                c.quorum_probe_ms, c.election_max_ms
            ));
        }
        for row in PortId::ALL.map(PortId::row) {
            let (Some(listen), Some(advertise)) = (row.address(n), row.advertise) else { continue };
            let everywhere = listen.starts_with("0.0.0.0:") || listen.starts_with("[::]:");
            if everywhere && row.advertised(n).is_none() {
                let (key, advertise) = (row.listen.key, advertise.key);
                return refuse(format!("{key} is {listen}, which others cannot dial; set {advertise}"));
            }
        }
        let texts =
            [("name", &n.name), ("peer_advertise", &n.peer_advertise), ("api_advertise", &n.api_advertise)];
        if let Some((key, text)) = texts.iter().find(|(_, text)| text.len() > limits::NODE_TEXT_BYTES) {
            return refuse(format!(
                "node.{key} has {} bytes, over the limit of {}; every node of the cluster keeps it",
                text.len(),
                limits::NODE_TEXT_BYTES
            ));
        }
        if n.snapshot_every < 64 || n.log_segment_bytes < 65_536 {
            return refuse(format!(
                "node.snapshot_every >= 64 and node.log_segment_bytes >= 65536 must hold, but they are {} and {}",
                n.snapshot_every, n.log_segment_bytes
            ));
        }
        if !cfg!(feature = "otlp") && !n.otlp_endpoint.is_empty() {
            return refuse(format!(
                "node.otlp_endpoint is {:?}, but this program cannot export; build it with millet's feature otlp",
                n.otlp_endpoint
            ));
        }
        Ok(())
    }

    /// Checks that the certificate has one complete source, and that the JWT settings are consistent.
    fn check_security(&self) -> Result<(), ConfigError> {
        let s = &self.security;
        let files = [("ca_file", &s.ca_file), ("cert_file", &s.cert_file), ("key_file", &s.key_file)];
        let named = files.iter().filter(|(_, path)| !path.is_empty()).count();
        if named > 0 && !s.dev_ca_dir.is_empty() {
            return refuse(
                "security.dev_ca_dir makes certificates of its own; leave it or the three files out".into(),
            );
        }
        if !s.jwt_audience.is_empty() && s.jwt_key_file.is_empty() {
            return refuse(format!(
                "security.jwt_audience is {:?}, but security.jwt_key_file is empty: no signed token is taken",
                s.jwt_audience
            ));
        }
        if s.jwt_audience_optional && s.jwt_audience.is_empty() {
            return refuse(
                "security.jwt_audience_optional is true, but security.jwt_audience is empty; name it".into(),
            );
        }
        match files.iter().find(|(_, path)| path.is_empty()) {
            Some((missing, _)) if named > 0 => refuse(format!(
                "security.{missing} is empty; TLS needs security.ca_file, cert_file and key_file together"
            )),
            _ => Ok(()),
        }
    }

    /// A metadata failover must fit into the validity of a session (docs/config.md, R4).
    fn check_timing(&self) -> Result<(), ConfigError> {
        let timing = self.timing();
        let session = SessionTiming {
            ttl: self.ttl(),
            keepalive: self.ttl() / 8,
            tick: timing.tick,
            election_max: timing.election_max,
            heartbeat: timing.heartbeat,
        };
        session.check().map_err(|e| ConfigError::Contradiction { rule: format!("[cluster]: {e}") })
    }

    fn named_roles(&self) -> Result<BTreeSet<Role>, ConfigError> {
        const KNOWN: &str = "roles are \"meta\", \"worker\" and \"gateway\"";
        let role = |name: &String| match name.as_str() {
            "meta" => Some(Ok(Role::Meta)),
            "worker" => Some(Ok(Role::Worker)),
            "gateway" => None,
            other => Some(refuse(format!("node.roles names {other:?}; {KNOWN}"))),
        };
        if self.node.roles.is_empty() {
            return refuse(format!("node.roles is empty; {KNOWN}"));
        }
        self.node.roles.iter().filter_map(role).collect()
    }

    /// This node's roles; empty if it is only a gateway.
    pub fn roles(&self) -> Result<BTreeSet<Role>, ConfigError> {
        let roles = self.named_roles()?;
        if !roles.contains(&Role::Meta) && self.node.members.is_empty() {
            return refuse("node.roles has no \"meta\" and node.members is empty; name the members".into());
        }
        Ok(roles)
    }

    /// The permission level of callers of the admin listener, given its bound address.
    #[doc(hidden)]
    pub fn admin_level(&self, bound: Option<SocketAddr>) -> Result<Level, ConfigError> {
        let level = Level::parse(&self.node.admin_permission, bound.map(|a| a.ip()));
        level.map_err(|why| ConfigError::Contradiction { rule: format!("node.admin_permission: {why}") })
    }

    /// The session's time to live.
    pub fn ttl(&self) -> Duration {
        Duration::from_millis(self.cluster.session_ttl_ms)
    }

    /// The timing of the metadata members.
    pub fn timing(&self) -> Timing {
        let (c, ms) = (&self.cluster, Duration::from_millis);
        Timing {
            tick: ms(c.tick_ms),
            heartbeat: ms(c.heartbeat_ms),
            election_min: ms(c.election_min_ms),
            election_max: ms(c.election_max_ms),
            quorum_probe: ms(c.quorum_probe_ms),
        }
    }

    /// Whether this node is the only metadata member: it makes its own cluster when it first starts.
    pub fn is_alone(&self) -> bool {
        self.node.members.is_empty()
    }

    /// Every key with its unit, default and reason, for docs/config.md and `millet config`.
    pub fn reference() -> Vec<KeyDoc> {
        let mut keys = ClusterSettings::keys();
        keys.extend(NodeSettings::keys());
        keys.extend(SecuritySettings::keys());
        keys
    }

    /// The settings in force, as TOML. A password in `node.state_store` is replaced with `***`.
    pub fn to_toml(&self) -> String {
        let (cluster, node, security) =
            (self.cluster.to_toml(), self.node.to_toml(), self.security.to_toml());
        format!("[cluster]\n{cluster}\n[node]\n{node}\n[security]\n{security}")
    }
}

fn refuse<T>(rule: String) -> Result<T, ConfigError> {
    Err(ConfigError::Contradiction { rule })
}

impl From<parse::InvalidValue> for ConfigError {
    fn from(parse::InvalidValue { key, why }: parse::InvalidValue) -> Self {
        Self::Contradiction { rule: format!("{key} {why}") }
    }
}

fn settings_file(path: &Path) -> Result<SettingsFile, ConfigError> {
    let name = path.display().to_string();
    let text = crate::read_text(path)
        .map_err(|e| ConfigError::Unreadable { file: name.clone(), why: e.to_string() })?;
    Ok(SettingsFile { name, path: crate::regular_file(path), text })
}

/// This process's variables that may be settings. Others may be in any encoding.
fn variables() -> Result<Vec<(String, String)>, ConfigError> {
    let ours = env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok().filter(|name| parse::is_setting(name))?;
        let not_text = |_| ConfigError::BadValue {
            at: name.clone(),
            key: "its value".into(),
            why: "is not UTF-8".into(),
        };
        Some(value.into_string().map_err(not_text).map(|value| (name.clone(), value)))
    });
    ours.collect()
}

#[cfg(test)]
mod tests;
