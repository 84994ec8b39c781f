//! All settings. One macro generates each struct, its defaults and its documentation, so that they cannot differ.

use toml::de::DeValue;

use crate::config::{database_url::DatabaseUrl, source::Source};

/// The documentation of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyDoc {
    /// `cluster`, `node` or `security`.
    pub section: &'static str,
    /// The key within the section; its unit is in its name.
    pub key: &'static str,
    /// The default, as TOML.
    pub default: String,
    /// The setting's meaning, and the reason for its default.
    pub doc: String,
}

/// A type that a setting can have.
pub(super) trait Setting: Sized {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String>;
    fn from_env(text: &str) -> Result<Self, String>;
    fn to_toml(&self) -> String;
}

impl Setting for String {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        value.as_str().map(str::to_owned).ok_or_else(|| wants("text in quotes", value))
    }
    fn from_env(text: &str) -> Result<Self, String> {
        let is_quoted = |quote| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
        if is_quoted('"') || is_quoted('\'') {
            return Err("has quotes around it, which would be a part of it; leave them out".into());
        }
        match text.contains(char::is_control) {
            true => Err(
                "has a line end or a control character in it; save the file that sets it with Unix line ends"
                    .into(),
            ),
            false => Ok(text.to_owned()),
        }
    }
    fn to_toml(&self) -> String {
        quoted(self)
    }
}

impl Setting for DatabaseUrl {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        String::from_toml(value).map(Self::from)
    }
    fn from_env(text: &str) -> Result<Self, String> {
        String::from_env(text).map(Self::from)
    }
    fn to_toml(&self) -> String {
        quoted(&self.to_string())
    }
}

impl Setting for u64 {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        let number = value.as_integer().and_then(|n| Self::from_str_radix(n.as_str(), n.radix()).ok());
        number.ok_or_else(|| wants("a whole number, not negative", value))
    }
    fn from_env(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("wants a whole number, not negative; {text:?} is none"))
    }
    fn to_toml(&self) -> String {
        self.to_string()
    }
}

impl Setting for bool {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        value.as_bool().ok_or_else(|| wants("true or false", value))
    }
    fn from_env(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("wants true or false; {text:?} is neither"))
    }
    fn to_toml(&self) -> String {
        self.to_string()
    }
}

impl Setting for Vec<String> {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        let items = value.as_array().ok_or_else(|| wants("a list of texts", value))?;
        items.iter().map(|item| String::from_toml(item.get_ref())).collect()
    }
    fn from_env(text: &str) -> Result<Self, String> {
        Ok(text.split(',').map(str::trim).filter(|s| !s.is_empty()).map(str::to_owned).collect())
    }
    fn to_toml(&self) -> String {
        let items: Vec<String> = self.iter().map(|item| quoted(item)).collect();
        format!("[{}]", items.join(", "))
    }
}

/// Quotes a TOML string. TOML's escapes differ from Rust's.
fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            c if c.is_control() => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

fn wants(what: &str, found: &DeValue<'_>) -> String {
    let found = match found {
        DeValue::String(_) => "text",
        DeValue::Integer(_) => "a number",
        DeValue::Float(_) => "a fraction",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    };
    format!("wants {what}, not {found}")
}

/// One section of the file, as the parser sees it.
pub(super) trait Section {
    fn names(&self) -> &'static [&'static str];
    fn set_toml(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String>;
    fn set_env(&mut self, key: &str, text: &str) -> Result<(), String>;
}

macro_rules! settings {
    ($(#[$about:meta])* $name:ident in $section:literal $(with $extra:ident: $extra_ty:ty)? { $($(#[doc = $doc:literal])+ $key:ident: $ty:ty = $default:expr;)+ }) => {
        $(#[$about])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct $name { $($(#[doc = $doc])+ pub $key: $ty,)+ $(#[doc(hidden)] pub $extra: $extra_ty,)? }

        impl Default for $name {
            fn default() -> Self {
                Self { $($key: $default.into(),)+ $($extra: Default::default(),)? }
            }
        }

        impl $name {
            pub(super) const SECTION: &'static str = $section;

            /// Every key with its default and its reason.
            pub fn keys() -> Vec<KeyDoc> {
                let defaults = Self::default();
                vec![$(KeyDoc {
                    section: $section,
                    key: stringify!($key),
                    default: Setting::to_toml(&defaults.$key),
                    doc: [$($doc.trim()),+].join(" "),
                }),+]
            }

            pub(super) fn to_toml(&self) -> String {
                let lines = [$(format!("{} = {}", stringify!($key), Setting::to_toml(&self.$key))),+];
                lines.join("\n") + "\n"
            }

            /// The full keys whose values differ.
            pub(super) fn differences(&self, other: &Self) -> Vec<&'static str> {
                let all = [$((self.$key != other.$key).then_some(concat!($section, ".", stringify!($key)))),+];
                all.into_iter().flatten().collect()
            }
        }

        impl Section for $name {
            fn names(&self) -> &'static [&'static str] {
                &[$(stringify!($key)),+]
            }

            fn set_toml(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
                match key {
                    $(stringify!($key) => self.$key = Setting::from_toml(value)?,)+
                    _ => return Err("is not a key".into()),
                }
                Ok(())
            }

            fn set_env(&mut self, key: &str, text: &str) -> Result<(), String> {
                match key {
                    $(stringify!($key) => self.$key = Setting::from_env(text)?,)+
                    _ => return Err("is not a key".into()),
                }
                Ok(())
            }
        }
    };
}

