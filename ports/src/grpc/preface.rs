//! Closes connections that do not send the HTTP/2 preface in time. tonic would keep a silent one for ever, even with
//! keepalive, and answer other protocols in HTTP/2. A port may also admit HTTP/1.1 GET or POST, within limits.

use std::{
    future::Future as _,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Sleep,
};
use tonic::transport::server::Connected;

use crate::grpc::rejects::{Reject, Rejects};

/// How long a new connection may be silent before its first complete HTTP/2 preface.
pub const FIRST_BYTES: Duration = Duration::from_secs(5);
/// The first bytes that an HTTP/2 client sends.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The first bytes that a TLS client sends: a handshake record of version 3.x.
const TLS: &[u8] = &[0x16, 0x03];

/// How long an HTTP/1.1 client has to read its response. A client that does not read must not keep its connection.
pub const HTTP1_ANSWER: Duration = Duration::from_secs(10);
/// The most bytes in the head of an HTTP/1.1 request. Probes and collectors send a few hundred.
pub const HTTP1_HEAD: usize = 8 * 1024;
/// The request prefixes that [`Prompt::or_get`] admits.
const GETS: [&[u8]; 3] = [b"GET ", b"HEAD ", b"POST /console/"];
/// The request prefixes that [`Prompt::or_post`] admits. OPTIONS is a browser's preflight; other methods get an error
/// that explains how to call. An empty line may precede a request (RFC 9112, section 2.2).
const POSTS: [&[u8]; 8] = [b"POST ", b"OPTIONS ", b"GET ", b"HEAD ", b"PUT ", b"PATCH ", b"DELETE ", b"\r\n"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum HttpVersion {
    /// HTTP/2, or nothing yet.
    Http2,
    /// HTTP/1.1, with the number of head bytes received.
    Http1 { head: usize, ended: bool },
}

/// How a connection has begun.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Opening {
    /// With the whole preface of HTTP/2.
    Http2,
    /// With the whole head of a request.
    Http1,
}

/// A connection that must send its preface in time. After the preface, bytes pass through unchecked.
pub struct Prompt<IO> {
    io: IO,
    waiting: Option<Pin<Box<Sleep>>>,
    /// The admitted HTTP/1.1 request prefixes.
    verbs: &'static [&'static [u8]],
    /// Called once the protocol is known.
    opened: Option<Box<dyn FnOnce(Opening) + Send>>,
    /// Runs while a write to an HTTP/1.1 client is blocked.
    stalled: Option<Pin<Box<Sleep>>>,
    version: HttpVersion,
    /// Bytes matched so far: of the preface, or of the empty line that ends an HTTP/1.1 head.
    seen: usize,
    rejects: Arc<Rejects>,
}

impl<IO> Prompt<IO> {
    /// Requires the preface on `io` `within` this time. Records a rejection in `rejects`.
    pub fn new(io: IO, within: Duration, rejects: Arc<Rejects>) -> Self {
        let waiting = Some(Box::pin(tokio::time::sleep(within)));
        Self {
            io,
            waiting,
            verbs: &[],
            opened: None,
            stalled: None,
            version: HttpVersion::Http2,
            seen: 0,
            rejects,
        }
    }

    /// Also admits one HTTP/1.1 GET, HEAD, or POST of the console. Its head has the preface's time limit, and its
    /// response [`HTTP1_ANSWER`].
    #[must_use]
    pub fn or_get(self) -> Self {
        Self { verbs: &GETS, ..self }
    }

    /// Also admits HTTP/1.1 if the first head, or [`HTTP1_HEAD`] bytes of it, arrives within the preface's time limit.
    /// More requests may follow. The connection closes when a write has been blocked for [`HTTP1_ANSWER`].
    #[must_use]
    pub fn or_post(self, opened: impl FnOnce(Opening) + Send + 'static) -> Self {
        Self { verbs: &POSTS, opened: Some(Box::new(opened)), ..self }
    }

    fn has_opened(&mut self, opening: Opening) {
        let is_get = opening == Opening::Http1 && self.verbs == GETS;
        self.waiting = is_get.then(|| Box::pin(tokio::time::sleep(HTTP1_ANSWER)));
        if let Some(opened) = self.opened.take() {
            opened(opening);
        }
    }

