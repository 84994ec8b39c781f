//! The session keeper's client. It has its own connections, and no queue, batching or retries: the keeper decides when
//! to resend and to which member (R5).

use std::{sync::Arc, time::Duration};

use millet_core::{
    links::{LinkReport, Standing},
    model::{Keepalive, KeepaliveAnswer, OpenSession, OpenedSession},
};
use millet_proto::wire::{self, meta_client::MetaClient as Wire};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    MetaError,
    channels::{Channels, Failure, never_connected},
};
use crate::{
    Dial,
    raft::connection::{now, watching},
};

/// The timeout of a keepalive. The keeper has resent it to every member long before.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout per member for opening a session, which needs a commit.
const OPEN: Duration = Duration::from_millis(1500);

/// A connection is replaced if a keepalive has no answer for this part of the TTL, well before the session freezes (N6).
const PATIENCE_IN_TTL: u32 = 5;
/// The longest such time. It is below the keepalive's own timeout.
const PATIENCE: Duration = Duration::from_millis(800);

/// Passes a node's report to its keepalives, and the leader's answer back (N3, N4).
#[derive(Debug, Default)]
pub struct LinkExchange {
    report: Mutex<Option<LinkReport>>,
    standing: watch::Sender<Option<Standing>>,
}

impl LinkExchange {
    /// Keepalives carry this report from now on.
    pub fn report(&self, report: LinkReport) {
        *self.report.lock() = Some(report);
    }

    /// The standing in the last answer. An older build gives none.
    pub fn standings(&self) -> watch::Receiver<Option<Standing>> {
        self.standing.subscribe()
    }
}

/// The session keeper's client of the members. Its connections live on the runtime that first uses them.
pub struct KeeperClient {
    channels: Channels,
    patience: Mutex<Duration>,
    links: Arc<LinkExchange>,
}

impl KeeperClient {
    /// Connects when first used.
    pub fn new(cluster: &str, members: &[String], dial: Dial) -> Self {
        Self {
            channels: Channels::new(cluster, members, dial),
            patience: PATIENCE.into(),
            links: Arc::default(),
        }
    }

    /// Its keepalives carry the reports of `links`.
    #[doc(hidden)]
    #[must_use]
    pub fn reporting(self, links: Arc<LinkExchange>) -> Self {
        Self { links, ..self }
    }

    /// Which member is thought to lead, by position.
    #[deprecated(note = "the keeper sends to every member")]
    pub fn likely_leader(&self) -> usize {
        self.channels.leader()
    }

    /// How many members can be addressed.
    pub fn members(&self) -> usize {
        self.channels.len()
    }

    /// Opens a session through whichever member leads; asks each member once. Repeating with the same
    /// incarnation and attempt is harmless (R7).
    ///
    /// Cancel safety: dropped, the session may have been opened; it expires by itself.
    pub async fn open(&self, open: OpenSession) -> Result<OpenedSession, MetaError> {
        let patience = PATIENCE.min(open.ttl / PATIENCE_IN_TTL);
        *self.patience.lock() = patience;
        let mut request = wire::OpenSessionRequest::from(open);
        request.cluster = self.channels.cluster.to_string();
        request.at = self.channels.dial.book().own();
        let mut why = Failure::NotDone("no metadata members are configured".into());
        for _ in 0..self.channels.len() {
            let (request, sent, member) = (request.clone(), now(), self.channels.leader());
            let answer = self.channels.ask(OPEN, async |way| Wire::new(way.channel).open(request).await);
            // The keeper gives up before the attempt does.
            match watching(answer, patience, || self.channels.pass_over(member, sent)).await {
                Ok(answer) => return answer.try_into().map_err(|e| Failure::unreadable(e).into()),
                Err(refused @ Failure::Refused(_)) => return Err(refused.into()),
                Err(failure) => why = failure,
            }
        }
        Err(why.into())
    }

    /// Sends a keepalive to one member, by position; it passes it on to the leader it knows.
    ///
    /// Cancel safety: dropped, the keepalive may still renew; the answer is lost.
    pub async fn keepalive(&self, member: usize, keepalive: Keepalive) -> Result<KeepaliveAnswer, MetaError> {
        let mut request = wire::KeepaliveRequest::from(keepalive);
        request.cluster = self.channels.cluster.to_string();
        request.at = self.channels.dial.book().own();
        request.links = self.links.report.lock().clone().map(Into::into);
        let (mut client, sent, patience) =
            (Wire::new(self.channels.channel(member)?), now(), *self.patience.lock());
        let answer = watching(client.keepalive(request), patience, || self.channels.replace_silent(sent));
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, answer).await.map_err(|_| Failure::late())?;
        if !answer.as_ref().is_err_and(never_connected) {
            self.channels.answered(member, sent);
        }
        let answer = answer.map_err(|status| Failure::of(&status))?.into_inner();
        let standing = answer.standing().into();
        self.links.standing.send_if_modified(|last| std::mem::replace(last, standing) != standing);
        answer.try_into().map_err(|e| Failure::unreadable(e).into())
    }
}
