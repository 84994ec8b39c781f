//! Loads and reloads the files in `[security]`, and adds TLS to the ports that have a certificate.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::FutureExt as _;
use millet_core::{Clock, world::Disk};
use millet_world::{
    Net, World,
    config::{
        Config, NodeSettings, SecuritySettings,
        ports::{ByPort, PortId, Trust},
    },
};
use tokio_util::sync::CancellationToken;

use super::{
    Current, Door, Expiry, Refusals, SecurityError, Tokens,
    causes::Causes,
    client_tokens::{ClientTokens, keep_apart},
    dev_ca,
    download::Download,
    expiry, host,
    identity::{Identity, Public},
    jwt,
    keys::Keys,
    port_certificate::PortCertificate,
    published::{Fetches, Published},
    tls::TlsNet,
    watched::{self, Part, Watched},
};

/// A changed file takes effect once two consecutive polls read the same content.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A node's loaded certificates, keys and tokens.
#[derive(Default)]
pub struct Security {
    identity: Option<Arc<Current<Identity>>>,
    tokens: Option<Arc<Current<Tokens>>>,
    allow_plaintext: bool,
    /// The client port's own certificate.
    public: Option<Arc<Current<Public>>>,
    /// Shared with the reload of the operators' keys, which must differ from the clients' keys.
    client_tokens: Arc<OnceLock<Arc<ClientTokens>>>,
    published: Option<Published>,
    client_plaintext: bool,
    watched: Vec<Box<dyn watched::Reload>>,
    refused: Refused,
}

/// The counts of refused handshakes, by port.
struct Refused(ByPort<Arc<Refusals>>);

impl Default for Refused {
    fn default() -> Self {
        Self(PortId::ALL.map(|id| Arc::new(Refusals::new(id.name()))))
    }
}

impl Security {
    /// Reads and checks everything that the settings name.
    ///
    /// # Errors
    /// A file is missing or cannot be used; the certificate is not this node's.
    pub fn open(world: &World, config: &Config) -> Result<Self, SecurityError> {
        let node = &config.node;
        let addresses = PortId::ALL.map(PortId::row).map(|row| {
            let (advertised, bound) = (row.advertised(node).map(|(_, addr)| addr), row.address(node));
            // Nodes know each other by one name.
            if row.trust == Trust::Certificate { [advertised.or(bound), None] } else { [advertised, bound] }
        });
        let hosts: Vec<_> =
            addresses.into_iter().flatten().flatten().map(|addr| host(addr).to_owned()).collect();
        Self::read(world, &config.security, &hosts)?.with_clients(world, config)
    }

    /// Loads the client port's certificate and keys on a gateway. Other nodes need not have those files.
    #[doc(hidden)]
    pub fn with_clients(mut self, world: &World, config: &Config) -> Result<Self, SecurityError> {
        if !config.node.is_gateway() {
            return Ok(self);
        }
        let (s, disk) = (&config.security, &*world.disk);
        self.client_plaintext = s.client_plaintext;
        if !s.client_cert_file.is_empty() {
            let files = [("client_cert_file", &s.client_cert_file), ("client_key_file", &s.client_key_file)];
            let clock = world.clock.clone();
            self.public = Some(self.watch(disk, &files, move |parts| Public::new(parts, clock.clone()))?);
        }
        let operators = self.tokens();
        let (keys, fetches) = if !s.client_jwt_key_file.is_empty() {
            let make = move |parts: &[Part]| {
                let [part] = parts else { unreachable!("one file is read") };
                let keys = Keys::of(part)?;
                operators.iter().try_for_each(|operators| keep_apart(part, &keys, &operators.get()))?;
                Ok(keys)
            };
            (self.watch(disk, &[("client_jwt_key_file", &s.client_jwt_key_file)], make)?, None)
        } else if !s.client_jwt_keys_url.is_empty() {
            let download = Download::new(world, &s.client_jwt_keys_url, &s.client_jwt_keys_ca_file)?;
            let (keys, fetches) = (Current::new(Keys::default()), Arc::<Fetches>::default());
            self.published =
                Some(Published { download, keys: keys.clone(), fetches: fetches.clone(), operators });
            (keys, Some(fetches))
        } else {
            return Ok(self);
        };
        let wanted = jwt::Wanted { audience: s.client_jwt_audience.clone(), or_nobody: false };
        let (issuer, clock, causes) = (s.client_jwt_issuer.clone(), world.clock.clone(), Causes::default());
        self.client_tokens
            .get_or_init(|| Arc::new(ClientTokens { keys, fetches, wanted, issuer, clock, causes }));
        Ok(self)
    }

