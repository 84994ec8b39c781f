//! The other clients: one per port, each on a connection of its own, calling all the time.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use tokio::{sync::watch, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::abuse::{
    call::{Connection, good, is_served},
    child::Target,
    timing::{LIMIT, SILENCE},
};

/// Between two calls of one of them.
const PACE: Duration = Duration::from_millis(10);

/// What they have seen.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// Calls answered, by port.
    pub served: [usize; 3],
    pub errors: Vec<String>,
    pub slowest: Duration,
}

/// They call until [`Others::end`].
pub struct Others {
    seen: watch::Receiver<Seen>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl Others {
    /// Starts one on each port, and waits until each has had so many answers, or one has failed.
    pub async fn start(target: &Target, answers: usize) -> Self {
        let (notes, mut seen) = watch::channel(Seen::default());
        let (mut tasks, stop) = (JoinSet::new(), CancellationToken::new());
        for (n, (port, addr)) in target.ports().into_iter().enumerate() {
            let (notes, stop) = (notes.clone(), stop.clone());
            tasks.spawn(async move {
                let served = |took| {
                    notes.send_modify(|seen| {
                        seen.served[n] += 1;
                        seen.slowest = seen.slowest.max(took);
                    });
                };
                if let Err(why) = calls(port, addr, stop, served).await {
                    notes.send_modify(|seen| seen.errors.push(format!("{port}: {why}")));
                }
            });
        }
        drop(
            seen.wait_for(|seen| !seen.errors.is_empty() || seen.served.iter().all(|n| *n >= answers)).await,
        );
        Self { seen, stop, tasks }
    }

    /// Waits for their calls in flight; what they have seen.
    pub async fn end(self) -> Seen {
        self.stop.cancel();
        self.tasks.join_all().await;
        self.seen.borrow().clone()
    }
}

async fn calls(
    port: &'static str,
    addr: SocketAddr,
    stop: CancellationToken,
    served: impl Fn(Duration),
) -> Result<(), String> {
    let (path, headers, message) = good(port);
    let (mut last_served, mut was_stalled) = (Instant::now(), false);
    let mut connection = Connection::open(addr).await?;
    loop {
        let start = Instant::now();
        let answer = connection.call(path, headers, message.clone()).await;
        was_stalled |= last_served.elapsed() >= SILENCE;
        if is_served(port, &answer) {
            served(start.elapsed());
            last_served = start;
        } else if answer.code.is_none() && was_stalled && last_served.elapsed() < LIMIT {
            // The node pings only after such a stall, and closes the connection if it reads the pong late.
            (connection, was_stalled) = (Connection::open(addr).await?, false);
            continue;
        } else {
            return Err(answer.short());
        }
        if tokio::time::timeout(PACE, stop.cancelled()).await.is_ok() {
            return Ok(());
        }
    }
}
