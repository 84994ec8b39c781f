//! Validates a node's certificate on load, and builds the TLS server and client configurations from it.

use std::{fmt, sync::Arc, time::Duration};

use millet_core::{Clock, text};
use millet_world::config::ports::{ByPort, PortId, Trust};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    ServerConfig, SignatureScheme,
    client::{
        Resumption, danger::HandshakeSignatureValid, verify_server_cert_signed_by_trust_anchor,
        verify_server_name,
    },
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::{
        ParsedCertificate, ServerSessionMemoryCache, StoresServerSessions, VerifierBuilderError,
        WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    time_provider::TimeProvider,
    version::TLS13,
};

use super::{SecurityError, reasons, validity::Validity, watched::Part};

/// Callers' TLS sessions cached for resumption, which avoids a full handshake. Each takes about 1 KiB.
const SESSIONS: usize = 1024;
/// The last second that a certificate can name.
const END_OF_TIME: Duration = Duration::from_secs(253_402_300_799);

/// The TLS configurations built from one version of the CA, certificate and key files.
pub struct Identity {
    pub(super) servers: ByPort<Arc<ServerConfig>>,
    /// For connecting to other nodes.
    pub client: Arc<ClientConfig>,
    /// The validity of the certificate, limited by that of its signers.
    pub validity: Validity,
}

/// Makes rustls verify certificates against the World's wall clock.
pub(super) struct WallClock(pub(super) Arc<dyn Clock>);

impl WallClock {
    fn now(&self) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_millis(self.0.wall_ms()))
    }
}

impl fmt::Debug for WallClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallClock")
    }
}

impl TimeProvider for WallClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.now())
    }
}