    /// The world for a process that only dials nodes, such as a tool or a launcher.
    ///
    /// # Errors
    /// As [`Security::open`].
    pub fn dialler(world: World, settings: &SecuritySettings) -> Result<World, SecurityError> {
        let security = Self::read(&world, settings, &[])?;
        Ok(World { net: security.net_at(PortId::Peer, &world), ..world })
    }

    /// `hosts` are the node's host names. Other nodes dial the first.
    fn read(world: &World, s: &SecuritySettings, hosts: &[String]) -> Result<Self, SecurityError> {
        let mut security = Self { allow_plaintext: s.allow_plaintext, ..Self::default() };
        let (disk, clock) = (&*world.disk, world.clock.clone());
        if !s.dev_ca_dir.is_empty() {
            let parts = dev_ca::issue(Path::new(&s.dev_ca_dir), &*world.entropy, hosts)?;
            let identity = Identity::new(&parts, hosts.first().map(String::as_str), &s.peer_name, clock)?;
            tracing::warn!(
                dir = s.dev_ca_dir,
                "certificates are for development: whoever reads the folder is a node"
            );
            security.identity = Some(Current::new(identity));
        } else if !s.ca_file.is_empty() {
            let files = [("ca_file", &s.ca_file), ("cert_file", &s.cert_file), ("key_file", &s.key_file)];
            let (clock, host, name) = (clock, hosts.first().cloned(), s.peer_name.clone());
            let make = move |parts: &[Part]| Identity::new(parts, host.as_deref(), &name, clock.clone());
            security.identity = Some(security.watch(disk, &files, make)?);
        }
        let files = [("tokens_file", &s.tokens_file), ("jwt_key_file", &s.jwt_key_file)];
        let files: Vec<_> = files.into_iter().filter(|(_, path)| !path.is_empty()).collect();
        if !files.is_empty() {
            let audience = s.jwt_audience.clone();
            let wanted = jwt::Wanted { audience, or_nobody: s.jwt_audience_optional };
            let clock: Arc<dyn Clock> = world.clock.clone();
            let clients = security.client_tokens.clone();
            let make = move |parts: &[Part]| {
                let tokens = Tokens::new(parts, &wanted, clock.clone())?;
                if let (Some(clients), Some(key_file)) = (clients.get(), parts.last()) {
                    keep_apart(key_file, &clients.keys.get(), &tokens)?;
                }
                Ok(tokens)
            };
            security.tokens = Some(security.watch(disk, &files, make)?);
        }
        Ok(security)
    }

