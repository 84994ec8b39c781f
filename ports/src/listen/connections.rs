//! Serves the connections of a port: each has a task, and all of them end with the port.

use std::{
    future::{Future, pending},
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{
    FutureExt as _, Stream, StreamExt as _,
    future::{Either, select},
};
use http::{Request, Response};
use hyper::{body::Incoming as Received, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use millet_core::limits;
use millet_world::{Accepted, Incoming, Listener};
use tokio::{
    sync::oneshot,
    task::{JoinSet, unconstrained},
};
use tokio_util::sync::CancellationToken;
use tonic::{body::Body, transport::server::Connected as _};
use tower::{Service, ServiceExt as _};

use super::{Port, Speaks, linger::Lingering, protocol};
use crate::grpc::{Calm, FIRST_BYTES, Opening, Prompt, Seats};

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// How long requests may go on after a connection reaches its age. Every call ends by then; a watcher reconnects.
const DRAIN_TIMEOUT: Duration = limits::MAX_DEADLINE.saturating_add(Duration::from_secs(5));

/// The most connections that a closing port still takes from its queue: Linux's default for the longest queue.
const QUEUED: usize = 4096;

/// Serves until `stop`; then open streams have `grace` to end.
///
/// Cancel safety: dropping the future closes the port and its connections.
pub async fn serve_service<S, E>(
    port: Port,
    service: S,
    listener: Box<dyn Listener>,
    stop: impl Future<Output = ()> + Send,
    grace: Duration,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = E> + Clone + Send + 'static,
    S::Future: Send,
    E: Into<BoxError> + Send + 'static,
{
    serve_accepted(port, service, Incoming::new(listener), stop, grace).await;
}

/// As [`serve_service`], for connections that the caller accepts.
///
/// Cancel safety: as [`serve_service`].
pub async fn serve_accepted<S, E>(
    port: Port,
    service: S,
    connections: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send,
    grace: Duration,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = E> + Clone + Send + 'static,
    S::Future: Send,
    E: Into<BoxError> + Send + 'static,
{
    let (mut open, stopping) = (JoinSet::new(), CancellationToken::new());
    let (builder, seats, mut ages) =
        (protocol::builder(port.speaks), super::seats(port.speaks), Ages::new(port.age));
    {
        let (mut connections, mut stop) = (pin!(connections.fuse()), pin!(stop));
        let (port, seats, builder, stopping) = (&port, &seats, &builder, &stopping);
        let mut serve = move |open: &mut JoinSet<()>, accepted: Accepted| {
            let from = accepted.connect_info();
            let Some(admitted) = admit(port, seats, accepted) else { return };
            let service = service.clone();
            let answer = service_fn(move |mut request: Request<Received>| {
                request.extensions_mut().insert(from);
                service.clone().oneshot(request.map(Body::new))
            });
            open.spawn(connection(builder.clone(), admitted, answer, ages.next(), stopping.clone()));
        };
        loop {
            let accepted = tokio::select! {
                () = &mut stop => break,
                accepted = connections.next() => accepted,
                Some(ended) = open.join_next() => {
                    if let Err(e) = ended {
                        tracing::error!(port = port.name, error = %e, "a connection's task ended");
                    }
                    continue;
                }
            };
            match accepted {
                Some(Ok(accepted)) => serve(&mut open, accepted),
                Some(Err(_)) => {}
                None => break,
            }
        }
        // Closing resets the connections in the listener's queue, whose clients may have sent calls already (G3c).
        if port.speaks == Some(Speaks::Calls) {
            // This lets the runtime ask the system which sockets are ready.
            tokio::task::yield_now().await;
            let queued = || unconstrained(connections.next()).now_or_never().flatten();
            for accepted in std::iter::from_fn(queued).take(QUEUED).flatten() {
                serve(&mut open, accepted);
            }
        }
    }
    stopping.cancel();
    let ended = async { while open.join_next().await.is_some() {} };
    // Dropping the set aborts the remaining connections.
    let _late = tokio::time::timeout(grace, ended).await;
}

/// Adds the guards against silence and floods, which hyper lacks. `None`: the port is full.
pub(super) fn guarded(port: &Port, seats: &Arc<Seats>, accepted: Accepted) -> Option<Calm<Prompt<Accepted>>> {
    let prompt = prompt(port, accepted);
    let prompt = if port.speaks == Some(Speaks::GrpcAndGet) { prompt.or_get() } else { prompt };
    Calm::new(prompt, port.rejects.clone()).seated(seats)
}

/// A connection that has a seat.
struct Admitted {
    io: Lingering<Calm<Prompt<Accepted>>>,
    /// Makes `io` linger at its end.
    graceful: Arc<AtomicBool>,
    /// Only on the port that accepts POST: resolves once the connection's protocol is known.
    opened: Option<oneshot::Receiver<()>>,
}

/// As [`guarded`], and lets POST through on the port for calls.
fn admit(port: &Port, seats: &Arc<Seats>, accepted: Accepted) -> Option<Admitted> {
    let graceful = Arc::new(AtomicBool::new(false));
    if port.speaks != Some(Speaks::Calls) {
        let io = Lingering::new(guarded(port, seats, accepted)?, graceful.clone());
        return Some(Admitted { io, graceful, opened: None });
    }
    let ((tell, opened), lingers) = (oneshot::channel(), graceful.clone());
    let prompt = prompt(port, accepted).or_post(move |opening| {
        // A client whose body is refused is still sending it, and must get to read the refusal.
        lingers.store(opening == Opening::Http1, Ordering::Relaxed);
        let _ended = tell.send(());
    });
    let io = Lingering::new(Calm::new(prompt, port.rejects.clone()).seated(seats)?, graceful.clone());
    Some(Admitted { io, graceful, opened: Some(opened) })
}

fn prompt(port: &Port, accepted: Accepted) -> Prompt<Accepted> {
    let left = accepted.left_of(FIRST_BYTES);
    Prompt::new(port.count(accepted), left, port.rejects.clone())
}

/// Serves one connection. At its age or when the port stops, shuts down gracefully: open requests are answered.
async fn connection<S>(
    builder: Builder<TokioExecutor>,
    Admitted { io, graceful, opened }: Admitted,
    service: S,
    age: Option<Duration>,
    stopping: CancellationToken,
) where
    S: hyper::service::Service<Request<Received>, Response = Response<Body>> + Send,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
{
    let mut serving = pin!(builder.serve_connection(TokioIo::new(io), service));
    // Before it knows the protocol, hyper shuts down without GOAWAY: the client would not learn that no call ran.
    if let Some(opened) = opened
        && let Either::Right((ended, _)) = select(opened, serving.as_mut()).await
    {
        return note(ended);
    }
    let old = async {
        match age {
            Some(age) => tokio::time::sleep(age).await,
            None => pending().await,
        }
    };
    let ended = tokio::select! {
        ended = &mut serving => Some(ended),
        () = old => None,
        () = stopping.cancelled() => None,
    };
    let ended = match ended {
        Some(ended) => ended,
        None => {
            graceful.store(true, Ordering::Relaxed);
            serving.as_mut().graceful_shutdown();
            tokio::time::timeout(DRAIN_TIMEOUT, serving).await.unwrap_or(Ok(()))
        }
    };
    note(ended);
}

fn note(ended: Result<(), BoxError>) {
    if let Err(e) = ended {
        tracing::debug!(error = %e, "a connection broke off");
    }
}

/// Spreads connection lifetimes evenly between half of `longest` and all of it, also within a burst. Pure.
struct Ages {
    longest: Duration,
    /// Between 0 and 1.
    at: f64,
}

impl Ages {
    fn new(longest: Duration) -> Self {
        Self { longest, at: 0.0 }
    }

    /// The next connection's lifetime; `None` is unlimited.
    fn next(&mut self) -> Option<Duration> {
        // Steps of the golden ratio cover the range evenly and never repeat.
        const STEP: f64 = 0.618_033_988_749_895;
        self.at = (self.at + STEP).fract();
        (self.longest > Duration::ZERO).then(|| self.longest.mul_f64(0.5 + self.at / 2.0))
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, sync::Arc};

    use millet_world::{Net as _, OsNet};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
        sync::Notify,
    };

    use super::*;

    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const GOAWAY: u8 = 7;
    const WINDOW_UPDATE: u8 = 8;
    /// POST, http, / in HPACK's table.
    const REQUEST: &[u8] = &[0x83, 0x86, 0x84];

    fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        let length = u8::try_from(payload.len()).expect("small");
        [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
    }

    /// The payload of the next frame of this kind with these flags. A GOAWAY before it must carry no error.
    async fn next(io: &mut TcpStream, kind: u8, flags: u8) -> Vec<u8> {
        loop {
            let mut header = [0; 9];
            io.read_exact(&mut header).await.expect("open");
            let mut payload = vec![0; usize::from(header[1]) * 256 + usize::from(header[2])];
            io.read_exact(&mut payload).await.expect("open");
            assert!(header[3] != GOAWAY || payload[4..8] == [0; 4], "the connection ends with an error");
            if header[3] == kind && header[4] == flags {
                return payload;
            }
        }
    }

    /// gRPC's own clients begin the streams that they have at hand behind their answer to the last PING, and move their
    /// windows. h2 by itself ends the connection over that, and every call on it fails.
    #[tokio::test]
    async fn a_call_is_answered_although_others_begin_while_its_connection_ends() {
        let listener = OsNet.bind("127.0.0.1:0").await.expect("a free port");
        let addr = listener.local_addr().expect("bound");
        let told = Arc::new(Notify::new());
        let waits = told.clone();
        let service = tower::service_fn(move |_: Request<Body>| {
            let told = waits.clone();
            async move {
                told.notified().await;
                Ok::<_, Infallible>(Response::new(Body::empty()))
            }
        });
        let port = Port::new("test", Speaks::Calls).with_age(Duration::from_millis(50));
        let serving = serve_service(port, service, listener, pending(), Duration::ZERO);
        let calling = async {
            let mut io = TcpStream::connect(addr).await.expect("connects");
            io.write_all(&[PREFACE, &frame(HEADERS, 5, 1, REQUEST)].concat()).await.expect("open");
            let last = next(&mut io, PING, 0).await;
            let late = [frame(HEADERS, 5, 3, REQUEST), frame(WINDOW_UPDATE, 0, 3, &[0, 0, 0, 9])].concat();
            let behind = [frame(PING, 1, 0, &last), late, frame(PING, 0, 0, b"have you")].concat();
            io.write_all(&behind).await.expect("open");
            assert_eq!(next(&mut io, PING, 1).await, b"have you", "all of it was read");
            told.notify_one();
            next(&mut io, HEADERS, 5).await;
        };
        tokio::select! {
            () = serving => panic!("nobody has stopped it"),
            () = calling => {}
        }
    }

    /// A client whose write fails does not read that its calls have not run.
    #[tokio::test]
    async fn a_client_may_still_write_after_the_last_goaway_but_does_not_hold_the_port() {
        let listener = OsNet.bind("127.0.0.1:0").await.expect("a free port");
        let addr = listener.local_addr().expect("bound");
        let service = tower::service_fn(|_: Request<Body>| pending::<Result<Response<Body>, Infallible>>());
        let (port, stop) = (Port::new("test", Speaks::Calls), CancellationToken::new());
        let serving = serve_service(port, service, listener, stop.cancelled(), DRAIN_TIMEOUT);
        let calling = async {
            let mut io = TcpStream::connect(addr).await.expect("connects");
            io.set_nodelay(true).expect("open");
            io.write_all(PREFACE).await.expect("open");
            next(&mut io, SETTINGS, 1).await;
            stop.cancel();
            let last = next(&mut io, PING, 0).await;
            let late = [frame(PING, 1, 0, &last), frame(HEADERS, 4, 1, REQUEST)].concat();
            io.write_all(&late).await.expect("open");
            assert_eq!(next(&mut io, GOAWAY, 0).await, [0; 8], "no stream was taken");
            io.read_to_end(&mut Vec::new()).await.expect("the port has said all");
            for _ in 0..10 {
                io.write_all(&frame(DATA, 0, 1, b"body")).await.expect("no reset");
            }
            io
        };
        let both = tokio::time::timeout(DRAIN_TIMEOUT / 2, async { tokio::join!(serving, calling) });
        let ((), _still_open) = both.await.expect("the port ends by itself");
    }

    /// Shows G3c.
    #[tokio::test]
    async fn connections_that_wait_to_be_accepted_when_the_port_stops_are_served() {
        let listener = OsNet.bind("127.0.0.1:0").await.expect("a free port");
        let addr = listener.local_addr().expect("bound");
        let queued = |request: &[u8]| {
            let mut io = std::net::TcpStream::connect(addr).expect("connects");
            std::io::Write::write_all(&mut io, request).expect("open");
            io.set_nonblocking(true).expect("open");
            TcpStream::from_std(io).expect("registered")
        };
        let grpc = queued(&[PREFACE, &frame(HEADERS, 5, 1, REQUEST)].concat());
        let posts: Vec<_> = (0..20).map(|_| queued(b"POST / HTTP/1.1\r\nhost: a\r\n\r\n")).collect();
        let service =
            tower::service_fn(async |_: Request<Body>| Ok::<_, Infallible>(Response::new(Body::empty())));
        let port = Port::new("test", Speaks::Calls);
        let serving = serve_service(port, service, listener, async {}, DRAIN_TIMEOUT);
        let calling = async {
            next(&mut { grpc }, HEADERS, 5).await;
            for mut post in posts {
                let mut answer = String::new();
                post.read_to_string(&mut answer).await.expect("no reset");
                assert!(answer.starts_with("HTTP/1.1 200"), "{answer:?}");
            }
        };
        tokio::join!(serving, calling);
    }

    #[test]
    fn connections_that_come_together_do_not_go_together() {
        let longest = Duration::from_secs(600);
        let mut ages = Ages::new(longest);
        let mut seen: Vec<Duration> = (0..100).filter_map(|_| ages.next()).collect();
        seen.sort_unstable();
        assert!(seen.len() == 100 && seen[0] >= longest / 2 && seen[99] <= longest, "{seen:?}");
        let largest_gap = seen.windows(2).map(|pair| pair[1] - pair[0]).max();
        assert!(largest_gap < Some(longest / 50), "{largest_gap:?}");
        assert_eq!(Ages::new(Duration::ZERO).next(), None, "for ever");
    }
}
