//! Takes one base. A member's backup is checked, encrypted and stored part by part, so memory does not grow with it.

use std::{
    io::{self, Read, Write},
    time::Duration,
};

use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, stream};
use millet_core::world::Entropy as _;
use millet_proto::{
    backup::Reader,
    wire::{BackupPiece, LogPosition},
};
use millet_world::OsEntropy;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use super::{Backup, Run, reason};
use crate::{
    error::Error,
    keys::Recipients,
    names::{self, Base},
};

const PART_BYTES: usize = 8 << 20;
/// A member on sled first writes a copy of its store.
const BEGIN_WITHIN: Duration = Duration::from_secs(3600);
/// The longest wait for its next bytes.
const STALL_LIMIT: Duration = Duration::from_secs(600);
/// The base is given up if a part is not stored by then, because its member keeps a copy meanwhile (A1).
const PART_WITHIN: Duration = Duration::from_secs(120);

impl Run<'_> {
    /// Asks the members in turn, until one begins a backup. The last comes first, because the log comes from the first.
    pub(super) async fn take_base(&self) -> Result<Base, Error> {
        let mut reasons = Vec::new();
        for address in self.archiver.members.addresses().iter().rev() {
            let asked = Instant::now();
            match timeout(BEGIN_WITHIN, self.archiver.members.backup(address, self.cluster.clone())).await {
                Ok(Ok(backup)) => return self.upload(backup, asked.elapsed()).await,
                Ok(Err(status)) => reasons.push(reason(address, &status)),
                Err(_) => reasons.push(format!("{address}: it begins no backup")),
            }
        }
        Err(Error::Refused(reasons.join("; ")))
    }

    /// The member has fixed what the backup holds within `took` of the time in its header.
    async fn upload(&self, mut backup: Backup, took: Duration) -> Result<Base, Error> {
        let first = next(&mut backup).await?.unwrap_or_default();
        let taken_ms = Reader::new(&first[..]).map_err(io::Error::from)?.header().taken_ms;
        let (at_ms, id) = (taken_ms + took.as_millis() as u64 + 1, OsEntropy::default().next_u64());
        let mut backup =
            stream::iter([Ok(BackupPiece { data: first, total_bytes: 0 })]).chain(backup).boxed_local();
        let ((to_check, plain), (to_store, mut parts)) = (mpsc::channel(4), mpsc::channel(1));
        let recipients = self.archiver.settings.recipients.clone();
        let checked = tokio::task::spawn_blocking(move || check_and_encrypt(plain, &recipients, to_store));
        let receive = async move {
            while let Some(bytes) = next(&mut backup).await? {
                if to_check.send(bytes).await.is_err() {
                    break;
                }
            }
            Ok::<_, Error>(())
        };
        let store = async move {
            let (mut checksums, mut bytes) = (Vec::new(), 0);
            while let Some(part) = parts.recv().await {
                self.put_soon(&names::part((at_ms, id), checksums.len()), &part).await?;
                checksums.push(format!("{}\n", names::checksum(&part)));
                bytes += part.len() as u64;
            }
            Ok((Bytes::from(checksums.concat()), bytes))
        };
        let ((), (list, bytes)) = futures::future::try_join(receive, store).await?;
        let last = checked.await.map_err(io::Error::other)??;
        let base = Base { at_ms, id, last, bytes, checksum: names::checksum(&list) };
        self.wait_for_log(at_ms).await;
        self.put_soon(&base.name(), &list).await.map(|()| base)
    }

    async fn put_soon(&self, name: &str, bytes: &Bytes) -> Result<(), Error> {
        let began = Instant::now();
        while let Err(error) = self.bucket.put(name, bytes.clone()).await {
            if began.elapsed() >= PART_WITHIN {
                return Err(error);
            }
            self.archiver.pause_after("a part of a base is not stored", &error).await;
        }
        self.archiver.figures.note_written(bytes.len());
        Ok(())
    }
}

async fn next(backup: &mut Backup) -> Result<Option<Bytes>, Error> {
    let piece = timeout(STALL_LIMIT, backup.next()).await;
    let piece = piece.map_err(|_| Error::Refused("the member sends nothing any more".into()))?.transpose();
    Ok(piece.map_err(|status| Error::Refused(reason("the member", &status)))?.map(|piece| piece.data))
}

/// Returns the last entries of a whole backup.
fn check_and_encrypt(
    plain: mpsc::Receiver<Bytes>,
    recipients: &Recipients,
    parts: mpsc::Sender<Bytes>,
) -> io::Result<LogPosition> {
    let mut parts = Parts { part: Vec::new(), to: parts };
    let indexes = recipients.encrypt(&mut parts, |copy| {
        let (mut backup, mut indexes) =
            (Reader::new(Tee { from: plain, unread: Bytes::new(), copy })?, Vec::new());
        while let Some(section) = backup.next_section()? {
            indexes.push(section.index);
        }
        Ok(indexes)
    })?;
    parts.send()?;
    let [state, meta] = indexes[..] else {
        return Err(io::Error::other("it has other groups; upgrade milletctl"));
    };
    Ok(LogPosition { state, meta })
}

/// Copies what is read.
struct Tee<'a> {
    from: mpsc::Receiver<Bytes>,
    unread: Bytes,
    copy: &'a mut dyn Write,
}

impl Read for Tee<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let Some(next) = self.from.blocking_recv() else { return Ok(0) };
            self.copy.write_all(&next)?;
            self.unread = next;
        }
        let count = into.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut into[..count]);
        Ok(count)
    }
}

/// Cuts what is written into parts.
struct Parts {
    part: Vec<u8>,
    to: mpsc::Sender<Bytes>,
}

impl Parts {
    fn send(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        self.to.blocking_send(part.into()).map_err(|_| io::Error::other("the upload has ended"))
    }
}

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == PART_BYTES {
            self.send()?;
        }
        let count = bytes.len().min(PART_BYTES - self.part.len());
        self.part.reserve_exact(PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
