//! The floor: one thread makes a frame once, and writes it to each socket in turn.
//!
//! It has no sessions, tasks or heartbeats, and reads nothing. It drops a socket that does not take a whole write.

use std::sync::Arc;

use anyhow::Result;
use futures::FutureExt as _;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpSocket, TcpStream},
    task::unconstrained,
    time::{Instant, sleep_until},
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, crypto::aws_lc_rs::default_provider, pki_types::pem::PemObject},
};

use super::{
    ANY_PORT, Setup, WINDOW, Work,
    scene::Scene,
    socket::{self, Stream},
};
use crate::child;

/// Runs until the feed ends.
#[tokio::main(flavor = "current_thread")]
pub async fn serve(setup: &Setup) -> Result<()> {
    let tls = (!setup.pem.is_empty()).then(|| acceptor(&setup.pem)).transpose()?;
    let (port, feed) = (TcpSocket::new_v4()?, TcpListener::bind(ANY_PORT).await?);
    port.bind(ANY_PORT.parse()?)?;
    let port = port.listen(1024)?;
    child::say_ready(&format!("{} {}", port.local_addr()?, feed.local_addr()?))?;
    let mut lines = BufReader::new(feed.accept().await?.0).lines();
    let (mut clients, mut scene, mut frames, mut due) = (Vec::new(), Scene::default(), Vec::new(), None);
    loop {
        tokio::select! {
            client = port.accept() => clients.push(open(client?.0, tls.as_ref()).await?),
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => due = None,
            line = lines.next_line() => {
                let Some(line) = line? else { return Ok(()) };
                let payload = if line.parse::<u64>().is_ok() {
                    scene.change(&line);
                    scene.coordinates()
                } else {
                    line.into_bytes()
                };
                frames.extend(socket::frame(socket::BINARY, &[], &payload));
                due = due.or((setup.work == Work::Flood).then(|| Instant::now() + WINDOW));
            }
        }
        if due.is_none() && !frames.is_empty() {
            clients
                .retain_mut(|it| matches!(unconstrained(it.write_all(&frames)).now_or_never(), Some(Ok(()))));
            frames.clear();
        }
    }
}

fn acceptor(pem: &str) -> Result<TlsAcceptor> {
    let (chain, key) = (vec![PemObject::from_pem_file(pem)?], PemObject::from_pem_file(pem)?);
    Ok(Arc::new(
        ServerConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?,
    )
    .into())
}

async fn open(tcp: TcpStream, tls: Option<&TlsAcceptor>) -> Result<Box<dyn Stream>> {
    tcp.set_nodelay(true)?;
    let mut stream: Box<dyn Stream> = match tls {
        Some(tls) => Box::new(tls.accept(tcp).await?),
        None => Box::new(tcp),
    };
    socket::http_head(&mut stream, &mut bytes::BytesMut::new()).await?;
    stream.write_all(b"HTTP/1.1 101 Switching Protocols\r\n\r\n").await?;
    stream.flush().await?;
    Ok(stream)
}
