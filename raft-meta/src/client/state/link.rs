//! The state client's way to the leader, and what it has learned from the answers.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

use millet_proto::wire::{self, state_client::StateClient as Wire};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Code, Response, Status, transport::Channel};

use crate::{
    client::{
        channels::{Channels, Failure},
        own::{Way, call},
    },
    raft::{MESSAGE_BYTES, connection::now},
};

/// How long a client does without the method `Start` after a member of an older build has lacked it.
const WITHOUT_START: Duration = Duration::from_secs(5);
/// Stands for an index that the client does not know. No member has applied it.
const UNKNOWN: u64 = u64::MAX;

pub(super) struct Link {
    pub(super) channels: Channels,
    /// The highest log index of all answers.
    seen: AtomicU64,
    /// The members have taken the last batch of commits, so commits and saves may share a log entry.
    pub(super) has_commits: AtomicBool,
    lacks_start_until: Mutex<Option<Instant>>,
}

/// The client of a member's service `State`.
pub(crate) fn state_client(channel: Channel) -> Wire<Channel> {
    Wire::new(channel).max_encoding_message_size(MESSAGE_BYTES).max_decoding_message_size(MESSAGE_BYTES)
}

impl Link {
    pub(super) fn new(channels: Channels) -> Self {
        Self {
            channels,
            seen: UNKNOWN.into(),
            has_commits: false.into(),
            lacks_start_until: Mutex::default(),
        }
    }

    /// One attempt at the presumed leader. `None`: the cluster does not have the method yet.
    pub(super) async fn send<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        limit: Duration,
        ask: impl FnOnce(Way, String) -> F,
    ) -> Result<Option<T>, Failure> {
        let cluster = || self.channels.cluster.to_string();
        let answer = async |way: Way| match ask(way.clone(), cluster()).await {
            // A node that is no member gives the same answer, but it also fails an empty batch.
            Err(status) if status.code() == Code::Unimplemented => {
                let empty = wire::StateBatchRequest { cluster: cluster(), ..Default::default() };
                Ok(call!(way, state_client, state.batch(empty))?.map(|_| None))
            }
            answer => Ok(answer?.map(Some)),
        };
        self.channels.ask(limit, answer).await
    }

    /// A member that has applied this index has all that this client has been answered.
    pub(super) fn seen(&self) -> u64 {
        self.seen.load(Ordering::Acquire)
    }

    /// Notes the index of an answer, before its callers get it. `before` is what was [seen](Self::seen) when the request
    /// left. A member of an older build names no index, and only the answer to a later request makes up for that.
    pub(super) fn note(&self, before: u64, index: u64) {
        let next = |seen: u64| match index {
            0 => UNKNOWN,
            _ if seen == UNKNOWN && before == UNKNOWN => index,
            _ => seen.max(index),
        };
        self.seen.update(Ordering::AcqRel, Ordering::Acquire, next);
    }

    pub(super) fn lacks_start(&self) -> bool {
        self.lacks_start_until.lock().is_some_and(|until| now() < until)
    }

    pub(super) fn note_lack_of_start(&self) {
        *self.lacks_start_until.lock() = Some(now() + WITHOUT_START);
    }
}