settings! {
    /// Settings that must be the same on every node of a cluster.
    ClusterSettings in "cluster" {
        /// The cluster's random id, which `millet init` prints. If set, the node refuses any other cluster. Empty: the
        /// id comes from the data directory or from the members.
        id: String = "";
        /// Milliseconds until a silent node's session ends and its grains may start elsewhere. Shorter
        /// fails over faster but leaves less time for a metadata failover.
        session_ttl_ms: u64 = 4000_u64;
        /// Milliseconds between two Ticks of cluster time. A Tick that renews or ends a session is a log entry. Every
        /// failover takes this interval twice.
        tick_ms: u64 = 100_u64;
        /// Milliseconds between two heartbeats of the metadata leader.
        heartbeat_ms: u64 = 100_u64;
        /// Shortest random election timeout in milliseconds: must outlast a few lost heartbeats.
        election_min_ms: u64 = 300_u64;
        /// Longest random election timeout in milliseconds. A metadata failover takes two to three of
        /// these; three must fit into a session's validity.
        election_max_ms: u64 = 600_u64;
        /// Milliseconds for which a metadata leader that has lost its quorum pauses its heartbeats.
        quorum_probe_ms: u64 = 1300_u64;
        /// The zone to whose members the metadata leadership moves while their links hold. Empty: none is preferred.
        leader_zone: String = "";
    }
}

