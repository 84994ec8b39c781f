//! One GET over HTTP/1.1, for an issuer's keys. It follows no redirect and uses no proxy.

use std::{fmt::Display, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use millet_core::{limits, text};
use millet_world::{Net, World};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::{
    SecurityError, host,
    identity::WallClock,
    watched::{Part, Watched},
};

/// Covers connecting, sending and reading together.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Where Debian and Alpine, Red Hat, and macOS keep the public authorities.
const SYSTEM: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

pub(super) struct Download {
    url: Uri,
    net: Arc<dyn Net>,
    /// `None` for `http`, which the settings allow on this machine only.
    tls: Option<Arc<ClientConfig>>,
}

impl Download {
    /// Trusts the CAs in `ca_file`, or the system's if `ca_file` is empty.
    pub(super) fn new(world: &World, url: &str, ca_file: &str) -> Result<Self, SecurityError> {
        let wrong =
            |_| SecurityError::File { key: "client_jwt_keys_url", path: url.into(), why: "is no URL".into() };
        let (url, net) = (url.parse::<Uri>().map_err(wrong)?, world.net.clone());
        if url.scheme_str() == Some("http") {
            return Ok(Self { url, net, tls: None });
        }
        let system = || {
            let found = SYSTEM.into_iter().find(|path| millet_world::exists(Path::new(path)));
            found.ok_or_else(|| SecurityError::File {
                key: "client_jwt_keys_ca_file",
                path: SYSTEM[0].into(),
                why: "is missing; name a file of certificate authorities".into(),
            })
        };
        let path = if ca_file.is_empty() { system()? } else { ca_file }.to_owned();
        let time = Arc::new(WallClock(world.clock.clone()));
        let make = move |parts: &[Part]| trusting(&parts[0], time.clone());
        let (_, config) = Watched::open(&*world.disk, &[("client_jwt_keys_ca_file", &path)], make)?;
        Ok(Self { url, net, tls: Some(config.get()) })
    }

    /// The URL for the log. Omits the query, which may hold a secret.
    pub(super) fn shown(&self) -> String {
        format!("{}{}", self.url.host().unwrap_or_default(), self.url.path())
    }

    /// Fetches the body. Any status other than 200 is an error.
    pub(super) async fn get(&self) -> Result<Bytes, String> {
        let port = self.url.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let addr = format!("{}:{port}", self.url.host().unwrap_or_default());
        let fetching = async {
            let stream = self.net.connect(&addr).await.map_err(failed)?;
            let Some(config) = &self.tls else { return self.ask(stream).await };
            let name = ServerName::try_from(host(&addr).to_owned()).map_err(failed)?;
            self.ask(TlsConnector::from(config.clone()).connect(name, stream).await.map_err(failed)?).await
        };
        let late = |_| Err(format!("has not answered in {TIMEOUT:?}"));
        tokio::time::timeout(TIMEOUT, fetching).await.unwrap_or_else(late)
    }

    async fn ask(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> Result<Bytes, String> {
        let request = Request::get(self.url.path_and_query().map_or("/", |path| path.as_str()))
            .header(header::HOST, self.url.authority().map_or("", |authority| authority.as_str()))
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "millet")
            .body(Empty::<Bytes>::new())
            .map_err(failed)?;
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
        // The connection ends when this future drops `sender`.
        let reading = async move {
            let answer = sender.send_request(request).await.map_err(failed)?;
            if answer.status() != StatusCode::OK {
                return Err(format!("answers {}; name the URL of the keys themselves", answer.status()));
            }
            let body = Limited::new(answer.into_body(), limits::TEXT_FILE_BYTES).collect().await;
            Ok(body.map_err(failed)?.to_bytes())
        };
        futures::future::join(reading, connection).await.0
    }
}

fn trusting(file: &Part, time: Arc<WallClock>) -> Result<ClientConfig, SecurityError> {
    let (pem, mut roots) =
        (text::read_pem(&file.bytes).map_err(|e| file.refuse(e.to_string()))?, RootCertStore::empty());
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    if roots.is_empty() {
        return Err(file.refuse("holds no certificate of an authority"));
    }
    let builder = ClientConfig::builder_with_details(Arc::new(aws_lc_rs::default_provider()), time);
    let builder = builder.with_safe_default_protocol_versions().map_err(|e| file.refuse(e.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

fn failed(error: impl Display) -> String {
    format!("cannot be fetched: {error}")
}
