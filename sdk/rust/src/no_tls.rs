//! Stands in for `tls` in a build without the feature `tls`.

use std::time::Duration;

use tonic::transport::{Channel, Endpoint};

/// This build has no TLS, so there is no such value.
#[derive(Clone)]
pub enum Tls {}

impl Tls {
    /// Refuses every authority.
    ///
    /// # Errors
    /// Always: the feature that is missing.
    pub fn new(_authorities: &[u8]) -> Result<Self, String> {
        Err("this build needs the feature `tls` to use an authority".into())
    }

    /// Cannot be called.
    pub fn lazy(&self, _: &Endpoint) -> Channel {
        match *self {}
    }

    pub(crate) fn lazy_for_calls(&self, _: &Endpoint, _: Duration) -> Channel {
        match *self {}
    }
}
