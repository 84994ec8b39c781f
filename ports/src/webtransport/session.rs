//! The HTTP/3 side of a connection (draft-ietf-webtrans-http3): one session, in which the client opens one stream.
//!
//! Other streams are never read. Flow control bounds what waits in them.

use std::{io, pin::pin, time::Duration};

use futures::future::{Either, select};
use quinn::{Connecting, Connection, RecvStream, SendStream};
use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};
use web_transport_proto::{ConnectRequest, ConnectResponse, Frame, Settings, VarInt};

use crate::webtransport::socket::{SessionDatagrams, SessionStream};

/// RFC 9114, section 8.1.
const H3_NO_ERROR: u32 = 0x100;
/// Closing drops what the client has not read. So after a farewell, the client has this long to close first.
const LINGER: Duration = Duration::from_secs(2);
/// Connections that linger at a time, since they may have no seat any more. Others close at once.
pub(crate) const MOST_LINGERING: usize = 2048;
/// What a client may send on its request's stream, which carries nothing but the session's end. More ends it too.
const CAPSULE_BYTES: usize = 16 * 1024;

pub(crate) struct Opened {
    pub(crate) session: Session,
    pub(crate) stream: SessionStream,
    pub(crate) datagrams: SessionDatagrams,
    pub(crate) origin: Option<String>,
    pub(crate) host: String,
}

pub(crate) struct Session {
    connection: Connection,
    request: RecvStream,
    /// Resolves when the gateway has written all, and fails if it drops the stream before that.
    finished: oneshot::Receiver<()>,
    /// The end of the control stream or of the response would end the session.
    _open: [SendStream; 2],
}

/// Accepts any origin: a page cannot read an HTTP refusal, so the gateway refuses with a farewell.
///
/// Cancel safety: dropping the future closes the connection.
pub(crate) async fn open(connecting: Connecting) -> io::Result<Opened> {
    let connection = connecting.await?;
    let (mut control, mut settings) = (connection.open_uni().await?, Settings::default());
    settings.enable_webtransport(1);
    settings.write(&mut control).await.map_err(io::Error::other)?;
    let (mut response, mut request) = connection.accept_bi().await?;
    let head = ConnectRequest::read(&mut request).await.map_err(io::Error::other)?;
    ConnectResponse::new(http::StatusCode::OK).write(&mut response).await.map_err(io::Error::other)?;

    let (id, (send, mut receive)) = (u64::from(request.id()), connection.accept_bi().await?);
    for expected in [Frame::WEBTRANSPORT.0.into_inner(), id] {
        if VarInt::read(&mut receive).await.map_err(io::Error::other)?.into_inner() != expected {
            return Err(io::Error::other("its second stream does not belong to its session"));
        }
    }
    let (on_finish, finished) = oneshot::channel();
    Ok(Opened {
        stream: SessionStream { send, receive, on_finish: Some(on_finish) },
        datagrams: SessionDatagrams::new(connection.clone()),
        session: Session { connection, request, finished, _open: [control, response] },
        origin: head
            .headers
            .get("origin")
            .map(|origin| String::from_utf8_lossy(origin.as_bytes()).into_owned()),
        host: head.url.authority().to_owned(),
    })
}

impl Session {
    /// Closes the connection when the client or the gateway is done with it.
    pub(crate) async fn run(mut self, lingering: &Semaphore) {
        let client_closed = pin!(async {
            let mut bytes = 0;
            while bytes < CAPSULE_BYTES
                && let Ok(Some(chunk)) = self.request.read_chunk(CAPSULE_BYTES, true).await
            {
                bytes += chunk.bytes.len();
            }
        });
        if let Either::Left((Ok(()), client_closed)) = select(&mut self.finished, client_closed).await
            && let Ok(_permit) = lingering.try_acquire()
        {
            let _late = timeout(LINGER, client_closed).await;
        }
        self.connection.close(H3_NO_ERROR.into(), b"");
    }
}
