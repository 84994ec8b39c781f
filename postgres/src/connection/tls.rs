//! TLS as libpq's `sslmode` means it. Files are read for each connection, so they can be renewed.

use std::{io, path::Path, sync::Arc};

use millet_core::{limits, text, world::Disk};
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::channel::{Channel, Security, certificate_hash};
use crate::{
    deps::{Deps, Socket},
    error::Error,
    settings::{Host, Settings, SslMode},
};

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const SYSTEM_ROOTS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Connects, and begins TLS if the settings and the server agree on it.
pub(super) async fn dial(settings: &Settings, deps: &Deps, host: &Host) -> Result<Channel, Error> {
    let failed = |error: io::Error| match error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>()) {
        true => Error::Certificate(format!("{host}: {error}")),
        false => Error::Down(format!("{host}: {error}")),
    };
    let mut socket = dial_plain(deps, host).await?;
    if settings.ssl_mode == SslMode::Disable {
        return Ok(Channel { socket, security: Security::Plain });
    }
    socket.write_all(&SSL_REQUEST).await.map_err(failed)?;
    socket.flush().await.map_err(failed)?;
    match socket.read_u8().await.map_err(failed)? {
        b'S' => {}
        b'N' if settings.ssl_mode == SslMode::Prefer => {
            return Ok(Channel { socket, security: Security::Plain });
        }
        b'N' => return Err(Error::Certificate(format!("{host} does not offer it"))),
        b'E' => return Err(Error::Down(format!("{host} takes no connection"))),
        _ => return Err(Error::Url(format!("{host} is no PostgreSQL server; check the port"))),
    }
    let mut config = config(settings, &*deps.disk).map_err(Error::Certificate)?;
    config.enable_sni = settings.sends_sni;
    let name = ServerName::try_from(host.name.clone()).map_err(|e| Error::Url(format!("{host}: {e}")))?;
    let socket = tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, socket).await;
    match socket.map_err(failed) {
        Ok(socket) => {
            let own = socket.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let certificate_hash = own.and_then(|own| certificate_hash(own));
            Ok(Channel { socket: Box::new(socket), security: Security::Tls { certificate_hash } })
        }
        Err(Error::Certificate(why)) if settings.may_fall_back() => {
            tracing::warn!(why, "TLS has failed; connecting in plain text, as `sslmode=prefer` allows");
            Ok(Channel { socket: dial_plain(deps, host).await?, security: Security::Fallback { why } })
        }
        Err(error) => Err(error),
    }
}

pub(super) async fn dial_plain(deps: &Deps, host: &Host) -> Result<Box<dyn Socket>, Error> {
    (deps.dial)(host.to_string()).await.map_err(|error| Error::Down(format!("{host}: {error}")))
}

fn config(settings: &Settings, disk: &dyn Disk) -> Result<ClientConfig, String> {
    let authorities = match &settings.ssl_root {
        Some(path) => Some(certificates(disk, path)?),
        None if settings.ssl_mode < SslMode::VerifyCa => None,
        None => {
            let found = SYSTEM_ROOTS.iter().find_map(|path| certificates(disk, Path::new(path)).ok());
            Some(found.ok_or("this system has no file of authorities; set node.state_store_ca_file")?)
        }
    };
    let roots = authorities.map(|authorities| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities);
        roots
    });
    let provider = Arc::new(crypto::aws_lc_rs::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    // Public authorities sign for anybody, so with them only the name proves something.
    let checks_name = settings.ssl_mode == SslMode::VerifyFull || settings.ssl_root.is_none();
    let verifier = Verifier { roots, checks_name, algorithms };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder =
        builder.map_err(|e| e.to_string())?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let (Some(chain), Some(key)) = (&settings.ssl_cert, &settings.ssl_key) else {
        return Ok(builder.with_no_client_auth());
    };
    let key = PrivateKeyDer::from_pem_slice(&pem(disk, key)?).map_err(|_| format!("{key:?} has no key"))?;
    builder.with_client_auth_cert(certificates(disk, chain)?, key).map_err(|e| format!("{chain:?}: {e}"))
}

fn certificates(disk: &dyn Disk, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem(disk, path)?).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| format!("{path:?} has no certificate in PEM form"))
}

fn pem(disk: &dyn Disk, path: &Path) -> Result<Vec<u8>, String> {
    let bytes = disk.read_at_most(path, limits::TEXT_FILE_BYTES).map_err(|e| format!("{path:?}: {e}"))?;
    text::read_pem(&bytes).map_err(|e| format!("{path:?} {e}"))
}

#[derive(Debug)]
struct Verifier {
    /// Without them, any certificate is accepted.
    roots: Option<RootCertStore>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(roots) = &self.roots {
            let own = ParsedCertificate::try_from(own)?;
            verify_server_cert_signed_by_trust_anchor(&own, roots, between, now, self.algorithms.all)?;
            if self.checks_name {
                verify_server_name(&own, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, own, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, own, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
