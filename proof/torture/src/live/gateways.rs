//! Dials the workers' ports for players, with TLS.

use std::sync::Arc;

use millet::edge::{Socket, bot::Dial};
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, ServerName, pem::PemObject as _},
    },
};

pub(super) struct Gateways {
    addresses: Vec<String>,
    tls: TlsConnector,
}

impl Gateways {
    pub(super) fn new(addresses: Vec<String>, authority: &[u8]) -> anyhow::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(authority)?)?;
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots);
        Ok(Self { addresses, tls: TlsConnector::from(Arc::new(config.with_no_client_auth())) })
    }

    pub(super) fn dial(&self, number: u64) -> Dial {
        let (address, tls) =
            (self.addresses[number as usize % self.addresses.len()].clone(), self.tls.clone());
        Box::new(move || {
            let (address, tls) = (address.clone(), tls.clone());
            Box::pin(async move {
                let name = ServerName::try_from("localhost").expect("it is a host name");
                let socket = tls.connect(name, TcpStream::connect(address).await?).await?;
                Ok(Box::new(socket) as Box<dyn Socket>)
            })
        })
    }
}
