//! The keeper's record of the open session: keepalives sent and answered, the deadline, and the watch's lag. Pure.

use std::{collections::VecDeque, time::Duration};

use millet_core::{
    BootTime, Revision, SessionId,
    model::{Keepalive, KeepaliveAnswer, OpenedSession, Verdict},
};

use super::{HEDGE_AFTER, Report, rate::Rate};

/// Keepalives in a TTL.
const KEEPALIVES: u32 = 8;
/// The most keepalives whose first send time is kept. With eight a TTL, older ones could renew nothing.
const TRACKED_KEEPALIVES: usize = 16;
/// A lagging watch restarts after each such fraction of the TTL. That makes three restarts before the session is given
/// up: enough to find one good member among three.
pub(crate) const WATCH_TRIES: u32 = 4;
/// The shortest time between two sends. It limits the immediate resend after a `NotRenewed` (R22).
pub(crate) const MIN_SEND_INTERVAL: Duration = Duration::from_millis(20);

/// One opened session.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub(crate) struct LiveSession {
    pub(crate) id: SessionId,
    pub(crate) ttl: Duration,
    /// The latest number sent; 0: none.
    pub(crate) number: u64,
    /// The latest number answered (R22).
    pub(crate) heard: u64,
    /// First sends, oldest first; at most [`TRACKED_KEEPALIVES`].
    pub(crate) sent: VecDeque<(u64, BootTime)>,
    pub(crate) last_sent: BootTime,
    pub(crate) next_at: BootTime,
    pub(crate) hedge_at: BootTime,
    /// The newest keepalive has been hedged, or is about to be. Further failures do not bring that forward.
    pub(crate) hedged: bool,
    /// The local deadline (R9).
    pub(crate) until: BootTime,
    /// The member that answered last. It gets the next keepalive.
    pub(crate) preferred: usize,
    /// The last answer was `NotRenewed`.
    pub(crate) is_refused: bool,
    /// The answer before the last was `NotRenewed`.
    pub(crate) was_refused: bool,
    /// Revisions named in answers that the watch has not reached, and since when (R17).
    pub(crate) behind: VecDeque<(BootTime, Revision)>,
    /// The earliest time for the next restart of a lagging watch.
    pub(crate) restart_at: BootTime,
    pub(crate) rate: Rate,
}

impl LiveSession {
    pub(crate) fn new(opened: &OpenedSession, now: BootTime) -> Self {
        Self {
            id: opened.session,
            ttl: opened.ttl,
            number: 0,
            heard: 0,
            sent: VecDeque::new(),
            last_sent: now,
            next_at: now,
            hedge_at: BootTime::NEVER,
            hedged: false,
            until: BootTime(0),
            preferred: 0,
            is_refused: false,
            was_refused: false,
            behind: VecDeque::new(),
            restart_at: BootTime(0),
            rate: Rate::default(),
        }
    }

    pub(crate) fn first_send(&mut self, now: BootTime) {
        debug_assert!(self.sent.back().is_none_or(|(last, _)| *last < self.number), "keepalive numbers rise");
        if self.sent.len() == TRACKED_KEEPALIVES {
            self.sent.pop_front();
        }
        self.sent.push_back((self.number, now));
        self.last_sent = now;
        self.next_at = now.after(self.ttl / KEEPALIVES);
        self.hedge_at = now.after(HEDGE_AFTER);
        self.hedged = false;
    }

    pub(crate) fn keepalive(&self, report: Report) -> Keepalive {
        debug_assert!(self.heard <= self.number, "only a keepalive that was sent is heard");
        Keepalive {
            session: self.id,
            number: self.number,
            heard: self.heard,
            revision: report.revision,
            activations: report.activations,
            reserve_ms: report.reserve_ms,
        }
    }

    pub(crate) fn record_answer(
        &mut self,
        now: BootTime,
        from: usize,
        mine: Revision,
        answer: &KeepaliveAnswer,
    ) {
        self.heard = self.heard.max(answer.number);
        self.preferred = from;
        self.was_refused = self.is_refused;
        self.is_refused = answer.verdict == Verdict::NotRenewed;
        debug_assert!(self.behind.len() <= TRACKED_KEEPALIVES, "the awaited revisions are bounded");
        let known = self.behind.back().map_or(mine, |(_, r)| *r);
        if answer.revision > known.max(mine) {
            let full = self.behind.len() == TRACKED_KEEPALIVES;
            match self.behind.back_mut() {
                Some(back) if full => back.1 = answer.revision, // the earlier instant stays: stricter
                Some(_) | None => self.behind.push_back((now, answer.revision)),
            }
        }
        debug_assert!(self.behind.iter().is_sorted_by_key(|(_, r)| *r), "the awaited revisions rise");
    }

    pub(crate) fn send_next_soon(&mut self, now: BootTime, number: u64) {
        if number == self.number {
            self.next_at = self.next_at.min(now.max(self.last_sent.after(MIN_SEND_INTERVAL)));
        }
    }

    /// Brings the next keepalive forward to when cluster time reaches a multiple of the period. Never delays it.
    pub(crate) fn align_to_cluster_time(&mut self, now: BootTime, answer: &KeepaliveAnswer) {
        let period_ms = u64::try_from((self.ttl / KEEPALIVES).as_millis()).unwrap_or(u64::MAX).max(1);
        if answer.number == self.number {
            let left = Duration::from_millis(period_ms - answer.cluster_ms % period_ms);
            self.next_at = self.next_at.min(now.after(left));
        }
    }

    /// The member that serves the watch may be cut off while the others are well: another one is tried
    /// before the session is given up.
    pub(crate) fn restart_watch_at(&self) -> BootTime {
        let behind = self.behind.front().map(|(since, _)| since.after(self.ttl / WATCH_TRIES));
        behind.map_or(BootTime::NEVER, |at| at.max(self.restart_at))
    }
}
