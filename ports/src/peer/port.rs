//! Sorts the peer port's connections by their first bytes. Call lanes go to the grains' threads, so no call changes
//! threads. gRPC connections stay on the I/O threads, where no turn can block them.

use std::{io, sync::Arc};

use futures::StreamExt as _;
use millet_world::{Accepted, Incoming, Listener};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use super::{
    Transport,
    framed::{LENGTH, PREFACE},
};
use crate::{grpc::FIRST_BYTES, listen::Port};

/// The backlog of each kind of connection. While turns block the grains' threads, every peer may redial all its lanes.
const WAITING: usize = 1024;
/// The largest hello. It is buffered here before the lane moves to the grains' threads.
const HELLO_BYTES: usize = 64 * 1024;

/// Connections that speak gRPC.
pub type Others = ReceiverStream<io::Result<Accepted>>;

impl Transport {
    /// Accepts connections until `stop`. Serves call lanes, and counts them in `port`. Returns the other connections,
    /// which the caller must serve with gRPC, including [`Transport::service`].
    pub fn listen(
        self: &Arc<Self>,
        listener: Box<dyn Listener>,
        port: &Port,
        stop: CancellationToken,
    ) -> Others {
        let ((to_lanes, lanes), (to_others, others)) = (mpsc::channel(WAITING), mpsc::channel(WAITING));
        // No concurrency limit, so a silent connection delays no other until it times out.
        let sorting = Incoming::new(listener).for_each_concurrent(None, move |accepted| {
            let (to_lanes, to_others) = (to_lanes.clone(), to_others.clone());
            async move {
                let (accepted, is_lane) = match accepted {
                    Ok(accepted) => classify(accepted).await,
                    Err(e) => return drop(to_others.send(Err(e)).await),
                };
                // If the receiver is gone or the lanes' backlog is full, the connection closes and the peer redials.
                if is_lane {
                    drop(to_lanes.try_send(accepted));
                } else {
                    drop(to_others.send(Ok(accepted)).await);
                }
            }
        });
        let sorting = async move {
            tokio::select! {
                () = sorting => {}
                () = stop.cancelled() => {}
            }
        };
        self.world.io.spawn("peer connections", Box::pin(sorting));
        let (me, port) = (self.clone(), port.clone());
        let taking = ReceiverStream::new(lanes)
            .for_each_concurrent(WAITING, move |accepted| me.clone().take_lane(port.count(accepted)));
        self.world.spawner.spawn("peer lanes", Box::pin(taking));
        others.into()
    }
}

/// Whether a connection is a call lane. Peeks at its first bytes without consuming them.
async fn classify(mut accepted: Accepted) -> (Accepted, bool) {
    let peeking = async {
        loop {
            if let Some(answer) = is_lane(accepted.first()) {
                return answer;
            }
            // The gRPC server will see the closed connection too.
            if !accepted.read_more().await.is_ok_and(|bytes| bytes > 0) {
                return false;
            }
        }
    };
    let answer = timeout(FIRST_BYTES, peeking).await;
    if answer.is_err() {
        accepted.was_silent(FIRST_BYTES);
    }
    (accepted, answer.unwrap_or(false))
}

/// Whether `first` holds a lane's preface and first frame. `None` if more bytes are needed.
fn is_lane(first: &[u8]) -> Option<bool> {
    let Some(frames) = first.strip_prefix(PREFACE) else {
        return (!PREFACE.starts_with(first)).then_some(false);
    };
    let (length, frame) = frames.split_first_chunk::<LENGTH>()?;
    let length = u32::from_be_bytes(*length) as usize;
    if length > HELLO_BYTES {
        return Some(false);
    }
    (frame.len() >= length).then_some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_says_so_is_a_lane_however_its_bytes_come() {
        let lane = [PREFACE, &[0, 0, 0, 5], b"hello"].concat();
        for bytes in 0..lane.len() {
            assert_eq!(is_lane(&lane[..bytes]), None, "{bytes} bytes");
        }
        assert_eq!(is_lane(&lane), Some(true));
        assert_eq!(is_lane(&[PREFACE, &[0, 1, 0, 1]].concat()), Some(false), "no hello is so long");
        assert_eq!(is_lane(b"P"), Some(false), "HTTP/2 begins with it");
        assert_eq!(is_lane(b"MILLET LAMP\r\n\r\n"), Some(false));
    }
}