settings! {
    /// Settings of one node.
    NodeSettings in "node" with source: Source {
        /// The node's name in tools and logs; empty: derived from the node's id.
        name: String = "";
        /// One or more of `meta` (metadata member), `worker` (hosts grains) and `gateway` (holds client connections).
        roles: Vec<String> = ["meta", "worker"].map(String::from);
        /// Labels such as `zone=a`. They decide which grain types and modules the node hosts, and which prefer it.
        labels: Vec<String> = [];
        /// The node's zone, which becomes its label `zone`. Empty: that label, else `MILLET_POD_ZONE`.
        zone: String = "";
        /// The node's share of shards and grains, from 1 to 1000: with 200 it gets twice as many as a node with 100.
        weight: u64 = 100_u64;
        /// The maximum number of activations on the node; 0: no limit. Above 90% of it, idle activations end early.
        max_activations: u64 = 0_u64;
        /// Resident bytes above which the node refuses new activations and ends idle ones early; 0: no limit.
        max_memory_bytes: u64 = 0_u64;
        /// The maximum bytes of all queued messages, in mailboxes or bound for other nodes; 0: 256 MiB, or an eighth of
        /// the process's memory limit if that is less.
        max_mailbox_bytes: u64 = 0_u64;
        /// The node warns of a turn that takes this long, once in 10 s for each grain type; 0: never.
        slow_turn_ms: u64 = 1000_u64;
        /// The node stops a turn that still waits after this time, unless its type sets a limit; 0: as the program says.
        turn_limit_ms: u64 = 0_u64;
        /// Whether the node moves leased grains to nodes with fewer: `off`, `on`, or `dry-run` (only logs the moves).
        rebalance: String = "off";
        /// The maximum number of grains that rebalancing moves off this node per second.
        rebalance_moves_per_second: u64 = 100_u64;
        /// The directory for the node's id and, on a member, the log, snapshots and grain state. Only one process may
        /// use it; the lock file names that process.
        data_dir: String = "millet-data";
        /// The engine for grain state in a new data directory: `sled` or `redb`. An existing one keeps its engine.
        state_engine: String = "sled";
        /// The PostgreSQL database for all grain state, as `postgres://USER@HOST/DATABASE`; the same on every node.
        /// Empty: the metadata members keep the state. Needs the feature `postgres`.
        state_store: DatabaseUrl = "";
        /// A file with the password for `state_store`, instead of one in the URL.
        state_store_password_file: String = "";
        /// The CA certificates (PEM) trusted for `state_store`. Empty: the system's.
        state_store_ca_file: String = "";
        /// The listen address for other nodes: grain calls and the metadata store. Port 0 picks a free port.
        peer_listen: String = "127.0.0.1:7400";
        /// The `host:port` that other nodes dial; empty: the bound address of `peer_listen`.
        peer_advertise: String = "";
        /// This node's current IP address, such as a pod's; the port defaults to that of `peer_listen`. Other nodes
        /// dial it without resolving `peer_advertise`, which remains the node's name for them and in its certificate.
        /// Empty: `MILLET_POD_IP`, else the bound address of `peer_listen` unless that is a wildcard.
        peer_address: String = "";
        /// The listen address for callers outside the cluster; empty: disabled.
        api_listen: String = "127.0.0.1:7401";
        /// The `host:port` that external callers dial; empty: the bound address of `api_listen`.
        api_advertise: String = "";
        /// The origins that may call with `fetch`, such as `https://game.example`; `*`: all. Only browsers need one.
        api_origins: Vec<String> = [];
        /// The listen address for health, metrics and administration; empty: disabled.
        admin_listen: String = "127.0.0.1:7402";
        /// The permission of callers of `admin_listen`: `none`, `metrics`, `view`, `operate` or `destroy`. Each includes
        /// the previous ones. Empty: `destroy` on a loopback address, else `none`.
        admin_permission: String = "";
        /// Whether `admin_listen` serves the console, a web page at `/console/`.
        console: bool = true;
        /// The listen address for clients, over WebSocket or TCP. Bound only with the role `gateway`.
        client_listen: String = "127.0.0.1:7403";
        /// The URL at which clients reach this very gateway, such as `wss://g1.game.example`, for `GET /gateways`.
        client_advertise: String = "";
        /// A gateway's UDP address for clients over WebTransport; empty: none. Needs the feature `webtransport`.
        client_webtransport_listen: String = "";
        /// The `https` URL at which clients reach that address. Empty: the host of their WebSocket URL, with the bound port.
        client_webtransport_advertise: String = "";
        /// A TOML file with the oldest client version, rates by route and a ceiling for logins. Reloaded on change.
        client_rules_file: String = "";
        /// The origins that may connect, such as `https://game.example`; `*`: all. Only browsers need an entry.
        client_origins: Vec<String> = [];
        /// Milliseconds between two heartbeats, in whole seconds. A client that is silent for two is disconnected.
        client_heartbeat_ms: u64 = 10_000_u64;
        /// Milliseconds for which a disconnected user can resume the session. Read by workers.
        client_grace_ms: u64 = 30_000_u64;
        /// Milliseconds over which a leaving gateway moves its clients away; capped at half of `drain_limit_ms`.
        client_move_ms: u64 = 10_000_u64;
        /// The maximum number of client connections; 0: five eighths of the open file limit, minus 256.
        client_connections: u64 = 0_u64;
        /// Packets that one client may send in a second before reading slows down.
        client_packets_per_second: u64 = 200_u64;
        /// The maximum number of connections from one address that have not logged in yet.
        client_pending_per_address: u64 = 1024_u64;
        /// The maximum number of bad tokens and failed resumes per address and second. The same limit applies
        /// separately to calls before a login that choose a key and do not log a user in.
        client_failures_per_second: u64 = 100_u64;
        /// Addresses or networks of trusted proxies, such as `10.0.0.0/8`. Their `X-Forwarded-For` names the client.
        client_proxies: Vec<String> = [];
        /// Whether trusted proxies name the client in a PROXY protocol header (version 1 or 2) on each connection.
        client_proxy_protocol: bool = false;
        /// Bytes of client buffers: half for connections, half for the newest messages of users and rooms.
        client_buffer_bytes: u64 = 268_435_456_u64;
        /// The metadata members' peer addresses, `host:port`, the same list on every node. Empty: this
        /// node is the only member and makes its own cluster when it first starts.
        members: Vec<String> = [];
        /// Entries between two snapshots of a metadata group. More make the log and a restart longer; the
        /// default is 15 to 80 minutes of Ticks, or a few seconds of full load.
        snapshot_every: u64 = 10_000_u64;
        /// Bytes of one segment file of the metadata log. At 4 MiB or more, the next segment is prepared in advance.
        log_segment_bytes: u64 = 16_777_216_u64;
        /// Bytes of grain state in the built-in store beyond which growth is refused; 0: as many as the disk allows.
        state_quota_bytes: u64 = 0_u64;
        /// Milliseconds until a graceful leave is cut short. Set it above the longest turn that should finish.
        drain_limit_ms: u64 = 25_000_u64;
        /// Milliseconds for which the node keeps serving after SIGTERM while `/readyz` fails. Set it to the time a load
        /// balancer needs to stop sending traffic. `drain_limit_ms` starts afterwards.
        lame_duck_ms: u64 = 0_u64;
        /// The maximum age of a caller's connection in milliseconds; 0: no limit. Each connection closes at a random
        /// age between half of this and all of it. No call is lost.
        api_connection_age_ms: u64 = 600_000_u64;
        /// Threads that run grains; 0: as many as cores, and at least two.
        worker_threads: u64 = 0_u64;
        /// How the `millet` program logs on standard error: `text` for people, `json` for collectors.
        log: String = "text";
        /// What is logged: a level, and levels of targets, as in `info,millet_edge=debug`. Empty: `info`. The variable
        /// `MILLET_LOG` overrides it.
        log_filter: String = "";
        /// The `host:port` of an OTLP/gRPC collector for spans of traced calls; empty: none. Needs the feature `otlp`.
        otlp_endpoint: String = "";
    }
}

