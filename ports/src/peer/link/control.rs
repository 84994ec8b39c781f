//! The dialler's side of a link's control lane: sends pings, and notices silence.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use millet_core::{BootTime, sabotage};
use millet_proto::frame::Frame;

use super::{ClockBound, Frames, Link, PING, SILENCE};

/// A peer that wakes from a pause answers probes and pings at once. Its pong gets this long to catch up with the probe.
const PONG_TIME: Duration = Duration::from_millis(100);

impl Link {
    /// Pings, and watches for silence, until the control lane ends.
    pub(super) async fn control(&self, mut stream: Frames, mut bound: ClockBound) -> String {
        let period =
            self.transport.upgrade().and_then(|t| t.prober.period()).map_or(PING, |round| round.min(PING));
        let mut pings = tokio::time::interval(period);
        loop {
            tokio::select! {
                frame = self.next_frame(0, &mut stream) => match frame {
                    Ok(frame) => self.heard_control(frame, &mut bound),
                    Err(why) => {
                        // The peer closes the call lanes too. Their tasks read the remaining answers and then end the
                        // link. Wait for them, because local turns may delay them.
                        drop(tokio::time::timeout(SILENCE, self.ended.cancelled()).await);
                        return why;
                    }
                },
                () = tokio::time::sleep(period / 5), if bound.waiting_since().is_some() => {
                    if bound.waiting_since().is_some_and(|since| self.is_swallowed(since, period)) {
                        return "its connection is silent, while a fresh one is answered".into();
                    }
                }
                _ = pings.tick() => {
                    self.ping(&mut bound);
                    if bound.heard().is_some_and(|at| self.clock.boottime().since(at) > SILENCE) {
                        return format!("no answer to pings for {SILENCE:?}");
                    }
                }
            }
        }
    }

    /// Whether the pings since `since` are lost with their connection, while the peer can be reached (N6). A peer that only
    /// stands still answers no probe either, so its calls go on waiting.
    fn is_swallowed(&self, since: BootTime, period: Duration) -> bool {
        sabotage!(N6Redial, return false);
        let (Some(transport), now) = (self.transport.upgrade(), self.clock.boottime()) else { return false };
        if now.since(since) < period / 2 {
            return false;
        }
        let is_reached = transport
            .prober
            .suspect(&self.to.addr)
            .is_some_and(|(began, ended)| began >= since && now.since(ended) >= PONG_TIME);
        let is_swallowed = is_reached && now.since(since) >= period * 7 / 4;
        if is_swallowed {
            transport.traffic(&self.to.addr).redials.fetch_add(1, Relaxed);
            tracing::warn!(node = %self.to.node, addr = self.to.addr, "a link has gone silent, and is dialled again");
        }
        is_swallowed
    }

    /// Counts that a call lane has used up its patience, and returns why the link ends. The control lane would have ended it
    /// sooner if the peer were gone. So turns block all of its threads, or only this connection is lost.
    pub(super) fn stalled(&self, lane: usize) -> String {
        if let Some(transport) = self.transport.upgrade() {
            transport.traffic(&self.to.addr).stalls.fetch_add(1, Relaxed);
        }
        tracing::warn!(node = %self.to.node, addr = self.to.addr, "calls have stalled, so their link is dialled again");
        format!("no answer to pings on lane {lane} for {:?}", self.patience)
    }

    pub(super) fn ping(&self, bound: &mut ClockBound) {
        if let Some(nonce) = bound.ping(self.clock.boottime()) {
            self.lanes[0].with(|state| state.ping(nonce));
        }
    }

    pub(super) fn heard_control(&self, frame: Frame, bound: &mut ClockBound) {
        for pong in &frame.head.pongs {
            bound.pong(pong.nonce, pong.now_ms);
        }
        self.lanes[0].with(|state| frame.head.pings.iter().for_each(|p| state.pong(p.nonce)));
    }
}
