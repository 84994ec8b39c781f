//! A client on real QUIC that sends and reads packets one by one.

use std::{sync::Arc, time::Duration};

use bytes::BytesMut;
use millet::Node;
use millet_edge::wire::{self, Data, Kind};
use quinn::{
    Connection, ConnectionError, Endpoint, RecvStream, SendStream, crypto::rustls::QuicClientConfig,
};
use rustls::{
    DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{aws_lc_rs::default_provider, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};
use web_transport_proto::{ConnectRequest, ConnectResponse};

pub const LIMIT: Duration = Duration::from_secs(60);
pub const ORIGIN: &str = "https://game.example";

pub struct Client {
    pub connection: Connection,
    pub send: SendStream,
    receive: RecvStream,
    unread: BytesMut,
    /// The body of the gateway's first packet.
    pub greeting: Value,
    _request: (SendStream, RecvStream),
}

/// What `GET /gateways` says of WebTransport.
pub async fn offer(node: &Node) -> Value {
    let (mut socket, mut page) =
        (TcpStream::connect(node.client_address().unwrap()).await.unwrap(), String::new());
    socket.write_all(b"GET /gateways HTTP/1.1\r\nhost: gateway\r\n\r\n").await.unwrap();
    socket.read_to_string(&mut page).await.unwrap();
    serde_json::from_str::<Value>(page.lines().last().unwrap()).unwrap()["webtransport"].take()
}

pub async fn dial(offer: &Value) -> Result<Connection, ConnectionError> {
    let mut tls = rustls::ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Hashes(
            serde_json::from_value(offer["hashes"].clone()).unwrap(),
        )))
        .with_no_client_auth();
    tls.alpn_protocols = vec![b"h3".to_vec()];
    let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).unwrap()));
    let endpoint = Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    endpoint
        .connect_with(config, format!("127.0.0.1:{}", offer["port"]).parse().unwrap(), "localhost")
        .unwrap()
        .await
}

/// Takes the first packet: a push's route or another packet's type, and its JSON.
pub fn take(bytes: &mut BytesMut) -> Option<(String, Value)> {
    let (kind, packet) = wire::take_packet(bytes, usize::MAX).unwrap()?;
    let (name, body) = match (kind == Kind::Data).then(|| Data::read(&packet).unwrap()) {
        Some((Data::Push(route), body)) => (String::from_utf8_lossy(route).into_owned(), body),
        Some((_, body)) => ("Response".to_owned(), body),
        None => (format!("{kind:?}"), &packet[..]),
    };
    Some((name, serde_json::from_slice(body).unwrap_or_default()))
}

impl Client {
    pub async fn greet(offer: &Value, origin: &str) -> Self {
        let connection = dial(offer).await.unwrap();
        let mut request = connection.open_bi().await.unwrap();
        let mut head = ConnectRequest::new(url::Url::parse("https://localhost/").unwrap());
        head.headers.insert("origin", origin.parse().unwrap());
        head.write(&mut request.0).await.unwrap();
        ConnectResponse::read(&mut request.1).await.unwrap();
        let (mut send, receive) = connection.open_bi().await.unwrap();
        let mut first = vec![0x40, 0x41, 0];
        let hello = json!({ "sys": { "millet": { "version": 1, "datagrams": true } } }).to_string();
        wire::put_packet(&mut first, Kind::Handshake, &[hello.as_bytes()]);
        wire::put_packet(&mut first, Kind::Ack, &[]);
        send.write_all(&first).await.unwrap();
        let mut client = Self {
            connection,
            send,
            receive,
            unread: BytesMut::new(),
            greeting: Value::Null,
            _request: request,
        };
        client.greeting = client.next().await.1;
        client
    }

    pub async fn ada(node: &Node) -> Self {
        let mut client = Self::greet(&offer(node).await, ORIGIN).await;
        assert_eq!(client.greeting["sys"]["millet"]["datagrams"], true, "{}", client.greeting);
        assert_eq!(client.call("test.Player.sign_in", json!({})).await, true);
        client
    }

    pub async fn call(&mut self, route: &str, args: Value) -> Value {
        let mut packet = Vec::new();
        Data::Request(1_u32.into(), route.as_bytes()).put(&mut packet, &args.to_string());
        self.send.write_all(&packet).await.unwrap();
        self.until("Response").await
    }

    pub async fn send_data(&mut self, body: &[u8]) {
        let mut packet = Vec::new();
        wire::put_packet(&mut packet, Kind::Data, &[body]);
        self.send.write_all(&packet).await.unwrap();
    }

    pub fn send_datagram(&self, body: &[u8]) {
        self.connection.send_datagram([&[0][..], body].concat().into()).unwrap();
    }

    /// The packets of the next datagram.
    pub async fn datagram(&self) -> Vec<Value> {
        let datagram = timeout(LIMIT, self.connection.read_datagram()).await.unwrap().unwrap();
        let mut packets = BytesMut::from(&datagram[5..]);
        std::iter::from_fn(|| take(&mut packets)).map(|(_, body)| body).collect()
    }

    pub async fn until(&mut self, wanted: &str) -> Value {
        loop {
            let (name, body) = self.next().await;
            if name == wanted {
                return body;
            }
            assert!(name != "Kick" && body[3] != "gap", "{body}");
        }
    }

    async fn next(&mut self) -> (String, Value) {
        loop {
            if let Some(packet) = take(&mut self.unread) {
                return packet;
            }
            assert_ne!(timeout(LIMIT, self.receive.read_buf(&mut self.unread)).await.unwrap().unwrap(), 0);
        }
    }
}

/// Trusts certificates as a browser's `serverCertificateHashes` does.
#[derive(Debug)]
struct Hashes(Vec<String>);

impl ServerCertVerifier for Hashes {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_known = self.0.contains(&crate::webtransport::certificate::hash(shown));
        is_known.then(ServerCertVerified::assertion).ok_or_else(|| Error::General("another hash".into()))
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        unreachable!("QUIC has TLS 1.3")
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            shown,
            signature,
            &default_provider().signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