settings! {
    /// TLS and authentication. By default a node uses plaintext, on loopback only.
    SecuritySettings in "security" {
        /// The CA certificates (PEM) that sign this cluster's nodes. With `cert_file` and `key_file`, every listener
        /// uses TLS and nodes authenticate each other. Reloaded on change.
        ca_file: String = "";
        /// This node's certificate chain (PEM). It must name the host of `node.peer_advertise`. Reloaded on change.
        cert_file: String = "";
        /// The certificate's private key (PEM). Reloaded on change.
        key_file: String = "";
        /// A host name that every node's certificate must cover, for example by a wildcard. Empty: any certificate that
        /// the CA has signed for client and server authentication is accepted as a node's.
        peer_name: String = "";
        /// For development, instead of the three files: a directory in which the first node creates a CA. Every node
        /// with the same directory issues its own certificate from that CA.
        dev_ca_dir: String = "";
        /// Lets a node without TLS listen beyond loopback. Any host on the network path can read and change traffic.
        allow_plaintext: bool = false;
        /// The tokens of callers of `api` and `admin`, one per line: `ROLE TOKEN [NAME]`. Roles are `call`, `push`,
        /// `metrics`, `support`, `view`, `operate` and `destroy`. Reloaded on change.
        tokens_file: String = "";
        /// The keys that verify callers' JSON web tokens: public keys (PEM; RS256, ES256 or EdDSA), secrets (HS256) or
        /// a JSON web key set. Reloaded on change.
        jwt_key_file: String = "";
        /// The audience that a token's `aud` must name. Empty: tokens with `aud` are refused (RFC 7519, section 4.1.3).
        jwt_audience: String = "";
        /// Also accepts tokens without `aud`. Set it while introducing `jwt_audience`, until all such tokens expire.
        jwt_audience_optional: bool = false;
        /// The keys that verify clients' tokens. Like `jwt_key_file`, but the keys must differ. Reloaded on change.
        client_jwt_key_file: String = "";
        /// The `https` URL of the issuer's keys, instead of `client_jwt_key_file`. The node refreshes them as it runs.
        client_jwt_keys_url: String = "";
        /// The CA certificates (PEM) trusted for `client_jwt_keys_url`. Empty: the system's.
        client_jwt_keys_ca_file: String = "";
        /// The audience that a client token must name in `aud`, or without it in `client_id`. Needed with client keys.
        client_jwt_audience: String = "";
        /// The required `iss` claim of client tokens. Empty: any issuer.
        client_jwt_issuer: String = "";
        /// A certificate chain (PEM) for the client port that browsers trust. Empty: the node's certificate, if it has
        /// one. Reloaded on change.
        client_cert_file: String = "";
        /// The private key (PEM) for `client_cert_file`. Reloaded on change.
        client_key_file: String = "";
        /// Disables TLS on the client port, on any address: for gateways behind a load balancer that terminates TLS.
        client_plaintext: bool = false;
    }
}