    fn reject(&mut self, why: Reject) -> io::Error {
        self.rejects.note(why);
        let kind = if why == Reject::Silent { io::ErrorKind::TimedOut } else { io::ErrorKind::InvalidData };
        io::Error::new(kind, why.to_string())
    }

    /// Checks received bytes against the admitted protocols.
    fn check(&mut self, bytes: &[u8]) -> Result<(), Reject> {
        // POST and the preface begin with the same letter.
        if self.version == HttpVersion::Http2 && self.seen <= 1 {
            let said = PREFACE[..self.seen].iter().chain(bytes);
            let begins = |start: &[u8]| start.iter().zip(said.clone()).all(|(a, b)| a == b);
            if !begins(PREFACE) && self.verbs.iter().any(|verb| begins(verb)) {
                self.version = HttpVersion::Http1 { head: std::mem::take(&mut self.seen), ended: false };
            }
        }
        match self.version {
            HttpVersion::Http2 => self.preface(bytes),
            HttpVersion::Http1 { ended: true, .. } => Ok(()),
            HttpVersion::Http1 { head, ended: false } => self.head(head, bytes),
        }
    }

    fn head(&mut self, before: usize, bytes: &[u8]) -> Result<(), Reject> {
        let mut head = before;
        for byte in bytes {
            head += 1;
            let is_long = head > HTTP1_HEAD;
            if is_long && self.verbs == GETS {
                return Err(Reject::Garbage);
            }
            // An empty line ends the head; hyper also accepts a bare LF. The rest of a long head is left to hyper,
            // which answers 431 at its own limit, as it does for later requests.
            let is_end = is_long || *byte == b'\n' && self.seen > 0;
            self.seen = match (byte, self.seen) {
                (b'\n', _) => 1,
                (b'\r', 1) => 2,
                _ => 0,
            };
            if is_end {
                self.has_opened(Opening::Http1);
                self.version = HttpVersion::Http1 { head, ended: true };
                return Ok(());
            }
        }
        self.version = HttpVersion::Http1 { head, ended: false };
        Ok(())
    }

    fn preface(&mut self, bytes: &[u8]) -> Result<(), Reject> {
        let rest = &PREFACE[self.seen..];
        let n = rest.len().min(bytes.len());
        if bytes[..n] != rest[..n] {
            return Err(if self.seen > 0 { Reject::Garbage } else { classify(bytes) });
        }
        self.seen += n;
        if self.seen == PREFACE.len() {
            self.has_opened(Opening::Http2);
        }
        Ok(())
    }
}

impl<IO> Prompt<IO> {
    /// Before a write: fails once an HTTP/1.1 connection's time limit has passed.
    fn poll_taken(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let (HttpVersion::Http1 { .. }, Some(waiting)) = (self.version, &mut self.waiting)
            && waiting.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Err(self.reject(Reject::Silent)));
        }
        Poll::Ready(Ok(()))
    }

    /// After a write: fails once an HTTP/1.1 client has read nothing for [`HTTP1_ANSWER`].
    fn unless_stalled<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() || self.version == HttpVersion::Http2 {
            self.stalled = None;
            return written;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(HTTP1_ANSWER)));
        ready!(stalled.as_mut().poll(cx));
        Poll::Ready(Err(self.reject(Reject::Silent)))
    }
}

/// Classifies first bytes that are not the HTTP/2 preface.
fn classify(bytes: &[u8]) -> Reject {
    const VERBS: [&[u8]; 6] = [b"GET ", b"POST", b"HEAD", b"PUT ", b"OPTI", b"CONN"];
    if bytes.starts_with(TLS) {
        Reject::Tls
    } else if VERBS.iter().any(|verb| bytes.starts_with(verb)) {
        Reject::Http1
    } else {
        Reject::Garbage
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for Prompt<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        if self.waiting.is_none() {
            return Pin::new(&mut self.io).poll_read(cx, buf);
        }
        if self.waiting.as_mut().is_some_and(|s| s.as_mut().poll(cx).is_ready()) {
            return Poll::Ready(Err(self.reject(Reject::Silent)));
        }
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        match self.check(&buf.filled()[before..]) {
            Ok(()) => Poll::Ready(Ok(())),
            Err(why) => {
                buf.set_filled(before);
                Poll::Ready(Err(self.reject(why)))
            }
        }
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for Prompt<IO> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_taken(cx))?;
        let written = Pin::new(&mut self.io).poll_write(cx, bytes);
        self.unless_stalled(cx, written)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_taken(cx))?;
        let written = Pin::new(&mut self.io).poll_flush(cx);
        self.unless_stalled(cx, written)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_taken(cx))?;
        let written = Pin::new(&mut self.io).poll_write_vectored(cx, bytes);
        self.unless_stalled(cx, written)
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