impl Identity {
    /// `parts` are the CA certificates, the node's certificate and its key. `host` is the name that other nodes dial;
    /// `None` if this process only dials. Unless `peer_name` is empty, every node's certificate must cover it.
    ///
    /// # Errors
    /// A file is invalid, or other nodes would refuse the certificate.
    pub fn new(
        parts: &[Part],
        host: Option<&str>,
        peer_name: &str,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, SecurityError> {
        let [ca, cert, key] = parts else { unreachable!("three files are read") };
        let (provider, time) = (Arc::new(aws_lc_rs::default_provider()), Arc::new(WallClock(clock)));
        let (authorities, chain) = (certificates(ca)?, certificates(cert)?);
        let roots =
            store(&authorities).map_err(|e| ca.refuse(format!("holds a certificate that is none: {e}")))?;
        let secret = private_key(key)?;
        let unfit = |e: &dyn fmt::Display| ca.refuse(format!("cannot be used: {e}"));
        let name = Some(peer_name).filter(|name| !name.is_empty()).map(|name| {
            ServerName::try_from(name.to_owned()).map_err(|_| {
                cert.refuse(format!("cannot cover security.peer_name = {name:?}, which is no host"))
            })
        });
        let nodes = NodeVerifier::new(&provider, &roots, name.transpose()?).map_err(|e| unfit(&e))?;
        let now = time.now();
        check(&nodes, &chain, host, now).map_err(|why| cert.refuse(why))?;
        let signers = authorities.iter().filter(|authority| has_signed(authority, &provider, &chain, now));
        let validity =
            validity(&nodes, &chain).within(signers.map(|signer| last_second(&nodes, signer)).max());

        let pair = |e: Error| key.refuse(format!("does not go with the certificate: {e}"));
        let mut peers = ServerConfig::builder_with_details(provider.clone(), time.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(|e| unfit(&e))?
            .with_client_cert_verifier(Arc::new(nodes))
            .with_single_cert(chain.clone(), secret.clone_key())
            .map_err(pair)?;
        peers.session_storage = Arc::new(TicketsOnly);
        peers.send_tls13_tickets = 1;
        let others = no_client_auth(&provider, &time, chain.clone(), secret.clone_key()).map_err(pair)?;
        let servers = PortId::ALL.map(|id| match id.row().trust {
            Trust::Certificate => at(id, peers.clone()),
            Trust::Token | Trust::Login => at(id, others.clone()),
        });
        let mut client = ClientConfig::builder_with_details(provider, time)
            .with_protocol_versions(&[&TLS13])
            .map_err(|e| unfit(&e))?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, secret)
            .map_err(pair)?;
        client.alpn_protocols = alpn(PortId::Peer);
        client.resumption = Resumption::disabled();
        Ok(Self { servers, client: Arc::new(client), validity })
    }
}

/// One version of the client port's own certificate and key. Verifying its CA and names is left to clients.
pub struct Public {
    pub(super) server: Arc<ServerConfig>,
    pub(super) validity: Validity,
}

impl Public {
    /// `parts` are the certificate and its key.
    ///
    /// # Errors
    /// A file is invalid, or the certificate is outside its validity period.
    pub fn new(parts: &[Part], clock: Arc<dyn Clock>) -> Result<Self, SecurityError> {
        let [cert, key] = parts else { unreachable!("two files are read") };
        let (provider, time) = (Arc::new(aws_lc_rs::default_provider()), Arc::new(WallClock(clock)));
        let chain = certificates(cert)?;
        let unfit = |e: &dyn fmt::Display| cert.refuse(format!("cannot be used: {e}"));
        // Any verifier reveals the validity period, because it checks the dates first.
        let roots = store(&chain).map_err(|e| unfit(&e))?;
        let validity =
            validity(&NodeVerifier::new(&provider, &roots, None).map_err(|e| unfit(&e))?, &chain[..1]);
        let now = Duration::from_secs(time.now().as_secs());
        if now < validity.from {
            return Err(cert.refuse(reasons::certificate(&CertificateError::NotValidYet)));
        }
        if now > validity.until {
            return Err(cert.refuse(reasons::certificate(&CertificateError::Expired)));
        }
        let server = no_client_auth(&provider, &time, chain, private_key(key)?)
            .map_err(|e| key.refuse(format!("does not go with the certificate: {e}")))?;
        Ok(Self { server: at(PortId::Client, server), validity })
    }
}

fn no_client_auth(
    provider: &Arc<CryptoProvider>,
    time: &Arc<WallClock>,
    chain: Vec<CertificateDer<'static>>,
    secret: PrivateKeyDer<'static>,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_details(provider.clone(), time.clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, secret)?;
    // Early data (0-RTT) can be replayed, which would run a call twice.
    config.max_early_data_size = 0;
    config.session_storage = ServerSessionMemoryCache::new(SESSIONS);
    config.send_tls13_tickets = 2;
    Ok(config)
}

fn at(id: PortId, mut config: ServerConfig) -> Arc<ServerConfig> {
    config.alpn_protocols = alpn(id);
    Arc::new(config)
}

fn alpn(id: PortId) -> Vec<Vec<u8>> {
    id.row().alpn().iter().map(|name| name.as_bytes().to_vec()).collect()
}

fn private_key(part: &Part) -> Result<PrivateKeyDer<'static>, SecurityError> {
    // Drop the parser's error, which may quote the file.
    PrivateKeyDer::from_pem_slice(&pem(part)?)
        .map_err(|_| part.refuse("holds no private key; name a PEM file with one"))
}

/// Stores no TLS session: connections between nodes are few, so each is verified in full. A ticket is still sent,
/// because it tells the dialler that its certificate was accepted (`tls::await_acceptance`).
#[derive(Debug)]
struct TicketsOnly;

impl StoresServerSessions for TicketsOnly {
    fn put(&self, _: Vec<u8>, _: Vec<u8>) -> bool {
        true
    }
    fn get(&self, _: &[u8]) -> Option<Vec<u8>> {
        None
    }
    fn take(&self, _: &[u8]) -> Option<Vec<u8>> {
        None
    }
    fn can_cache(&self) -> bool {
        false
    }
}

fn pem(part: &Part) -> Result<Vec<u8>, SecurityError> {
    text::read_pem(&part.bytes).map_err(|e| part.refuse(e.to_string()))
}

fn store(authorities: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    authorities.iter().try_for_each(|authority| roots.add(authority.clone()))?;
    Ok(Arc::new(roots))
}

fn certificates(part: &Part) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem(part)?).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        _ => Err(part.refuse("holds no certificate; name a PEM file with one")),
    }
}

