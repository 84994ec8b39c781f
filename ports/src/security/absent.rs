//! Stubs for a build without the feature `tls`: no certificates and no tokens. Listeners and members must be on
//! loopback, regardless of `security.allow_plaintext`. Settings that need TLS are refused.

#![allow(missing_docs, reason = "each method stands in for a documented one of the same name")]

use std::{iter, net::SocketAddr, sync::Arc, time::Duration};

use millet_core::Clock;
use millet_world::{
    Net, World,
    config::{Config, NodeSettings, SecuritySettings, ports::PortId},
};
use tokio_util::sync::CancellationToken;

use super::{Bearer, Denied, SecurityError, host};

/// Plaintext, on this machine only.
#[derive(Default)]
#[non_exhaustive]
pub struct Security;

impl Security {
    /// Checks that the settings name no certificate and no token.
    ///
    /// # Errors
    /// Names the first setting that needs the feature `tls`.
    pub fn open(world: &World, config: &Config) -> Result<Self, SecurityError> {
        Self.with_clients(world, config)
    }

    /// Returns a launcher's world unchanged.
    ///
    /// # Errors
    /// As [`Security::open`].
    pub fn dialler(world: World, s: &SecuritySettings) -> Result<World, SecurityError> {
        all_empty([
            ("security.ca_file", &s.ca_file),
            ("security.dev_ca_dir", &s.dev_ca_dir),
            ("security.tokens_file", &s.tokens_file),
            ("security.jwt_key_file", &s.jwt_key_file),
        ])
        .map(|()| world)
    }

    pub fn with_clients(self, world: &World, config: &Config) -> Result<Self, SecurityError> {
        Self::dialler(world.clone(), &config.security)?;
        if config.node.is_gateway() {
            all_empty([
                ("security.client_cert_file", &config.security.client_cert_file),
                ("security.client_jwt_key_file", &config.security.client_jwt_key_file),
                ("security.client_jwt_keys_url", &config.security.client_jwt_keys_url),
            ])?;
        }
        Ok(self)
    }

    pub fn check_at(&self, _: PortId, key: &'static str, addr: SocketAddr) -> Result<(), SecurityError> {
        if addr.ip().is_loopback() {
            Ok(())
        } else {
            Err(SecurityError::NoTls { key, value: addr.to_string() })
        }
    }

    pub fn check_peers(&self, node: &NodeSettings) -> Result<(), SecurityError> {
        let members = node.members.iter().map(|addr| ("node.members", addr));
        let all = members.chain([("node.peer_advertise", &node.peer_advertise)]);
        all_empty(all.filter(|(_, addr)| !millet_core::address::is_loopback(host(addr))))
    }

    pub fn net_at(&self, _: PortId, world: &World) -> Arc<dyn Net> {
        world.net.clone()
    }

    pub fn refusals(&self) -> Vec<Arc<Refusals>> {
        Vec::new()
    }

    pub fn expiry(&self, _: &Arc<dyn Clock>) -> Option<Expiry> {
        None
    }

    pub fn expiry_at(&self, _: PortId, _: &Arc<dyn Clock>) -> Option<Expiry> {
        None
    }

    pub fn client_tokens(&self) -> Option<Arc<dyn millet_edge::link::Tokens>> {
        None
    }

    pub fn tokens(&self) -> Option<Arc<Current<Tokens>>> {
        None
    }

    pub fn keep_up(self, _: &World, _: CancellationToken) {}
}

fn all_empty<'a>(
    settings: impl IntoIterator<Item = (&'static str, &'a String)>,
) -> Result<(), SecurityError> {
    let set = settings.into_iter().find(|(_, value)| !value.is_empty());
    set.map_or(Ok(()), |(key, value)| Err(SecurityError::NoTls { key, value: value.clone() }))
}

/// A value loaded from files. This build loads none.
pub struct Current<T>(T);

impl<T> Current<T> {
    pub fn get(&self) -> &T {
        &self.0
    }
}

/// This build has no tokens.
pub enum Tokens {}

impl Tokens {
    pub fn bearer(&self, _: Option<&[u8]>) -> Result<Bearer, Denied> {
        match *self {}
    }

    pub(crate) fn identify(
        &self,
        _: Option<&[u8]>,
    ) -> Result<(crate::security::grant::Holder, crate::grpc::Principal), Denied> {
        match *self {}
    }
}

/// This build has no certificate that could expire.
#[derive(Clone)]
pub enum Expiry {}

impl Expiry {
    pub fn left(&self) -> Duration {
        match *self {}
    }

    pub fn ending(&self) -> Option<Duration> {
        match *self {}
    }
}

/// This build has no handshake that could be refused.
pub enum Refusals {}

impl Refusals {
    pub fn listener(&self) -> &'static str {
        match *self {}
    }

    pub fn counts(&self) -> iter::Empty<(&'static str, u64)> {
        match *self {}
    }
}