impl<IO: Connected> Connected for Prompt<IO> {
    type ConnectInfo = IO::ConnectInfo;
    fn connect_info(&self) -> Self::ConnectInfo {
        self.io.connect_info()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    const HEAD_END: &[u8] = b"\r\n\r\n";

    fn pair() -> (tokio::io::DuplexStream, Prompt<tokio::io::DuplexStream>, Arc<Rejects>) {
        let (client, server) = tokio::io::duplex(64);
        let rejects = Arc::new(Rejects::new("test"));
        (client, Prompt::new(server, FIRST_BYTES, rejects.clone()), rejects)
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_connection_is_cut_off() {
        let (mut client, mut server, rejects) = pair();
        client.write_all(b"PRI * ").await.expect("room");
        let error = server.read_exact(&mut [0; 24]).await.expect_err("a slow loris");
        assert_eq!((error.kind(), rejects.count(Reject::Silent)), (io::ErrorKind::TimedOut, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_preface_of_one_byte_a_second_is_cut_off() {
        let (mut client, mut server, _) = pair();
        let slow = async {
            for byte in PREFACE {
                client.write_all(&[*byte]).await.expect("room");
                // tidy: sleep: paused clock; the pace is what is tested
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        let mut preface = [0; 24];
        let reading = server.read_exact(&mut preface);
        let error =
            tokio::select! { read = reading => read.expect_err("too slow"), () = slow => panic!("taken") };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_has_spoken_may_be_silent() {
        let (mut client, mut server, _) = pair();
        client.write_all(PREFACE).await.expect("room");
        server.read_exact(&mut [0; 24]).await.expect("in time");
        let silent = tokio::time::timeout(FIRST_BYTES * 10, server.read_u8()).await;
        assert!(silent.is_err(), "still open");
    }

    fn get() -> (tokio::io::DuplexStream, Prompt<tokio::io::DuplexStream>, Arc<Rejects>) {
        let (client, server, rejects) = pair();
        (client, server.or_get(), rejects)
    }

    #[tokio::test(start_paused = true)]
    async fn a_get_passes_where_it_may_and_its_answer_is_not_waited_for_for_ever() {
        for pieces in
            [&["GET /livez HTTP/1.1\r\nhost: a\r\n\r\n"][..], &["G", "ET / HTTP/1.1\r", "\n\r", "\n"]]
        {
            let (mut client, mut server, rejects) = get();
            let all = pieces.concat();
            for piece in pieces {
                client.write_all(piece.as_bytes()).await.expect("room");
                let mut read = vec![0; piece.len()];
                server.read_exact(&mut read).await.expect("let through");
                assert_eq!(read, piece.as_bytes(), "of {all:?}");
            }
            // The answer does not fit, and nobody takes it.
            let answering = server.write_all(&[b'x'; 100]);
            let late = tokio::time::timeout(HTTP1_ANSWER * 2, answering).await.expect("cut off");
            assert_eq!(late.expect_err("not taken").kind(), io::ErrorKind::TimedOut);
            assert!(rejects.count(Reject::Silent) > 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_get_whose_head_does_not_end_is_cut_off() {
        let (mut client, mut server, rejects) = get();
        client.write_all(b"GET / HTTP/1.1\r\nhost:").await.expect("room");
        let error = server.read_exact(&mut [0; 64]).await.expect_err("slow");
        assert_eq!((error.kind(), rejects.count(Reject::Silent)), (io::ErrorKind::TimedOut, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_post_may_wait_for_its_answer_but_must_take_it() {
        let (mut client, server, rejects) = pair();
        let (tell, told) = std::sync::mpsc::channel();
        let mut server = server.or_post(move |opening| tell.send(opening).expect("heard"));
        for piece in ["P", "OST / HTTP/1.1\r\n", "\r\n"] {
            assert!(told.try_recv().is_err(), "before {piece:?}");
            client.write_all(piece.as_bytes()).await.expect("room");
            server.read_exact(&mut vec![0; piece.len()]).await.expect("let through");
        }
        assert_eq!(told.try_recv(), Ok(Opening::Http1));
        assert!(tokio::time::timeout(HTTP1_ANSWER * 6, server.read_u8()).await.is_err(), "still open");
        server.write_all(&[b'x'; 64]).await.expect("it fits");
        let late = tokio::time::timeout(HTTP1_ANSWER * 2, server.write_all(b"x")).await.expect("cut off");
        assert_eq!(
            (late.expect_err("not taken").kind(), rejects.count(Reject::Silent)),
            (io::ErrorKind::TimedOut, 1)
        );
    }

    #[tokio::test]
    async fn a_first_request_gets_as_far_as_a_later_one() {
        let long = format!("POST / HTTP/1.1\r\ncookie: {}\r\n\r\n", "x".repeat(HTTP1_HEAD));
        for head in
            ["PUT / HTTP/1.1\r\n\r\n", "DELETE / HTTP/1.1\r\n\r\n", "\r\nPOST / HTTP/1.1\r\n\r\n", &long]
        {
            let (_client, server, _) = pair();
            let mut server = server.or_post(drop);
            assert_eq!(server.check(head.as_bytes()), Ok(()), "{head:.20}");
            assert!(server.waiting.is_none(), "{head:.20}");
        }
    }

    #[tokio::test]
    async fn the_end_of_a_head_is_found_and_too_long_ones_are_refused() {
        let (_client, mut server, _) = get();
        let long = [b"GET / HTTP/1.1\r\na: ".to_vec(), vec![b'b'; HTTP1_HEAD]].concat();
        assert_eq!(server.check(&long), Err(Reject::Garbage));
        let (_client, mut server, _) = get();
        let ended = [&long[..], HEAD_END].concat();
        assert_eq!(server.check(&ended), Err(Reject::Garbage), "its end in the same read changes nothing");
        let (_client, mut server, _) = get();
        let fits = [&long[..HTTP1_HEAD - HEAD_END.len()], HEAD_END, &long].concat();
        assert_eq!(server.check(&fits), Ok(()), "what follows a head is not counted");
        for (head, is_whole) in [("\r\n\r\r\n\r\n", true), ("\na: b\n\n", true), ("\r\n\r\r\n", false)] {
            let (_client, mut server, _) = get();
            assert_eq!(server.check(format!("GET / HTTP/1.1{head}").as_bytes()), Ok(()));
            assert_matches!(server.version, HttpVersion::Http1 { ended, .. } if ended == is_whole,
                "{head:?}"
            );
        }
        let (_client, mut server, _) = get();
        assert_eq!(server.check(b"POST / HTTP/1.1\r\n"), Err(Reject::Http1), "only GET and HEAD");
        assert_eq!(server.check(b""), Ok(()));
        assert_eq!(server.version, HttpVersion::Http2);
    }

    #[tokio::test]
    async fn whoever_speaks_something_else_is_cut_off_at_once_and_named() {
        for (said, wanted) in [
            (&[0x16, 3, 1, 0, 200, 1][..], Reject::Tls),
            (b"GET / HTTP/1.1\r\n", Reject::Http1),
            (b"\0\0\0\0", Reject::Garbage),
            (b"PRI * HTTP/9", Reject::Garbage),
        ] {
            let (mut client, mut server, rejects) = pair();
            client.write_all(said).await.expect("room");
            let error = server.read_exact(&mut [0; 24]).await.expect_err("no HTTP/2");
            assert_eq!((error.to_string(), rejects.count(wanted)), (wanted.to_string(), 1));
        }
    }
}