/// Verifies a connecting node. Also requires server authentication, because a CA may sign clients that are not nodes.
#[derive(Debug)]
struct NodeVerifier {
    clients: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    /// `security.peer_name`, which the certificate must cover.
    name: Option<ServerName<'static>>,
}

impl NodeVerifier {
    fn new(
        provider: &Arc<CryptoProvider>,
        roots: &Arc<RootCertStore>,
        name: Option<ServerName<'static>>,
    ) -> Result<Self, VerifierBuilderError> {
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        let algorithms = provider.signature_verification_algorithms;
        Ok(Self { clients, roots: roots.clone(), algorithms, name })
    }
}

impl ClientCertVerifier for NodeVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.clients.verify_client_cert(own, between, now)?;
        let (own, algorithms) = (ParsedCertificate::try_from(own)?, self.algorithms.all);
        verify_server_cert_signed_by_trust_anchor(&own, &self.roots, between, now, algorithms)?;
        if let Some(name) = &self.name {
            verify_server_name(&own, name)?;
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls12_signature(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.clients.verify_tls13_signature(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}

/// Verifies this node's certificate as other nodes will, both as a client's and as a server's.
fn check(
    nodes: &NodeVerifier,
    chain: &[CertificateDer<'_>],
    host: Option<&str>,
    now: UnixTime,
) -> Result<(), String> {
    let [own, between @ ..] = chain else { unreachable!("there is a certificate") };
    let said = |e: Error| match e {
        Error::InvalidCertificate(e) => reasons::certificate(&e),
        other => format!("cannot be used: {other}"),
    };
    nodes.verify_client_cert(own, between, now).map_err(said)?;
    let Some(host) = host else { return Ok(()) };
    let name = ServerName::try_from(host).map_err(|_| format!("cannot name {host:?}, which is no host"))?;
    ParsedCertificate::try_from(own).and_then(|own| verify_server_name(&own, &name)).map_err(said)
}

/// The period in which nodes accept this chain. The verifier reveals dates only in its errors. So this verifies at the
/// latest possible time, then at each expiry that an error names, until the chain passes.
fn validity(nodes: &NodeVerifier, chain: &[CertificateDer<'_>]) -> Validity {
    let mut until = END_OF_TIME;
    // Each certificate in the chain lowers the end at most once.
    for _ in chain {
        let Some(end) = bound(nodes, chain, until) else { break };
        until = end;
    }
    let from = bound(nodes, chain, Duration::ZERO).unwrap_or(Duration::ZERO);
    Validity { from, until, is_authority: false }
}

/// The date named in the error when `chain` is verified at `at`. `None`: no date is violated.
fn bound(nodes: &NodeVerifier, chain: &[CertificateDer<'_>], at: Duration) -> Option<Duration> {
    let [own, between @ ..] = chain else { unreachable!("there is a certificate") };
    match nodes.verify_client_cert(own, between, UnixTime::since_unix_epoch(at)) {
        Err(Error::InvalidCertificate(
            CertificateError::ExpiredContext { not_after: named, .. }
            | CertificateError::NotValidYetContext { not_before: named, .. },
        )) => Some(Duration::from_secs(named.as_secs())),
        _ => None,
    }
}

/// Whether this CA alone verifies the chain. Other CAs in the file may be for other nodes, or not yet in use.
fn has_signed(
    authority: &CertificateDer<'static>,
    provider: &Arc<CryptoProvider>,
    chain: &[CertificateDer<'_>],
    now: UnixTime,
) -> bool {
    let [own, between @ ..] = chain else { unreachable!("there is a certificate") };
    let roots = store(std::slice::from_ref(authority)).ok();
    let alone = roots.and_then(|roots| NodeVerifier::new(provider, &roots, None).ok());
    alone.is_some_and(|nodes| nodes.verify_client_cert(own, between, now).is_ok())
}

/// When a CA expires. Nodes still trust it afterwards, but callers, browsers and metrics collectors do not. Verifying
/// it as a node's certificate reveals the date, because dates are checked first.
fn last_second(nodes: &NodeVerifier, authority: &CertificateDer<'_>) -> Duration {
    bound(nodes, std::slice::from_ref(authority), END_OF_TIME).unwrap_or(END_OF_TIME)
}

#[cfg(test)]
mod tests {
    use millet_world::OsClock;
    use rcgen::{
        BasicConstraints, CertificateParams,
        ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth},
        IsCa, Issuer, KeyPair,
    };

    use super::*;

    /// So many days from now.
    fn at(days: i64) -> Duration {
        let now = OsClock.wall_ms() / 1_000;
        Duration::from_secs(now.saturating_add_signed(days * 86_400))
    }

    /// Authorities and a certificate, each with the days that it has left; the last one signs for the node, directly or
    /// by way of one between.
    fn signed(authorities: &[i64], between: Option<i64>, own: i64) -> Validity {
        let params = |days, name: &str, is_ca| {
            let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a host");
            let date = |at| rcgen::date_time_ymd(1970, 1, 1) + at;
            (params.not_before, params.not_after) = (date(at(-400)), date(at(days)));
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
            params
        };
        let (mut ca, mut issuer) = (String::new(), None);
        for (n, days) in authorities.iter().enumerate() {
            let (params, key) =
                (params(*days, &format!("ca-{n}"), true), KeyPair::generate().expect("a key"));
            ca += &params.self_signed(&key).expect("signed").pem();
            issuer = Some(Issuer::new(params, key));
        }
        let (mut issuer, mut chain) = (issuer.expect("an authority"), String::new());
        if let Some(days) = between {
            let (params, key) = (params(days, "between", true), KeyPair::generate().expect("a key"));
            chain = params.signed_by(&key, &issuer).expect("signed").pem();
            issuer = Issuer::new(params, key);
        }
        let key = KeyPair::generate().expect("a key");
        let own = params(own, "node", false).signed_by(&key, &issuer).expect("signed").pem();
        let files = [("ca_file", ca), ("cert_file", own + &chain), ("key_file", key.serialize_pem())];
        let parts = files.map(|(key, pem)| Part { key, path: key.into(), bytes: pem.into_bytes() });
        Identity::new(&parts, None, "", Arc::new(OsClock)).unwrap_or_else(|e| panic!("{e}")).validity
    }

    #[test]
    fn a_certificate_is_good_for_as_long_as_all_that_signed_it() {
        for (authorities, between, own, ends, is_authority) in [
            (&[30][..], None, 90, 30, true),
            (&[-1], None, 90, -1, true),
            (&[90], None, 30, 30, false),
            (&[30], Some(60), 90, 30, true),
            (&[90], Some(30), 60, 30, false),
            (&[5, 60], None, 90, 60, true),
        ] {
            let found = signed(authorities, between, own);
            let off = found.until.abs_diff(at(ends));
            assert!(off < Duration::from_secs(3_600), "{authorities:?} {between:?} {own}: {off:?} off");
            assert_eq!(found.is_authority, is_authority, "{authorities:?} {between:?} {own}");
        }
    }

    #[test]
    fn a_certificate_for_mere_clients_or_under_another_name_is_no_nodes() {
        let (ca_key, key) = (KeyPair::generate().expect("a key"), KeyPair::generate().expect("a key"));
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca_pem = ca.self_signed(&ca_key).expect("signed").pem();
        let issuer = Issuer::new(ca, ca_key);
        let judge = |usages: &[_], name| {
            let mut params = CertificateParams::new(["*.nodes.test".to_owned()]).expect("a host");
            params.extended_key_usages = usages.to_vec();
            let cert = params.signed_by(&key, &issuer).expect("signed").pem();
            let files = [("ca_file", ca_pem.clone()), ("cert_file", cert), ("key_file", key.serialize_pem())];
            let parts = files.map(|(key, pem)| Part { key, path: key.into(), bytes: pem.into_bytes() });
            Identity::new(&parts, None, name, Arc::new(OsClock)).map(drop).map_err(|e| e.to_string())
        };
        for (usages, name) in [(&[ClientAuth, ServerAuth][..], ""), (&[], ""), (&[], "any.nodes.test")] {
            assert_eq!(judge(usages, name), Ok(()), "{name:?}");
        }
        let said = judge(&[ClientAuth], "").expect_err("for mere clients");
        assert!(said.contains("issue it for client and server authentication"), "{said}");
        let said = judge(&[], "any.shop.test").expect_err("of another service");
        assert!(said.contains("*.nodes.test") && said.contains("any.shop.test"), "{said}");
    }
}
