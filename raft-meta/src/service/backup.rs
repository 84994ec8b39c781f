//! Backs up a running cluster, as of a moment after the request arrived. Both groups are fixed first, and a
//! slow receiver costs disk, not memory. `state` goes first, so that `meta` knows every session that `state` names.

use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use millet_core::world::Threads;
use millet_proto::{
    backup::Writer,
    wire::{BackupHeader, BackupMember, BackupPiece, BackupSection},
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::{
    log::GroupId,
    member::{META, Running, STATE, Step, group_name},
    raft::{CHUNK_BYTES, QUEUED_CHUNKS, SnapshotReader, paced},
};

/// How long this member may take to catch up with a group's leader.
const CAUGHT_UP: Duration = Duration::from_secs(10);
/// The polling interval while it catches up.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

type Piece = Result<BackupPiece, Status>;

/// Takes a backup, after both groups have confirmed their commit index.
pub(super) async fn backup(
    running: Arc<Running>,
    threads: &dyn Threads,
    taken_ms: u64,
) -> Result<BoxStream<'static, Piece>, Status> {
    let permit = Arc::clone(&running.backups).try_acquire_owned().map_err(|_| {
        Status::unavailable("this member is making a backup; wait for its end, or ask another member")
    })?;
    let failed = |e: io::Error| Status::internal(format!("no backup: {e}"));
    caught_up(&running, STATE).await?;
    let state = running.state.copy().await.map_err(failed)?;
    caught_up(&running, META).await?;
    let meta = running.meta.copy().await.map_err(failed)?;
    let members = running.local_view(META).nodes.into_iter();
    let header = BackupHeader {
        cluster: running.cluster.to_string(),
        member: running.member,
        taken_ms,
        members: members.map(|n| BackupMember { id: n.id, addr: n.addr }).collect(),
        version: env!("CARGO_PKG_VERSION").into(),
    };
    let (to, pieces) = mpsc::channel(QUEUED_CHUNKS);
    let work = move || {
        let _one = permit;
        if let Err(e) = write(&header, [(STATE, state), (META, meta)], &to) {
            // An error means that the receiver has gone.
            let _ = to.blocking_send(Err(Status::internal(format!("the backup is not whole: {e}"))));
        }
    };
    threads.spawn("backup", Box::new(work)).map_err(failed)?;
    Ok(paced(ReceiverStream::new(pieces)).boxed())
}

/// Waits until this member has applied everything that was committed when it was asked.
pub(super) async fn caught_up(running: &Running, group: GroupId) -> Result<(), Status> {
    let unavailable =
        |why: String| Status::unavailable(format!("group {}: {why}; repeat", group_name(group)));
    let upto = running.step(group, Step::Read).await.map_err(unavailable)?.applied;
    let caught_up = async {
        while running.local_view(group).applied < upto {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(CAUGHT_UP, caught_up)
        .await
        .map_err(|_| unavailable(format!("member {} is far behind; ask another", running.member)))
}

fn write(
    header: &BackupHeader,
    groups: [(GroupId, SnapshotReader); 2],
    to: &mpsc::Sender<Piece>,
) -> io::Result<()> {
    let total_bytes = groups.iter().map(|(_, copy)| copy.bytes).sum();
    let mut backup = Writer::new(Sender { to, total_bytes, piece: Vec::with_capacity(CHUNK_BYTES) }, header)?;
    for (group, mut copy) in groups {
        let section =
            BackupSection { group: group.0, name: group_name(group).into(), index: copy.applied.index };
        backup.section(&section)?;
        io::copy(&mut copy.reader, &mut backup)?;
        backup.end_section()?;
    }
    backup.finish().map(|_| ())
}

/// Sends the written bytes in pieces. Blocks for a slow receiver.
struct Sender<'a> {
    to: &'a mpsc::Sender<Piece>,
    total_bytes: u64,
    piece: Vec<u8>,
}

impl Write for Sender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let n = bytes.len().min(CHUNK_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..n]);
        if self.piece.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.piece.is_empty() {
            return Ok(());
        }
        let data = Bytes::from(std::mem::replace(&mut self.piece, Vec::with_capacity(CHUNK_BYTES)));
        let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the receiver has gone");
        self.to.blocking_send(Ok(BackupPiece { data, total_bytes: self.total_bytes })).map_err(gone)
    }
}
