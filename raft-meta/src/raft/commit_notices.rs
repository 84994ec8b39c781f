//! Tells the followers of a busy group less often what is committed.
//!
//! After each commit openraft sends every follower an append without entries, which only names the commit. That doubles
//! the messages of a busy group, and they compete with the answer to the client. Every append names the commit, so a
//! notice waits briefly and is dropped if another request follows. New entries name an earlier commit for as long, so
//! that a follower applies many entries in one wake-up of its thread. Commits and reads do not wait for followers to
//! apply, and heartbeats have their own stream.
//!
//! A quiet group holds nothing back: an operator who makes a change expects every member to show it at once.

use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use tokio::time::{Instant, timeout_at};

use super::types::{Cfg, LogId};

type Request = openraft::raft::AppendEntriesRequest<Cfg>;

/// Enough for busy clients to send their next batch.
const HOLD: Duration = Duration::from_millis(10);
/// A group is busy after so many requests in a row, each within [`GAP`] of the one before.
const BUSY: usize = 64;
const GAP: Duration = Duration::from_millis(30);

/// The requests of one append stream. While it is busy, its follower hears of commits about every [`HOLD`].
pub(super) fn coalesced(requests: impl Stream<Item = Request> + Unpin) -> impl Stream<Item = Request> {
    stream::unfold((requests.fuse(), Pace::default()), |(mut requests, mut pace)| async move {
        let mut request = requests.next().await?;
        #[expect(clippy::disallowed_methods, reason = "tokio's clock, which the simulator drives")]
        let now = Instant::now();
        if pace.is_busy(now) {
            while request.entries.is_empty()
                && let Ok(Some(later)) = timeout_at(now + HOLD, requests.next()).await
            {
                request = later;
            }
            request.leader_commit = pace.commit_for(&request, now);
        }
        Some((request, (requests, pace)))
    })
}

#[derive(Default)]
struct Pace {
    last: Option<Instant>,
    streak: usize,
    /// The newest commit that the follower was told while the group was busy, and when.
    told: Option<(Option<LogId>, Instant)>,
}

impl Pace {
    /// Counts a request.
    fn is_busy(&mut self, now: Instant) -> bool {
        let follows = self.last.replace(now).is_some_and(|last| now <= last + GAP);
        self.streak = if follows { BUSY.min(self.streak + 1) } else { 0 };
        self.streak == BUSY
    }

    fn commit_for(&mut self, request: &Request, now: Instant) -> Option<LogId> {
        // Only an entry that is yet to be committed is followed by a notice.
        let has_sequel = request.entries.last().map(|entry| entry.log_id) > request.leader_commit;
        match self.told {
            Some((commit, at)) if has_sequel && now < at + HOLD => commit.min(request.leader_commit),
            _ => self.told.insert((request.leader_commit, now)).0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Entry, LeaderId, Payload, Vote};

    /// A request's millisecond, its entry, and the commit that it names.
    type Sent = (u64, Option<u64>, u64);

    /// Feeds a busy stream, and returns what it sends.
    async fn sent(requests: &[Sent]) -> Vec<Sent> {
        let (start, id) =
            (Instant::now(), |index| LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index });
        let requests = stream::repeat(&(0, Some(0), 0)).take(BUSY).chain(stream::iter(requests));
        let requests = requests.then(|&(at, entry, commit)| async move {
            // tidy: sleep: on a paused clock
            tokio::time::sleep_until(start + Duration::from_millis(at)).await;
            let entries = entry.map(|index| Entry { log_id: id(index), payload: Payload::Blank });
            let (vote, entries) = (Vote::new(1, 1), entries.into_iter().collect());
            Request { vote, prev_log_id: None, entries, leader_commit: Some(id(commit)) }
        });
        let describe = |Request { entries, leader_commit, .. }| {
            let at = u64::try_from(start.elapsed().as_millis()).unwrap();
            (at, entries.last().map(|entry| entry.log_id.index), leader_commit.unwrap().index)
        };
        coalesced(Box::pin(requests)).skip(BUSY).map(describe).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn entries_never_wait_replace_a_notice_and_seldom_name_a_new_commit() {
        let sent = sent(&[(0, Some(1), 0), (0, None, 1), (1, Some(2), 1), (10, Some(3), 2)]).await;
        assert_eq!(sent, [(0, Some(1), 0), (1, Some(2), 0), (10, Some(3), 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_newest_notice_leaves_when_the_oldest_has_waited_long_enough() {
        let sent = sent(&[(0, Some(2), 0), (0, None, 1), (1, None, 2), (19, Some(3), 2)]).await;
        assert_eq!(sent, [(0, Some(2), 0), (10, None, 2), (19, Some(3), 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_held_after_a_pause_at_the_end_or_from_a_follower_that_is_behind() {
        let paused = [(40, Some(1), 0), (40, None, 1), (41, Some(2), 1)];
        for requests in [&paused[..], &[(0, None, 1)], &[(0, Some(1), 1), (1, Some(2), 2)]] {
            assert_eq!(sent(requests).await, requests);
        }
    }
}
