//! Grains behind axum (docs/web.md), and a test of that server on a real node.

use std::{convert::Infallible, time::Duration};

use axum::{
    Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{
        IntoResponse,
        sse::{Event, Sse},
    },
    routing::post,
};
use futures::StreamExt as _;
use guide::tab::{Full, Tab};
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use millet::{all::*, config::Config, placement::Grains};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

#[derive(Clone)]
struct App {
    grains: Grains,
    stop: CancellationToken,
}

async fn run(node: Node, listener: TcpListener, stop: CancellationToken) {
    let app = App { grains: node.grains(), stop: stop.clone() };
    let router = Router::new().route("/tabs/{guest}", post(order).get(follow)).with_state(app);
    serve(listener, router, stop).await;
    node.shutdown().await;
}

async fn order(
    State(app): State<App>,
    Path(guest): Path<u64>,
    headers: HeaderMap,
    drink: String,
) -> (StatusCode, String) {
    let Some(request) = header(&headers, "idempotency-key") else {
        return (StatusCode::BAD_REQUEST, "send an Idempotency-Key".into());
    };
    match app.grains.get::<Tab>(guest).with_retries().order(request.into(), drink).await {
        Ok(number) => (StatusCode::OK, number.to_string()),
        Err(CallError::App(Full)) => (StatusCode::CONFLICT, "the tab is full".into()),
        Err(CallError::Platform(error)) => (status(&error), error.kind().name().into()),
    }
}

fn status(error: &PlatformError) -> StatusCode {
    match error.kind() {
        ErrorKind::BadKey { .. } | ErrorKind::BadArgument { .. } => StatusCode::BAD_REQUEST,
        ErrorKind::Overloaded { .. } => StatusCode::TOO_MANY_REQUESTS,
        ErrorKind::Unknown { .. } | ErrorKind::DeadlineExceeded { .. } => StatusCode::GATEWAY_TIMEOUT,
        kind if kind.is_retryable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

async fn follow(State(app): State<App>, Path(guest): Path<u64>, headers: HeaderMap) -> impl IntoResponse {
    let after = header(&headers, "last-event-id").and_then(|id| id.parse().ok()).unwrap_or(0);
    let events = app.grains.get::<Tab>(guest).follow(after).map(|item| match item {
        Ok((number, drink)) => Event::default().id(number.to_string()).data(drink),
        Err(_) => Event::default().event("failure").data("the tab cannot be read"),
    });
    Sse::new(events.map(Ok::<_, Infallible>).take_until(app.stop.cancelled_owned()))
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok().filter(|value| !value.is_empty())
}

/// Stands in for `axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned())`, whose features would be
/// built into every test of the workspace. It answers one request a connection, and waits for those that are open.
async fn serve(listener: TcpListener, router: Router, stop: CancellationToken) {
    let mut connections = JoinSet::new();
    while let Some(Ok((socket, _))) = stop.run_until_cancelled(listener.accept()).await {
        let (io, service) = (TokioIo::new(socket), TowerToHyperService::new(router.clone()));
        connections.spawn(
            hyper::server::conn::http1::Builder::new().keep_alive(false).serve_connection(io, service),
        );
    }
    connections.join_all().await;
}

async fn rest(mut socket: TcpStream) -> String {
    let mut text = String::new();
    let read = tokio::time::timeout(Duration::from_secs(120), socket.read_to_string(&mut text)).await;
    read.expect("in time").expect("text");
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_server_orders_once_streams_and_stops_before_its_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::default();
    config.node.data_dir = dir.path().display().to_string();
    for port in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen] {
        *port = "127.0.0.1:0".into();
    }
    let node = Node::builder().config(config).grain::<Tab>().start().await.unwrap();
    let (listener, stop) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), CancellationToken::new());
    let (address, grains) = (listener.local_addr().unwrap(), node.grains());
    let server = tokio::spawn(run(node, listener, stop.clone()));
    let send = async |verb: &str, header: &str, body: &str| {
        let mut socket = TcpStream::connect(address).await.unwrap();
        let request =
            format!("{verb} /tabs/7 HTTP/1.0\r\n{header}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        socket.write_all(request.as_bytes()).await.unwrap();
        socket
    };

    let mut follower = send("GET", "last-event-id: 1", "").await;
    for (key, drink, status, body) in [
        ("a", "tea", "200", "1"),
        ("a", "tea", "200", "1"),
        ("a", "rum", "400", "BadArgument"),
        ("", "rum", "400", "send an Idempotency-Key"),
        ("b", "gin\nand tonic", "200", "2"),
        ("c", "ale", "200", "3"),
        ("d", "ale", "409", "the tab is full"),
    ] {
        let answer = rest(send("POST", &format!("idempotency-key: {key}"), drink).await).await;
        assert!(answer[9..].starts_with(status) && answer.ends_with(&format!("\n{body}")), "{key}: {answer}");
    }
    let mut heard = Vec::new();
    while !heard.ends_with(b"ale\n\n") {
        heard.push(follower.read_u8().await.unwrap());
    }
    let heard = String::from_utf8(heard).unwrap();
    assert!(heard.ends_with("\r\n\r\nid: 2\ndata: gin\ndata: and tonic\n\nid: 3\ndata: ale\n\n"), "{heard}");

    stop.cancel();
    assert_eq!(rest(follower).await, "");
    server.await.unwrap();
    let late = grains.get::<Tab>(7).order("e".into(), "tea".into()).await;
    assert!(
        matches!(late, Err(CallError::Platform(_))),
        "the handle does not keep its node running: {late:?}"
    );
}
