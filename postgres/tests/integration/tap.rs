//! Pauses a node in the middle of sending a statement.

use std::{io, sync::Arc};

use millet_postgres::{Deps, Socket};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream},
    sync::Semaphore,
};

use crate::rig::{PATIENCE, deps};

/// More than any statement of these tests, so that each is read whole.
const BUFFER_BYTES: usize = 1 << 20;

/// Holds back the end of the statements that call a procedure, and reads nothing from their connections meanwhile.
pub struct Tap {
    procedure: &'static str,
    held_bytes: usize,
    pauses: Semaphore,
    passes: Semaphore,
}

impl Tap {
    pub fn new(procedure: &'static str, held_bytes: usize) -> (Arc<Self>, Deps) {
        let tap =
            Arc::new(Self { procedure, held_bytes, pauses: Semaphore::new(0), passes: Semaphore::new(0) });
        let (mut deps, own) = (deps(), tap.clone());
        let dial = deps.dial;
        deps.dial = Arc::new(move |address| {
            let (server, tap) = (dial(address), own.clone());
            Box::pin(async move {
                let (near, far) = tokio::io::duplex(BUFFER_BYTES);
                tokio::spawn(tap.relay(far, server.await?));
                Ok(Box::new(near) as Box<dyn Socket>)
            })
        });
        (tap, deps)
    }

    pub async fn paused(&self, count: u32) {
        let pauses = tokio::time::timeout(PATIENCE, self.pauses.acquire_many(count)).await;
        pauses.expect("the statement comes").expect("it is open").forget();
    }

    pub fn pass(&self, count: usize) {
        self.passes.add_permits(count);
    }

    async fn relay(self: Arc<Self>, mut node: DuplexStream, mut server: Box<dyn Socket>) -> io::Result<()> {
        let (mut up, mut down) = (vec![0; BUFFER_BYTES], vec![0; BUFFER_BYTES]);
        loop {
            let (sent, answered) = tokio::select! {
                count = node.read(&mut up) => (count?, 0),
                count = server.read(&mut down) => (0, count?),
            };
            if sent + answered == 0 {
                return Ok(());
            }
            node.write_all(&down[..answered]).await?;
            let mut rest = &up[..sent];
            if String::from_utf8_lossy(&rest[..sent.min(100)]).contains(self.procedure) {
                server
                    .write_all(rest.split_off(..sent.saturating_sub(self.held_bytes)).expect("a part"))
                    .await?;
                self.pauses.add_permits(1);
                self.passes.acquire().await.expect("it is open").forget();
            }
            server.write_all(rest).await?;
        }
    }
}
