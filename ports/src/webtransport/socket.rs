//! A session's stream and datagrams, as the gateway uses them.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use millet_edge::listen::Datagrams;
use quinn::{Connection, RecvStream, SendStream};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};
use web_transport_proto::VarInt;

/// What a datagram begins with (RFC 9297, section 2.1). The session's request is always the client's first stream.
const QUARTER_STREAM_ID: u8 = 0;

pub(crate) struct SessionStream {
    pub(crate) send: SendStream,
    pub(crate) receive: RecvStream,
    pub(crate) on_finish: Option<oneshot::Sender<()>>,
}

pub(crate) struct SessionDatagrams {
    connection: Connection,
    incoming: BoxStream<'static, Bytes>,
}

impl AsyncRead for SessionStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        AsyncRead::poll_read(Pin::new(&mut self.receive), cx, to)
    }
}

impl AsyncWrite for SessionStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        AsyncWrite::poll_write(Pin::new(&mut self.send), cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(on_finish) = self.on_finish.take() {
            let _closed = on_finish.send(());
        }
        Pin::new(&mut self.send).poll_shutdown(cx)
    }
}

impl SessionDatagrams {
    pub(crate) fn new(connection: Connection) -> Self {
        let incoming = stream::unfold(connection.clone(), |connection| async move {
            let datagram = connection.read_datagram().await.ok()?;
            Some((datagram, connection))
        });
        Self { connection, incoming: incoming.fuse().boxed() }
    }
}

impl Datagrams for SessionDatagrams {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Bytes> {
        let Some(mut datagram) = ready!(self.incoming.poll_next_unpin(cx)) else { return Poll::Pending };
        let is_ours =
            VarInt::decode(&mut datagram).is_ok_and(|id| id.into_inner() == u64::from(QUARTER_STREAM_ID));
        // The gateway counts an empty one against the rate, and refuses it.
        Poll::Ready(if is_ours { datagram } else { Bytes::new() })
    }

    fn send(&mut self, datagram: &[u8]) {
        let _also_on_the_stream =
            self.connection.send_datagram([&[QUARTER_STREAM_ID][..], datagram].concat().into());
    }
}
