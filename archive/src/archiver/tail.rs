//! Follows the committed log, and has the members keep what is not stored yet (A1).

use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, future::join_all, stream::FuturesUnordered};
use millet_proto::wire::{LogPiece, LogPosition, ReadLogRequest};
use prost::Message as _;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{PERIOD, Run, reason};
use crate::{
    error::{Error, Time},
    names::{self, PIECE_MAGIC, Piece},
};

/// While no state changes, a piece is stored only so often. Each one costs a request to the storage.
const IDLE_PERIOD: Duration = Duration::from_secs(10);
/// The next member is asked as well if one has not answered by then. A machine that is lost answers nothing.
const HEDGE_AFTER: Duration = Duration::from_millis(1500);
/// How long members that do not answer are waited for, when all others lack the next entries.
const GAP_PATIENCE: Duration = Duration::from_secs(30);
/// How long a base waits for the log. Its member's clock may be far ahead of the others.
const LOG_PATIENCE: Duration = Duration::from_secs(60);

/// Why no member has given a piece.
struct NoPiece {
    reasons: Vec<String>,
    /// The members that no longer have the next entries.
    cut_count: usize,
}

impl Run<'_> {
    /// Ends if the members belong to another cluster, or refuse the token.
    pub(super) async fn follow_log(&self) {
        let (archiver, mut first) = (self.archiver, 0);
        let mut until_ms = loop {
            match self.resume().await {
                Ok(until_ms) => break until_ms,
                Err(error) => archiver.pause_after("the archive is not read", &error).await,
            }
        };
        let (mut last_stored, mut cut_since) = (None::<Instant>, None);
        loop {
            let (asked, after) = (Instant::now(), *self.stored.lock());
            let mut piece = match self.read(&mut first, after).await {
                Ok(piece) => piece,
                Err(NoPiece { cut_count, .. })
                    if cut_count == archiver.members.addresses().len()
                        || cut_count > 0 && cut_since.get_or_insert(asked).elapsed() >= GAP_PATIENCE =>
                {
                    (archiver.say)(&format!(
                        "gap: no member has the log after {} any more; a new base follows",
                        Time(until_ms)
                    ));
                    archiver.figures.note_gap();
                    (*self.stored.lock(), last_stored, cut_since) = (None, None, None);
                    continue;
                }
                Err(NoPiece { reasons, .. }) => {
                    match archiver.find_cluster().await {
                        Ok(piece) if piece.cluster != self.cluster => return,
                        Err(Error::NotAllowed(_)) => return,
                        _ => {
                            archiver
                                .pause_after("the log is not read", &Error::Refused(reasons.join("; ")))
                                .await
                        }
                    }
                    continue;
                }
            };
            // Members' clocks differ.
            (until_ms, cut_since) = (until_ms.max(piece.until_ms), None);
            piece.until_ms = until_ms;
            let (has_more, is_idle) = (piece.has_more, piece.state.is_empty() && !piece.has_more);
            let is_awaited = self.awaited_ms.borrow().is_some_and(|at_ms| at_ms <= until_ms);
            if !is_idle || is_awaited || last_stored.is_none_or(|stored| stored.elapsed() >= IDLE_PERIOD) {
                self.stored.lock().get_or_insert(piece.after.unwrap_or_default());
                self.store(piece).await;
                self.awaited_ms.send_if_modified(|at_ms| at_ms.take_if(|at_ms| *at_ms <= until_ms).is_some());
                if last_stored.replace(asked).is_none() {
                    self.has_begun.notify_one();
                }
            }
            if !has_more {
                archiver.figures.note_archived(asked);
                sleep_until(asked + PERIOD).await;
            }
        }
    }

    /// Waits until the stored pieces reach the time of a base. That time is only an upper bound, so a base that is ahead of
    /// the log would stand for a moment that it lacks entries of, and would show a gap before it.
    pub(super) async fn wait_for_log(&self, at_ms: u64) {
        self.awaited_ms.send_replace(Some(at_ms));
        drop(timeout(LOG_PATIENCE, self.awaited_ms.subscribe().wait_for(Option::is_none)).await);
    }

    /// Tells each member for ever where the archive ends, also while the storage is away.
    pub(super) async fn hold_log(&self) {
        let hold = async |address: &String| loop {
            let after = *self.stored.lock();
            let request =
                ReadLogRequest { cluster: self.cluster.clone(), after, only_holds: true, reader: 0 };
            // `follow_log` reports a member that is needed and does not answer.
            drop(self.archiver.ask(address, request).await);
            sleep(PERIOD).await;
        };
        join_all(self.archiver.members.addresses().iter().map(hold)).await;
    }

    /// Finds where an earlier archiver has stopped, and returns that time.
    async fn resume(&self) -> Result<u64, Error> {
        let base = self.bucket.bases().await?.into_iter().max_by_key(|base| base.at_ms);
        let mut pieces = self.bucket.pieces(base.map_or(0, |base| base.last.state)).await?;
        if pieces.is_empty() && base.is_some() {
            pieces = self.bucket.pieces(0).await?;
        }
        let last = pieces.into_iter().max_by_key(|piece| (piece.last.state, piece.last.meta, piece.until_ms));
        let end = last.map(|piece| (piece.last, piece.until_ms)).or(base.map(|base| (base.last, base.at_ms)));
        *self.stored.lock() = end.map(|(position, _)| position);
        Ok(end.map_or(0, |(_, until_ms)| until_ms))
    }

    /// Asks the member `first`, and then the others. `first` becomes the one that has answered.
    async fn read(&self, first: &mut usize, after: Option<LogPosition>) -> Result<LogPiece, NoPiece> {
        let addresses = self.archiver.members.addresses();
        let ask = |at: usize| {
            let request =
                ReadLogRequest { cluster: self.cluster.clone(), after, only_holds: false, reader: 0 };
            self.archiver.ask(&addresses[at], request).map(move |answer| (at, answer))
        };
        let mut unasked = (*first..addresses.len()).chain(0..*first);
        let (mut asked, mut failed) =
            (FuturesUnordered::new(), NoPiece { reasons: Vec::new(), cut_count: 0 });
        loop {
            asked.extend(unasked.next().map(ask));
            let (at, why) = match timeout(HEDGE_AFTER, asked.next()).await {
                Err(_) => continue,
                Ok(None) => return Err(failed),
                Ok(Some((at, Ok(piece)))) if piece.is_cut => {
                    failed.cut_count += 1;
                    (at, tonic::Status::not_found("it no longer has the next entries"))
                }
                Ok(Some((at, Ok(piece)))) => {
                    *first = at;
                    return Ok(piece);
                }
                Ok(Some((at, Err(status)))) => (at, status),
            };
            failed.reasons.push(reason(&addresses[at], &why));
        }
    }

    /// Tries until it is stored.
    async fn store(&self, piece: LogPiece) {
        let (after, last, until_ms) =
            (piece.after.unwrap_or_default(), names::end_of(&piece), piece.until_ms);
        let (plain, mut bytes) =
            (piece.encode_to_vec(), Vec::with_capacity(piece.encoded_len() * 101 / 100 + 4096));
        drop(piece);
        let written = self
            .archiver
            .settings
            .recipients
            .encrypt(&mut bytes, move |to| to.write_all(PIECE_MAGIC).and_then(|()| to.write_all(&plain)));
        written.expect("keys of one kind encrypt into memory");
        let (name, bytes) =
            (Piece { after, last, until_ms, checksum: names::checksum(&bytes) }.name(), Bytes::from(bytes));
        while let Err(error) = self.bucket.put(&name, bytes.clone()).await {
            self.archiver.pause_after("the log is not stored", &error).await;
        }
        self.archiver.figures.note_written(bytes.len());
        *self.stored.lock() = Some(last);
    }
}
