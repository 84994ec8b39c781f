//! Chooses the socket address for a peer's stable name, which may resolve to several, to none or to a stale one.

use std::{fmt, future::Future, io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use millet_core::BoxFuture;
use millet_proto::addresses::AddressBook;

use super::sockets::{Listener, Net, Stream};

/// After this long without an answer, the next socket address is tried in parallel (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);

/// Tries addresses in turn, starting the next when one fails or is slow. Returns the first one that connects.
pub(super) async fn race<T, F: Future<Output = io::Result<T>>>(
    places: &[SocketAddr],
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<(T, SocketAddr)> {
    let mut waiting = alternate_families(places).into_iter();
    let mut trying = FuturesUnordered::new();
    let mut failed = io::Error::new(io::ErrorKind::NotFound, "the name leads to no address");
    loop {
        if let Some(place) = waiting.next() {
            let attempt = connect(place);
            trying.push(async move { (attempt.await, place) });
        } else if trying.is_empty() {
            return Err(failed);
        }
        let limit = if waiting.len() == 0 { Duration::MAX } else { HEAD_START };
        match tokio::time::timeout(limit, trying.next()).await {
            Ok(Some((Ok(stream), place))) => return Ok((stream, place)),
            Ok(Some((Err(e), place))) => failed = io::Error::new(e.kind(), format!("{place}: {e}")),
            Ok(None) | Err(_) => {}
        }
    }
}

/// Alternates IPv6 and IPv4, starting with the first one's family (RFC 8305, section 4): one may be unreachable.
fn alternate_families(places: &[SocketAddr]) -> Vec<SocketAddr> {
    let is_first =
        |place: &&SocketAddr| places.first().is_some_and(|first| first.is_ipv6() == place.is_ipv6());
    let (first, second): (Vec<&SocketAddr>, Vec<&SocketAddr>) = places.iter().partition(is_first);
    let (mut first, mut second, mut turns) = (first.into_iter(), second.into_iter(), Vec::new());
    while turns.len() < places.len() {
        turns.extend(first.next().into_iter().chain(second.next()));
    }
    turns
}

/// A name does not resolve at the moment. The peer of that name may still be running.
#[derive(Debug)]
pub struct UnknownName {
    addr: String,
    why: String,
}

impl UnknownName {
    pub(super) fn error(addr: &str, why: &io::Error) -> io::Error {
        io::Error::new(io::ErrorKind::NotFound, Self { addr: addr.to_owned(), why: why.to_string() })
    }

    /// Whether an `UnknownName` is among the error's causes.
    pub fn is_cause_of(error: &(dyn std::error::Error + 'static)) -> bool {
        let mut error = Some(error);
        while let Some(e) = error {
            // `io::Error::source` skips the wrapped error.
            let inner = e.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
            if e.is::<Self>() || inner.is_some_and(|inner| inner.is::<Self>()) {
                return true;
            }
            error = e.source();
        }
        false
    }
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the name in {} is not known now: {}", self.addr, self.why)
    }
}

impl std::error::Error for UnknownName {}

/// A network that tries a peer's entries in the address book first, and then resolves its name.
pub struct Placed {
    inner: Arc<dyn Net>,
    book: AddressBook,
}

impl Placed {
    /// Wraps `inner`, which verifies the peer's identity.
    pub fn new(inner: Arc<dyn Net>, book: AddressBook) -> Self {
        Self { inner, book }
    }

    async fn by_name(&self, addr: &str) -> io::Result<Box<dyn Stream>> {
        let places = match self.inner.resolve(addr).await {
            Ok(None) => return self.inner.connect(addr).await,
            Ok(Some(places)) => places,
            // The peer may still be at its last address while its name does not resolve.
            Err(e) => match self.book.last_used(addr) {
                Some(last) => vec![last],
                None => return Err(e),
            },
        };
        self.to_one_of(addr, &places).await
    }

    async fn to_one_of(&self, addr: &str, places: &[SocketAddr]) -> io::Result<Box<dyn Stream>> {
        let (stream, place) = race(places, |place| self.inner.connect_to(addr, place)).await?;
        self.book.used(addr, place);
        Ok(stream)
    }
}

impl Net for Placed {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.inner.bind(addr)
    }

    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let known = self.book.places(addr);
            if known.is_empty() {
                return self.by_name(addr).await;
            }
            let mut first = std::pin::pin!(self.to_one_of(addr, &known));
            let (told, mut second) = match tokio::time::timeout(HEAD_START, &mut first).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(e)) => (Some(e), std::pin::pin!(self.by_name(addr))),
                Err(_) => (None, std::pin::pin!(self.by_name(addr))),
            };
            let both = |told: &io::Error, named: &io::Error| {
                io::Error::new(told.kind(), format!("{told}; by its name: {named}"))
            };
            if let Some(told) = told {
                return second.await.map_err(|named| both(&told, &named));
            }
            tokio::select! {
                stream = &mut first => match stream {
                    Ok(stream) => Ok(stream),
                    Err(told) => second.await.map_err(|named| both(&told, &named)),
                },
                stream = &mut second => match stream {
                    Ok(stream) => Ok(stream),
                    Err(named) => first.await.map_err(|told| both(&told, &named)),
                },
            }
        })
    }

    fn connect_to<'a>(
        &'a self,
        addr: &'a str,
        place: SocketAddr,
    ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        self.inner.connect_to(addr, place)
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<SocketAddr>>>> {
        self.inner.resolve(addr)
    }

    fn book(&self) -> AddressBook {
        self.book.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use millet_proto::addresses::Process;
    use parking_lot::Mutex;

    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_address_of_a_name_does_not_hide_the_good_one() {
        let (dead, refuses, good) = (at("[2001:db8::1]:7"), at("10.0.0.1:7"), at("10.0.0.2:7"));
        let began = tokio::time::Instant::now();
        let connect = |place| async move {
            match place {
                _ if place == dead => pending().await,
                _ if place == refuses => Err(io::ErrorKind::ConnectionRefused.into()),
                _ => Ok(()),
            }
        };
        let (_, reached) = race(&[dead, refuses, good], connect).await.expect("one of them is good");
        assert_eq!((reached, began.elapsed()), (good, HEAD_START));
        let said = race(&[refuses], connect).await.expect_err("nobody listens").to_string();
        assert!(said.contains("10.0.0.1:7"), "{said}");
    }

    #[test]
    fn both_families_are_tried_in_turn() {
        let [a, b, c, d] = ["[::1]:7", "[::2]:7", "[::3]:7", "10.0.0.1:7"].map(at);
        assert_eq!(alternate_families(&[a, b, c, d]), [a, d, b, c]);
        assert_eq!(alternate_families(&[d]), [d]);
        assert!(alternate_families(&[]).is_empty());
    }

    /// Names that lead elsewhere than they should, or nowhere. Notes where was dialled.
    struct Lying {
        names: Mutex<Vec<SocketAddr>>,
        alive: SocketAddr,
        dialled: Mutex<Vec<SocketAddr>>,
    }

    impl Net for Lying {
        fn bind<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
            Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
        }
        fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
            Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
        }
        fn connect_to<'a>(
            &'a self,
            _: &'a str,
            place: SocketAddr,
        ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
            self.dialled.lock().push(place);
            Box::pin(async move {
                match place == self.alive {
                    true => Ok(Box::new(tokio::io::empty()) as Box<dyn Stream>),
                    false => pending().await,
                }
            })
        }
        fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<SocketAddr>>>> {
            let names = self.names.lock().clone();
            Box::pin(async move {
                match names.is_empty() {
                    true => Err(UnknownName::error(addr, &io::ErrorKind::Other.into())),
                    false => Ok(Some(names)),
                }
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn where_a_node_says_that_it_is_counts_before_what_its_name_leads_to() {
        let (old, new, name) = (at("10.0.0.1:7"), at("10.0.0.2:7"), "n3:7");
        let lying = Lying { names: Mutex::new(vec![old]), alive: new, dialled: Mutex::default() };
        let (lying, book) = (Arc::new(lying), AddressBook::default());
        let net = Placed::new(lying.clone(), book.clone());
        let limit = Duration::from_secs(2);
        assert!(
            tokio::time::timeout(limit, net.connect(name)).await.is_err(),
            "the name leads to the old place"
        );
        book.told(name, Process::Session(7), Some(new));
        lying.dialled.lock().clear();
        net.connect(name).await.expect("it has said where it is");
        assert_eq!(*lying.dialled.lock(), [new]);
        // What was said may be wrong as well: then the name leads there.
        book.told(name, Process::Session(8), Some(old));
        *lying.names.lock() = vec![new];
        net.connect(name).await.expect("by its name");
        // An address that worked is kept for when nobody knows the name.
        book.told(name, Process::Session(9), None);
        lying.names.lock().clear();
        net.connect(name).await.expect("it is where it was");
    }

    #[test]
    fn a_name_that_is_not_known_is_told_apart_however_deep_it_is_wrapped() {
        let unknown = UnknownName::error("n3:7", &io::ErrorKind::Other.into());
        assert!(UnknownName::is_cause_of(&unknown) && unknown.to_string().contains("n3:7"), "{unknown}");
        assert!(UnknownName::is_cause_of(&tonic::Status::from_error(Box::new(unknown))));
        assert!(!UnknownName::is_cause_of(&io::Error::from(io::ErrorKind::ConnectionRefused)));
    }
}
