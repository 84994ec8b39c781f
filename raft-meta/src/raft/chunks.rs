//! A snapshot on the wire: the bytes of a snapshot file, in chunks. They are read and stored on threads of their own, a
//! few at a time, so memory does not grow with the store, and only silence ends a transfer (S3).

use std::{
    io::{self, Read as _, Write as _},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use millet_proto::wire::SnapshotChunk;
use tokio::{
    sync::{mpsc, oneshot},
    time::{MissedTickBehavior, interval, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::{
    files::{FOOT, foot, head, parse_head},
    snapshots::{SnapshotData, SnapshotReader, Snapshots, Transfer},
};
use crate::{group::Applied, state::Staging};

/// Bytes in one chunk.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;
/// Chunks that wait for the network or the disk.
pub(crate) const QUEUED_CHUNKS: usize = 4;
/// The time between two chunks: 64 MiB a second leave disk and network to the saves.
const PACE: Duration = Duration::from_micros(3906);
/// A transfer is given up after so long without a chunk.
pub(super) const SILENCE: Duration = Duration::from_secs(120);
/// How often a receiver logs its progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Slows a stream of chunks down to [`PACE`].
pub(crate) fn paced<T: Send>(chunks: impl Stream<Item = T> + Send) -> impl Stream<Item = T> + Send {
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    chunks.zip(stream::poll_fn(move |cx| pace.poll_tick(cx).map(Some))).map(|(chunk, _)| chunk)
}

/// The chunks of a content, which is opened when the first is asked for. After an error they end without a last one.
pub(super) fn send(
    snapshots: Arc<Snapshots>,
    transfer: &Arc<Transfer>,
    open: impl FnOnce(&Snapshots) -> io::Result<SnapshotReader> + Send + 'static,
) -> stream::BoxStream<'static, SnapshotChunk> {
    let warn = |error: io::Error| tracing::warn!(%error, "a snapshot could not be read for another member");
    let lender = Arc::clone(&snapshots);
    let begin = async move {
        let ((to, chunks), threads) = (mpsc::channel(QUEUED_CHUNKS), Arc::clone(&snapshots.threads));
        let body = async move { async { read(open(&snapshots)?, to).await }.await.unwrap_or_else(warn) };
        threads.drive("snapshot-out", Box::pin(body)).unwrap_or_else(warn);
        ReceiverStream::new(chunks)
    };
    let transfer = Arc::downgrade(transfer);
    let count = move |chunk: &SnapshotChunk| {
        lender.was_lent.fetch_or(chunk.last, Relaxed);
        if let Some(transfer) = transfer.upgrade() {
            transfer.sent_bytes.fetch_add(chunk.data.len() as u64, Relaxed);
        }
    };
    paced(stream::once(begin).flatten()).inspect(count).boxed()
}

async fn read(mut content: SnapshotReader, to: mpsc::Sender<SnapshotChunk>) -> io::Result<()> {
    let (mut data, mut len, mut hash) = (head(&content.applied).to_vec(), 0, Xxh3::new());
    loop {
        data.reserve(CHUNK_BYTES);
        let last = (&mut content.reader).take(CHUNK_BYTES as u64).read_to_end(&mut data)? < CHUNK_BYTES;
        hash.update(&data);
        len += data.len() as u64;
        if last {
            data.extend(foot(len, hash.digest()));
        }
        let (crc, data) = (checksum(&data), std::mem::take(&mut data).into());
        if to.send(SnapshotChunk { data, last, crc, ..SnapshotChunk::default() }).await.is_err() || last {
            return Ok(());
        }
    }
}

/// The checksum of a chunk on the wire: the low half of xxh3-64.
#[expect(clippy::cast_possible_truncation, reason = "the low half is the checksum")]
fn checksum(data: &[u8]) -> u32 {
    xxh3_64(data) as u32
}

/// Stores chunks in a temporary file, or, with `may_stage`, in a second engine if the engine has checkpoints.
pub(super) async fn receive(
    snapshots: &Arc<Snapshots>,
    may_stage: bool,
    mut chunks: impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin,
) -> Result<(Applied, SnapshotData), Status> {
    let failed = |error: io::Error| Status::internal(error.to_string());
    let ((to, pieces), (done, stored)) = (mpsc::channel(QUEUED_CHUNKS), oneshot::channel());
    let into = Arc::clone(snapshots);
    let body = async move { drop(done.send(store(&into, may_stage, pieces).await)) };
    snapshots.threads.drive("snapshot-in", Box::pin(body)).map_err(failed)?;
    let (mut received_bytes, mut reports) = (0, interval(REPORT_INTERVAL));
    reports.reset();
    loop {
        let chunk = timeout(SILENCE, chunks.next()).await.ok().flatten();
        let chunk = chunk.ok_or_else(|| Status::aborted("the snapshot ended early"))??;
        if checksum(&chunk.data) != chunk.crc {
            return Err(Status::data_loss("a piece of the snapshot was damaged on its way"));
        }
        received_bytes += chunk.data.len() as u64;
        if reports.tick().now_or_never().is_some() {
            tracing::info!(received_bytes, "a snapshot is coming from another member");
            reports.reset();
        }
        if to.send(chunk.data).await.is_err() || chunk.last {
            break;
        }
    }
    drop(to);
    let stored = stored.await.map_err(|_| Status::internal("the snapshot's thread has panicked"))?;
    stored.inspect_err(|error| tracing::warn!(%error, "a snapshot could not be stored")).map_err(failed)
}

/// Pieces that end early fail the check at the end, and what was written is removed.
async fn store(
    snapshots: &Snapshots,
    may_stage: bool,
    mut pieces: mpsc::Receiver<Bytes>,
) -> io::Result<(Applied, SnapshotData)> {
    if let Some(engine) = snapshots.engine.as_ref().filter(|_| may_stage) {
        return stage(engine.stage()?, pieces).await;
    }
    let mut out = snapshots.files.incoming()?;
    while let Some(piece) = pieces.recv().await {
        out.write_all(&piece)?;
    }
    out.finish().map(|file| (file.applied().clone(), SnapshotData::File(file)))
}

async fn stage(
    mut staging: Staging,
    mut pieces: mpsc::Receiver<Bytes>,
) -> io::Result<(Applied, SnapshotData)> {
    let broken = || io::Error::new(io::ErrorKind::InvalidData, "the snapshot is not whole");
    let first = pieces.recv().await.ok_or_else(broken)?;
    let (applied, head_bytes) = parse_head(&first).ok_or_else(broken)?;
    let (mut held, mut len, mut hash) =
        (BytesMut::from(&first[head_bytes..]), head_bytes as u64, Xxh3::new());
    hash.update(&first[..head_bytes]);
    loop {
        // The last bytes may be the foot.
        let content = held.split_to(held.len().saturating_sub(FOOT as usize));
        hash.update(&content);
        len += content.len() as u64;
        staging.write_all(&content)?;
        let Some(piece) = pieces.recv().await else { break };
        held.extend_from_slice(&piece);
    }
    if held != foot(len, hash.digest()) {
        return Err(broken());
    }
    staging.finish()?;
    Ok((applied, SnapshotData::Staged(staging.into())))
}