    fn watch<T: Send + Sync + 'static>(
        &mut self,
        disk: &dyn Disk,
        files: &[(&'static str, &String)],
        make: impl Fn(&[Part]) -> Result<T, SecurityError> + Send + Sync + 'static,
    ) -> Result<Arc<Current<T>>, SecurityError> {
        let (watched, current) = Watched::open(disk, files, make)?;
        self.watched.push(Box::new(watched));
        Ok(current)
    }

    /// The certificate of a port; `None`: it speaks plaintext.
    fn shown(&self, id: PortId) -> Option<PortCertificate> {
        let own = self.identity.clone().map(PortCertificate::Node);
        match id.row().trust {
            Trust::Certificate | Trust::Token => own,
            Trust::Login if self.client_plaintext => None,
            Trust::Login => self.public.clone().map(PortCertificate::Public).or(own),
        }
    }

    /// The network for this listener, with TLS if the port has a certificate.
    pub fn net(&self, door: Door, world: &World) -> Arc<dyn Net> {
        self.net_at(door.port(), world)
    }

    #[doc(hidden)]
    pub fn net_at(&self, id: PortId, world: &World) -> Arc<dyn Net> {
        let Some(shown) = self.shown(id) else { return world.net.clone() };
        let spawner = if id.row().is_public { &world.caller_handshakes } else { &world.handshakes };
        let refusals = self.refused.0[id as usize].clone();
        Arc::new(TlsNet::new(world.net.clone(), shown, id, spawner.clone(), refusals))
    }

    /// The counts of refused handshakes, for each port that uses TLS.
    pub fn refusals(&self) -> Vec<Arc<Refusals>> {
        let secured = PortId::ALL.into_iter().filter(|id| self.shown(*id).is_some());
        secured.map(|id| self.refused.0[id as usize].clone()).collect()
    }

    /// When the node's certificate expires; `None` where it has none.
    pub fn expiry(&self, clock: &Arc<dyn Clock>) -> Option<Expiry> {
        self.expiry_at(PortId::Peer, clock)
    }

    /// When the certificate of a port expires.
    #[doc(hidden)]
    pub fn expiry_at(&self, id: PortId, clock: &Arc<dyn Clock>) -> Option<Expiry> {
        self.shown(id).map(|shown| Expiry::new(shown, clock.clone()))
    }

    /// Gives the current TLS configuration of `security.client_cert_file`, if that is set.
    #[doc(hidden)]
    pub fn client_tls(&self) -> Option<Box<dyn Fn() -> Arc<rustls::ServerConfig> + Send + Sync>> {
        let public = self.public.clone()?;
        Some(Box::new(move || public.get().server.clone()))
    }

    /// The verifier of client tokens; `None` if only open methods log clients in.
    #[doc(hidden)]
    pub fn client_tokens(&self) -> Option<Arc<dyn millet_edge::link::Tokens>> {
        Some(self.client_tokens.get()?.clone())
    }

    /// The tokens accepted from callers; `None` if no token is required.
    pub fn tokens(&self) -> Option<Arc<Current<Tokens>>> {
        self.tokens.clone()
    }

    /// Refuses a plaintext listener beyond loopback, or warns about it if the settings allow it.
    ///
    /// # Errors
    /// Names the listener and the settings to change.
    pub fn check(&self, door: Door, key: &'static str, addr: SocketAddr) -> Result<(), SecurityError> {
        self.check_at(door.port(), key, addr)
    }

    #[doc(hidden)]
    pub fn check_at(&self, id: PortId, key: &'static str, addr: SocketAddr) -> Result<(), SecurityError> {
        let trust = id.row().trust;
        if self.shown(id).is_some() || (trust == Trust::Login && self.client_plaintext) {
            return Ok(());
        }
        let is_here = addr.ip().is_loopback();
        if !is_here && !self.allow_plaintext {
            return Err(match trust {
                Trust::Certificate | Trust::Token => SecurityError::Plaintext { key, addr: addr.to_string() },
                Trust::Login => SecurityError::ClientPlaintext { addr },
            });
        }
        if !is_here {
            tracing::warn!(
                listener = key,
                %addr,
                "PLAINTEXT: everybody between here and there can read and change what is said, tokens among it \
                 (security.allow_plaintext)"
            );
        }
        // Warn on loopback too if tokens are set: the operator may assume that they protect this port.
        if trust == Trust::Certificate && (!is_here || self.tokens.is_some()) {
            tracing::warn!(
                listener = key,
                %addr,
                "whoever reaches this port is a node; tokens do not count here: give the nodes certificates \
                 (security.ca_file, cert_file, key_file)"
            );
        }
        Ok(())
    }

    /// Refuses plaintext with peer addresses beyond loopback, unless the settings allow it.
    ///
    /// # Errors
    /// Names the first such address and the settings to change.
    pub fn check_peers(&self, node: &NodeSettings) -> Result<(), SecurityError> {
        let own = (!node.peer_advertise.is_empty()).then_some(("node.peer_advertise", &node.peer_advertise));
        let others = node.members.iter().map(|addr| ("node.members", addr));
        let beyond =
            own.into_iter().chain(others).find(|(_, addr)| !millet_core::address::is_loopback(host(addr)));
        match beyond {
            Some((key, addr)) if self.identity.is_none() && !self.allow_plaintext => {
                Err(SecurityError::Plaintext { key, addr: addr.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Until `stop`: reloads changed files, refreshes keys from a URL, and warns of expiring certificates.
    pub fn keep_up(self, world: &World, stop: CancellationToken) {
        if let Some(published) = self.published {
            let renewing = stop.clone().run_until_cancelled_owned(published.renew());
            world.io.spawn("clients' keys", Box::pin(renewing.map(drop)));
        }
        if self.watched.is_empty() {
            return;
        }
        let shown = self
            .identity
            .map(PortCertificate::Node)
            .into_iter()
            .chain(self.public.map(PortCertificate::Public));
        let mut expiries: Vec<_> = shown
            .map(|shown| (Expiry::new(shown, world.clock.clone()), expiry::Warnings::default()))
            .collect();
        let (io, disk, mut watched) = (world.io.clone(), world.disk.clone(), self.watched);
        let task = async move {
            while stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
                let (back, looked) = tokio::sync::oneshot::channel();
                let disk = disk.clone();
                // A file system that hangs must not hold up the network's threads.
                let look = move || {
                    watched.iter_mut().for_each(|files| files.look(&*disk));
                    let _stopped = back.send(watched);
                };
                io.spawn_blocking("security files", Box::new(look));
                let Ok(again) = looked.await else { return };
                watched = again;
                expiries.iter_mut().for_each(|(expiry, warnings)| expiry.warn(warnings));
            }
        };
        world.io.spawn("security files", Box::pin(task));
    }
}
