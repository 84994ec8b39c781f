//! Serves a tonic `Router`, for programs that build one. A node's own ports use
//! [`serve_service`](super::serve_service), because tonic cannot set every limit of `protocol`.

use std::{future::ready, io, time::Duration};

use futures::{Stream, TryStreamExt as _};
use millet_world::{Accepted, Incoming, Listener, dial::reason, net};
use tonic::{
    body::Body,
    service::Routes,
    transport::{Server, server::Router},
};
use tower::{
    Layer, Service,
    layer::util::{Identity, Stack},
};

use super::{Port, Speaks, connections::guarded, inner_repair, protocol::STREAMS, seats};
use crate::grpc::Repair;

/// The layers of [`inner_server`].
pub type Inner = Stack<Repair, Identity>;

/// A [`server`] behind a [`Repair`], for the peer and admin ports. The API's routes have their own.
pub fn inner_server() -> Server<Inner> {
    server().layer(inner_repair())
}

/// A gRPC server with our limits.
pub fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(net::STREAM_WINDOW)
        .initial_connection_window_size(net::CONNECTION_WINDOW)
        .max_concurrent_streams(STREAMS)
        .http2_max_header_list_size(net::HEADERS)
        .http2_keepalive_interval(Some(net::HTTP2_KEEPALIVE))
        .http2_keepalive_timeout(Some(net::HTTP2_KEEPALIVE))
}

/// Serves until `stop`; then open streams have `grace` to end (tonic would wait for ever). `name` is for the log.
///
/// Cancel safety: dropping the future closes the port; open connections end by themselves, or with the runtime.
pub async fn serve<L, A>(
    name: &'static str,
    router: Router<L>,
    listener: Box<dyn Listener>,
    stop: impl Future<Output = ()> + Send + 'static,
    grace: Duration,
) where
    L: Layer<Routes, Service = A>,
    A: Service<http::Request<Body>, Response = http::Response<Body>> + Clone + Send + 'static,
    A::Future: Send,
    A::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
{
    serve_as(Port::new(name, Speaks::Grpc), router, listener, stop, grace).await;
}

/// As [`serve`], with the protocols and counters of `port`.
///
/// Cancel safety: as [`serve`].
pub async fn serve_as<L, A>(
    port: Port,
    router: Router<L>,
    listener: Box<dyn Listener>,
    stop: impl Future<Output = ()> + Send + 'static,
    grace: Duration,
) where
    L: Layer<Routes, Service = A>,
    A: Service<http::Request<Body>, Response = http::Response<Body>> + Clone + Send + 'static,
    A::Future: Send,
    A::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
{
    serve_connections(port, router, Incoming::new(listener), stop, grace).await;
}

/// As [`serve_as`], for connections that the caller accepts.
///
/// Cancel safety: dropping the future stops accepting; open connections end by themselves, or with the runtime.
pub async fn serve_connections<L, A>(
    port: Port,
    router: Router<L>,
    connections: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send + 'static,
    grace: Duration,
) where
    L: Layer<Routes, Service = A>,
    A: Service<http::Request<Body>, Response = http::Response<Body>> + Clone + Send + 'static,
    A::Future: Send,
    A::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
{
    let (stopping, stopped) = tokio::sync::oneshot::channel();
    let signal = async move {
        stop.await;
        let _ = stopping.send(());
    };
    let seats = seats(port.speaks);
    let incoming = connections.try_filter_map(move |accepted| ready(Ok(guarded(&port, &seats, accepted))));
    let serving = router.serve_with_incoming_shutdown(incoming, signal);
    let limit = async {
        if stopped.await.is_ok() {
            tokio::time::sleep(grace).await;
        } else {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        done = serving => {
            if let Err(e) = done {
                tracing::error!(error = %reason(&e), "a listener ended");
            }
        }
        () = limit => {}
    }
}
