//! Serves the page and the stand-in. In a program of your own, `axum::serve` does this. Its features would be compiled into
//! every test of this workspace.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result};
use axum::Router;
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use tokio::{net::TcpListener, time};

use crate::model::Socket;

/// A connection carries one request, and is closed after this time. The longest answer takes under a minute and a half.
const CONNECTION_LIMIT: Duration = Duration::from_secs(120);

/// Serves until the program ends. Returns the address, whose port the system chooses if it is 0.
pub async fn serve(address: SocketAddr, router: Router) -> Result<SocketAddr> {
    let listener = TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((socket, _)) => drop(tokio::spawn(serve_one(socket, router.clone()))),
                Err(error) => {
                    eprintln!("cannot accept a connection on {address}: {error}");
                    time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    });
    Ok(address)
}

/// Returns whether the whole response was sent.
pub async fn serve_one(socket: impl Socket + 'static, router: Router) -> bool {
    let (socket, service) = (TokioIo::new(socket), TowerToHyperService::new(router));
    let connection = http1::Builder::new().keep_alive(false).serve_connection(socket, service);
    matches!(time::timeout(CONNECTION_LIMIT, connection).await, Ok(Ok(())))
}
