//! Connections that speak TLS: the node shows a certificate of a known authority that names its host. Who calls
//! shows a token, not a certificate.

use std::{io, sync::Arc, time::Duration};

use hyper_util::rt::TokioIo;
use millet_core::text;
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{Service, ServiceExt as _};

use crate::connect;

/// The authorities whose certificates are taken. Cheap to clone.
#[derive(Clone)]
pub struct Tls(Arc<ClientConfig>);

type Connection = TokioIo<TlsStream<TcpStream>>;
type Connecting = millet_core::BoxFuture<'static, io::Result<Connection>>;

impl Tls {
    /// Takes nodes whose certificates these authorities (PEM) have signed.
    ///
    /// # Errors
    /// The text holds no certificate.
    pub fn new(authorities: &[u8]) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        let pem = text::read_pem(authorities).map_err(|e| format!("the authority's file {e}"))?;
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            // What the parser says may quote the file, which may be the wrong one.
            let certificate =
                certificate.map_err(|_| "the authority's file holds a part of a certificate only")?;
            roots.add(certificate).map_err(|e| format!("a certificate of the authority is none: {e}"))?;
        }
        if roots.is_empty() {
            return Err("the authority's file holds no certificate (PEM)".into());
        }
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|e| e.to_string())?;
        let mut config = config.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self(Arc::new(config)))
    }

    /// A channel that connects on first use. The endpoint's scheme is `http`: what is inside is.
    pub fn lazy(&self, endpoint: &Endpoint) -> Channel {
        endpoint.connect_with_connector_lazy(self.connector(endpoint))
    }

    /// As [`Tls::lazy`], but calls wait until the node has accepted the connection. `limit` is for the handshakes.
    pub(crate) fn lazy_for_calls(&self, endpoint: &Endpoint, limit: Duration) -> Channel {
        let limited = move |connecting: Connecting| {
            Box::pin(async move { tokio::time::timeout(limit, connecting).await? }) as Connecting
        };
        connect::lazy(endpoint, self.connector(endpoint).map_future(limited))
    }

    /// A channel that is connected now.
    ///
    /// # Errors
    /// Nobody answers, or the certificate is refused.
    ///
    /// Cancel safety: dropping the future gives the attempt up.
    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Channel, tonic::transport::Error> {
        endpoint.connect_with_connector(self.connector(endpoint)).await
    }

    fn connector(
        &self,
        endpoint: &Endpoint,
    ) -> impl Service<Uri, Response = Connection, Error = io::Error, Future = Connecting> + Send + use<> {
        let tcp = connect::tcp(endpoint);
        let tls = TlsConnector::from(self.0.clone());
        tower::service_fn(move |uri: Uri| {
            let (mut tcp, tls) = (tcp.clone(), tls.clone());
            Box::pin(async move {
                let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                let stream = tcp.call(uri.clone()).await.map_err(io::Error::other)?;
                tls.connect(name, stream.into_inner()).await.map(TokioIo::new).map_err(plainly)
            }) as Connecting
        })
    }
}

/// What a refused certificate means, and what to do.
fn plainly(e: io::Error) -> io::Error {
    let why = match e.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(why)) => match why {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "the node's certificate is of another authority; name the one that signed it".to_owned()
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "the node's certificate has expired; renew it there".to_owned()
            }
            other => format!("the node's certificate is refused: {other}"),
        },
        Some(Error::InvalidMessage(_)) => "the node does not speak TLS; leave the authority out".to_owned(),
        _ => return e,
    };
    io::Error::new(e.kind(), why)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of a test's own authority.
    const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBdDCCARugAwIBAgIUMNITnYaQ6oOhFxjFTG0cIjOOmyAwCgYIKoZIzj0EAwIw
DzENMAsGA1UEAwwEdGVzdDAgFw0yNjEyMjQwODU4NDhaGA8yMTI2MTEzMDA4NTg0
OFowDzENMAsGA1UEAwwEdGVzdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABNCX
vceQ433YjOu16V9bLaY0P6d0H87zDWaRjNGBzDyB1jwEFwZbWHa8IrBIPKENkIxv
vcSr3eyt3yzr0hRyiLyjUzBRMB0GA1UdDgQWBBQx3C9Vc5Kch8uBEXljzkByHq3C
BjAfBgNVHSMEGDAWgBQx3C9Vc5Kch8uBEXljzkByHq3CBjAPBgNVHRMBAf8EBTAD
AQH/MAoGCCqGSM49BAMCA0cAMEQCIDGU5RfWsaKDv5Sj6+vf+nhHKl6EHLHbbqhG
RsbZPBvQAiA+zGkLiG+NCGalYK43SnvUcPJRlmSFRT1AqaiI0BugRw==
-----END CERTIFICATE-----
";

    #[test]
    fn a_private_key_that_was_named_by_mistake_is_not_shown() {
        let body = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg";
        let key = format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n");
        for file in
            [key.clone(), key.replace('\n', ""), key.replace("END", "TORN"), key.replace("-----\n", "----\n")]
        {
            let Err(said) = Tls::new(file.as_bytes()) else { panic!("taken") };
            assert!(!said.contains("MIGH") && said.contains("the authority's file"), "{said}");
        }
    }

    #[test]
    fn an_authority_is_read_however_it_was_saved() {
        for file in [
            CERTIFICATE.to_owned(),
            format!("\u{feff}{CERTIFICATE}"),
            CERTIFICATE.replace('\n', "\r\n"),
            CERTIFICATE.replace('\n', "\n  "),
            CERTIFICATE.replace('\n', ""),
        ] {
            assert!(Tls::new(file.as_bytes()).is_ok(), "{file:?}");
        }
        let utf16: Vec<u8> = CERTIFICATE.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let Err(said) = Tls::new(&utf16) else { panic!("taken") };
        assert_eq!(said, "the authority's file is saved as UTF-16; save it as UTF-8");
    }
}
