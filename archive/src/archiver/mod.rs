//! The archiver. Three loops run side by side for one cluster:
//!
//! - `tail` reads the committed log from any member, and stores it piece by piece.
//! - `tail` also tells every member how far the archive is, so that each keeps the rest, and any of them can be lost.
//! - `bases` takes a base when none leads to the newest piece, or when the last is old. It then removes what has expired.
//!
//! The log is followed before a base begins, and is stored up to the base's time before the base is named. So every base
//! has its pieces. Everything that fails is tried again.

mod bases;
mod figures;
mod tail;
mod upload;

use std::{sync::Arc, time::Duration};

use futures::{future::LocalBoxFuture, stream::LocalBoxStream};
use millet_proto::wire::{BackupPiece, LogPiece, LogPosition, ReadLogRequest};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tonic::{Code, Status};

pub use self::figures::Figures;
use crate::{bucket::Bucket, error::Error, keys::Recipients, names};

/// Between two reads of the log, and between two tries.
const PERIOD: Duration = Duration::from_secs(1);
/// A member that takes longer is passed over.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// The bytes of a backup.
pub type Backup = LocalBoxStream<'static, Result<BackupPiece, Status>>;

/// How the archiver reaches the members' admin listeners.
pub trait Members {
    /// Of all members.
    fn addresses(&self) -> &[String];
    /// Calls `Members.ReadLog` there.
    fn read_log<'a>(
        &'a self,
        address: &'a str,
        request: ReadLogRequest,
    ) -> LocalBoxFuture<'a, Result<LogPiece, Status>>;
    /// Calls `Members.Backup` there.
    fn backup<'a>(&'a self, address: &'a str, cluster: String) -> LocalBoxFuture<'a, Result<Backup, Status>>;
}

/// What an operator chooses.
pub struct Settings {
    /// Names the archive to the members.
    pub url: String,
    /// Who can read it.
    pub recipients: Recipients,
    /// Moments of this age and younger can be restored.
    pub keep: Duration,
    /// Between two bases.
    pub base_every: Duration,
}

/// Writes an archive.
pub struct Archiver<'a> {
    /// Where the log comes from.
    pub members: &'a dyn Members,
    /// Where it goes.
    pub bucket: Bucket,
    /// How.
    pub settings: Settings,
    /// Takes the metrics.
    pub figures: Arc<Figures>,
    /// Takes a line for the operator.
    pub say: &'a dyn Fn(&str),
}

/// The archiver's work on one cluster.
struct Run<'a> {
    archiver: &'a Archiver<'a>,
    cluster: String,
    /// The cluster's folder.
    bucket: Bucket,
    /// The last entries that are stored. `None` until that is known.
    stored: Mutex<Option<LogPosition>>,
    /// Notified when the first piece after a start or a gap is stored.
    has_begun: Notify,
    /// The time of a base that waits for the log. It is cleared when the stored pieces reach that time.
    awaited_ms: watch::Sender<Option<u64>>,
}

impl Archiver<'_> {
    /// Runs until the members refuse its token. If another cluster takes their place, it goes on in that one's folder.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn run(&self) -> Error {
        loop {
            let piece = match self.find_cluster().await {
                Ok(piece) => piece,
                Err(error @ Error::NotAllowed(_)) => return error,
                Err(error) => {
                    self.pause_after("no cluster is found", &error).await;
                    continue;
                }
            };
            let folder = names::folder(&piece.cluster, piece.generation);
            (self.say)(&format!("archiving the cluster {} into {folder}", piece.cluster));
            self.figures.begin_cluster();
            let (bucket, stored, has_begun) = (self.bucket.within(&folder), Mutex::default(), Notify::new());
            let awaited_ms = watch::Sender::new(None);
            let run = Run { archiver: self, cluster: piece.cluster, bucket, stored, has_begun, awaited_ms };
            tokio::select! {
                () = run.follow_log() => {}
                () = run.hold_log() => {}
                () = run.keep_bases() => {}
            }
        }
    }

    /// A piece without entries, from the first member that answers.
    async fn find_cluster(&self) -> Result<LogPiece, Error> {
        let (mut reasons, mut is_allowed) = (Vec::new(), true);
        for address in self.members.addresses() {
            match self.ask(address, ReadLogRequest { only_holds: true, ..Default::default() }).await {
                Ok(piece) => return Ok(piece),
                Err(status) => {
                    is_allowed &= !matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied);
                    reasons.push(reason(address, &status));
                }
            }
        }
        Err(if is_allowed {
            Error::Refused(reasons.join("; "))
        } else {
            Error::NotAllowed(reasons.join("; "))
        })
    }

    async fn ask(&self, address: &str, request: ReadLogRequest) -> Result<LogPiece, Status> {
        let request = ReadLogRequest { reader: names::checksum(self.settings.url.as_bytes()), ..request };
        let answer = tokio::time::timeout(ANSWER_WITHIN, self.members.read_log(address, request)).await;
        answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("it does not answer")))
    }

    /// Counts a failure, tells the operator now and then, and waits before the next try.
    async fn pause_after(&self, what: &str, error: &Error) {
        if self.figures.note_failure() {
            (self.say)(&format!("{what}, and it is tried again: {error}"));
        }
        tokio::time::sleep(PERIOD).await;
    }
}

fn reason(address: &str, status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => format!("{address}: it is no member, or its build has no archive; upgrade it"),
        _ => format!("{address}: {}", status.message()),
    }
}
