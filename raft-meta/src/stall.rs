//! Detects that a change of members makes no progress. A copy takes as long as the store is large, so a request that
//! names no timeout waits until then. The `Members` service and the admin port in front of it both use this.

use std::{collections::BTreeMap, time::Duration};

use millet_proto::wire::{GroupNode, MembersStatus};

/// The default limit on the time without progress.
pub const LIMIT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A new leader starts a copy again. One that starts again more often keeps failing, and is no progress.
const MAX_RESTARTS: u32 = 3;

/// Polls `status`, and returns once no new member has advanced for `limit`.
///
/// Cancel safety: it only reads.
pub async fn stalled<F>(limit: Duration, mut status: impl FnMut() -> F)
where
    F: Future<Output = Option<MembersStatus>>,
{
    let mut groups = BTreeMap::new();
    loop {
        let advanced = async {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let now = status().await;
                if now.is_some_and(|now| has_advanced(&mut groups, &now)) {
                    break;
                }
            }
        };
        if tokio::time::timeout(limit, advanced).await.is_err() {
            return;
        }
    }
}

fn has_advanced(groups: &mut BTreeMap<u32, CatchUp>, status: &MembersStatus) -> bool {
    let Some(change) = &status.change else { return false };
    let mut advanced = false;
    for group in &status.groups {
        if let Some(node) = group.nodes.iter().find(|node| node.id == change.add) {
            advanced |= groups.entry(group.group).or_default().record(node, group.last_log);
        }
    }
    advanced
}

/// How far the new member has come in one group.
#[derive(Default)]
struct CatchUp {
    sent_bytes: u64,
    restart_count: u32,
    /// In entries. The log's index would not do: it rises in one group while the other is stuck.
    least_lag: Option<u64>,
}

impl CatchUp {
    /// Returns whether the member has advanced.
    fn record(&mut self, node: &GroupNode, last_log: u64) -> bool {
        if node.sent_bytes != 0 {
            let before = std::mem::replace(&mut self.sent_bytes, node.sent_bytes);
            self.restart_count += u32::from(node.sent_bytes < before);
            let advanced = node.sent_bytes != before && self.restart_count <= MAX_RESTARTS;
            if advanced {
                self.least_lag = None;
            }
            return advanced;
        }
        let lag = last_log.saturating_sub(node.matched);
        let advanced = node.matched != 0 && self.least_lag.is_none_or(|least| lag < least);
        if advanced {
            self.least_lag = Some(lag);
        }
        advanced
    }
}

#[cfg(test)]
mod tests {
    use millet_proto::wire::{GroupLook, MemberChange};

    use super::*;

    /// The minutes until the wait ends. `at` maps seconds to the bytes sent and the entry matched in group 1, whose
    /// log ends at 10,000. In group 0 the member keeps up with a growing log.
    async fn minutes(at: impl Fn(u64) -> (u64, u64)) -> u64 {
        let begun = tokio::time::Instant::now();
        let look = |group: u32, last_log: u64, (sent_bytes, matched): (u64, u64)| GroupLook {
            group,
            last_log,
            nodes: vec![GroupNode { id: 4, sent_bytes, matched, ..Default::default() }],
            ..Default::default()
        };
        let status = || {
            let seconds = begun.elapsed().as_secs();
            std::future::ready(Some(MembersStatus {
                groups: vec![look(0, seconds, (0, seconds)), look(1, 10_000, at(seconds))],
                change: Some(MemberChange { add: 4, ..Default::default() }),
                ..Default::default()
            }))
        };
        tokio::time::timeout(LIMIT * 100, stalled(LIMIT, status)).await.expect("the wait ends");
        begun.elapsed().as_secs() / 60
    }

    #[tokio::test(start_paused = true)]
    async fn the_limit_counts_from_the_last_byte_or_entry() {
        assert_eq!(minutes(|seconds| (seconds.min(3_600), 0)).await, 70);
        assert_eq!(minutes(|seconds| (0, seconds.min(3_600))).await, 70);
    }

    #[tokio::test(start_paused = true)]
    async fn keeping_up_in_the_other_group_is_no_progress() {
        assert_eq!(minutes(|_| (0, 0)).await, 10);
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_may_start_again_but_not_for_ever() {
        assert_eq!(minutes(|seconds| (1 + seconds % 1_000, 0)).await, 76);
    }
}
