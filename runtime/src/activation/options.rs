//! What a grain type declares about itself, and the reasons for which an activation ends.

use std::{fmt, ops::RangeInclusive, time::Duration};

use millet_commit::history::ChangeTopic;
use millet_core::{GrainId, GrainType, KeyKind, NodeId, labels, limits, model::Ownership};
use millet_directory::{Host, Placement, Rule};

/// A reader holds a grain's history in memory.
const HISTORY_BYTES: RangeInclusive<u64> = 4 << 10..=64 << 20;

/// How a grain type is owned, placed and bounded.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct GrainOptions {
    /// `Leased` (default): every grain has its own lease. `Sharded`: grains hash onto shards, activation
    /// costs no metadata write; one shard makes a cluster singleton.
    pub ownership: Ownership,
    /// Where grains of a leased type are activated.
    pub placement: Placement,
    /// Messages that wait for one activation; the next is `Overloaded`. Twice as many may be held for
    /// a moment: one batch being run, one gathering.
    pub mailbox: usize,
    /// Without a message for this long an activation ends. `None`: never by itself.
    pub idle_after: Option<Duration>,
    /// The labels that a node must have to host the type, as a selector: `zone=a,gpu`.
    pub requires: &'static str,
    /// The labels of the hosts that are chosen while there is one.
    pub prefers: &'static str,
    /// The versions of the interface that this build serves. Its own calls need the last one.
    pub versions: RangeInclusive<u32>,
    /// Whether the next turns run while a commit is under way. See [`hot`](Self::hot).
    pub is_hot: bool,
    /// For how long a repeat of a `#[once]` request gets the first answer.
    pub requests_kept: Duration,
    /// How often the turn of a sent message may fail before the message is parked.
    pub message_tries: u32,
    /// The bytes of `#[once]` answers that one player may add to a grain within `requests_kept`.
    pub player_answer_bytes: u64,
    /// For how long each change of a grain is kept. See [`history`](Self::history()).
    pub history: Option<Duration>,
    /// The bytes of history that one grain keeps.
    pub history_bytes: u64,
    /// The topic that gets each change.
    pub changes_topic: Option<&'static dyn ChangeTopic>,
    /// Whether a call's key chooses the worker of a pool. See [`pool_by_hash`](Self::pool_by_hash).
    pub is_hash_pool: bool,
    /// The type's former name. See [`renamed_from`](Self::renamed_from()).
    pub renamed_from: Option<&'static str>,
    /// The longest deadline of its calls. See [`max_deadline`](Self::max_deadline()).
    pub max_deadline: Duration,
    /// How long a turn may wait. `None`: the node's setting decides. See [`turn_limit`](Self::turn_limit()).
    pub turn_limit: Option<Duration>,
    /// Whether its calls learn that their callers have gone. See [`cancellable`](Self::cancellable).
    pub is_cancellable: bool,
}

impl Default for GrainOptions {
    fn default() -> Self {
        Self {
            ownership: Ownership::Leased,
            placement: Placement::PreferLocal,
            mailbox: limits::MAILBOX_MESSAGES,
            idle_after: Some(limits::IDLE_AFTER),
            requires: "",
            prefers: "",
            versions: 1..=1,
            is_hot: false,
            requests_kept: Duration::from_secs(24 * 60 * 60),
            message_tries: 8,
            player_answer_bytes: 8 << 20,
            history: None,
            history_bytes: 16 << 20,
            changes_topic: None,
            is_hash_pool: false,
            renamed_from: None,
            max_deadline: limits::MAX_DEADLINE,
            turn_limit: None,
            is_cancellable: false,
        }
    }
}

impl GrainOptions {
    /// Grains that hash onto `shards` shards (1 to [`limits::SHARDS`]).
    pub fn sharded(shards: u32) -> Self {
        Self { ownership: Ownership::Sharded { shards }, ..Self::default() }
    }

    /// Sets where grains are activated.
    #[must_use]
    pub fn placed(mut self, placement: Placement) -> Self {
        self.placement = placement;
        self
    }

    /// Lets a function choose among the hosts when a leased grain is activated. It runs on the caller's node and must
    /// return at once. With `None` the call waits, and the function is asked again.
    #[must_use]
    pub fn placed_by(self, rule: fn(&GrainId, &[Host]) -> Option<NodeId>) -> Self {
        self.placed(Placement::Rule(Rule(rule)))
    }

    /// Workers without state: each host has up to `workers` activations (1 to 1,024), and a call goes to the least busy
    /// one on the caller's node. Keys are integers, and are ignored.
    pub fn pool(workers: u16) -> Self {
        Self::default().placed(Placement::Pool(workers))
    }

    /// As [`pool`](Self::pool), but the hash of a call's key chooses host and worker. While the hosts stay the same, all
    /// calls with one key reach one worker.
    pub fn pool_by_hash(workers: u16) -> Self {
        Self { is_hash_pool: true, ..Self::pool(workers) }
    }

    /// One grain on every host, active for as long as its node takes grains. Its key is the node's id.
    pub fn per_node() -> Self {
        Self::default().placed(Placement::PerNode).idle_after(None)
    }

    /// Only nodes with all of these labels host the type: `zone=a,gpu`.
    #[must_use]
    pub fn requires(mut self, selector: &'static str) -> Self {
        self.requires = selector;
        self
    }

    /// Grains and shards go to hosts with all of these labels, while there is one.
    #[must_use]
    pub fn prefers(mut self, selector: &'static str) -> Self {
        self.prefers = selector;
        self
    }

    /// Sets which versions of the interface this build serves; without this, version 1. Its own calls need the last one.
    #[must_use]
    pub fn versions(mut self, versions: RangeInclusive<u32>) -> Self {
        self.versions = versions;
        self
    }

    /// Lets the next turns run while a commit is under way, so that many turns share one. Answers, calls and tells wait
    /// until what they may have seen is stored. If a commit fails, all turns since the last one fail with it.
    #[must_use]
    pub fn hot(self) -> Self {
        Self { is_hot: true, ..self }
    }

    /// Sets for how long the answers of `#[once]` methods are kept, instead of 24 hours. `Duration::MAX` is for ever.
    #[must_use]
    pub fn requests_kept(self, time: Duration) -> Self {
        Self { requests_kept: time, ..self }
    }

    /// Sets how many bytes of `#[once]` answers one player may add to a grain for as long as they are kept, instead of
    /// 8 MiB: some 70,000 short ones. Further requests of that player are `Overloaded`; retries still get their answers.
    #[must_use]
    pub fn player_answer_bytes(self, bytes: u64) -> Self {
        Self { player_answer_bytes: bytes, ..self }
    }

    /// Sets how often the turn of a sent message may fail, instead of 8 times. The pauses double from 250 ms to 30 s.
    #[must_use]
    pub fn message_tries(self, tries: u32) -> Self {
        Self { message_tries: tries.max(1), ..self }
    }

    /// Keeps each change of a grain for so long, with its cause. `milletctl history` then shows the grain at any time
    /// of that span, and puts it back (G13). All its states must be in the default store.
    #[must_use]
    pub fn history(self, retention: Duration) -> Self {
        Self { history: Some(retention), ..self }
    }

    /// Sets how many bytes of history one grain keeps (4 KiB to 64 MiB), instead of 16 MiB: some 80,000 small changes.
    /// Beyond them the oldest go before their time.
    #[must_use]
    pub fn history_bytes(self, bytes: u64) -> Self {
        Self { history_bytes: bytes, ..self }
    }

    /// Publishes each change to a `Topic<GrainChange>`, exactly once and in the order of its grain. The type needs
    /// [`history`](Self::history()), and the node the topic.
    #[must_use]
    pub fn publishes_changes(self, topic: &'static dyn ChangeTopic) -> Self {
        Self { changes_topic: Some(topic), ..self }
    }

    /// Names the type's former name. A grain then waits until `milletctl data rename` has moved its data: its messages
    /// stay in its inbox, and its calls are `Unavailable`. Each activation reads the store for that, so remove this
    /// after the move.
    #[must_use]
    pub fn renamed_from(self, former_name: &'static str) -> Self {
        Self { renamed_from: Some(former_name), ..self }
    }

    /// Lets calls of this type have deadlines above a minute, up to an hour. The wait of a later answer ends after this time.
    #[must_use]
    pub fn max_deadline(self, limit: Duration) -> Self {
        Self { max_deadline: limit, ..self }
    }

    /// Stops a turn that still waits after so long: its future is dropped, and the activation ends as after a panic. A
    /// commit is never stopped. It replaces the node's `turn_limit_ms`; `Duration::MAX` is no limit.
    #[must_use]
    pub fn turn_limit(self, limit: Duration) -> Self {
        Self { turn_limit: Some(limit), ..self }
    }

    /// A queued call whose caller has gone does not start, and a running one can await
    /// [`Ctx::cancelled`](crate::Ctx::cancelled).
    #[must_use]
    pub fn cancellable(self) -> Self {
        Self { is_cancellable: true, ..self }
    }

    /// Whether a node with this default store and these resources can record the type's changes.
    pub(crate) fn check_history<'a>(
        &self,
        has_tables: bool,
        mut resources: impl Iterator<Item = &'a dyn std::any::Any>,
    ) -> Result<(), String> {
        Err(match (self.history, self.changes_topic) {
            (None, None) => return Ok(()),
            (None, Some(_)) => "only a type with history publishes its changes; add `.history(…)`".into(),
            (Some(Duration::ZERO), _) => "its history is kept for no time; give it a retention".into(),
            _ if self.placement.is_local() => {
                "pools and per-node grains have no history; remove `.history(…)`".into()
            }
            _ if !HISTORY_BYTES.contains(&self.history_bytes) => {
                format!("{} bytes of history; give it 4 KiB to 64 MiB", self.history_bytes)
            }
            _ if !has_tables => {
                "history needs a store \"default\" with tables; use the built-in one or PostgreSQL".into()
            }
            (_, Some(topic)) if !resources.any(|resource| topic.is_in(resource)) => {
                format!(
                    "this node has no topic {topic:?} for its changes; name it in the builder's `.topics(&[…])`"
                )
            }
            _ => return Ok(()),
        })
    }

    /// Whether a type with these keys can be hosted so. The error says what to change.
    pub(crate) fn check(&self, keys: KeyKind, migrates: bool) -> Result<(), String> {
        for selector in [self.requires, self.prefers] {
            labels::matches(&labels::Labels::new(), selector)
                .map_err(|why| format!("in {selector:?}: {why}"))?;
        }
        if let Some(name) = self.renamed_from {
            GrainType::new(name).map_err(|why| format!("in `renamed_from({name:?})`: {why}"))?;
        }
        Err(match (self.ownership, self.placement) {
            _ if self.versions.is_empty() => format!("it serves no version; {:?} is empty", self.versions),
            _ if !(limits::MAX_DEADLINE..=limits::LONGEST_DEADLINE).contains(&self.max_deadline) => {
                format!("a `max_deadline` of {:?}; give it a minute to an hour", self.max_deadline)
            }
            _ if self.turn_limit == Some(Duration::ZERO) => {
                "a `turn_limit` of zero; give it a time, or `Duration::MAX` for no limit".into()
            }
            (Ownership::Sharded { shards }, _) if !(1..=limits::SHARDS).contains(&shards) => {
                format!("{shards} shards; give it 1 to {}", limits::SHARDS)
            }
            (Ownership::Sharded { .. }, Placement::PreferLocal | Placement::Hash)
            | (Ownership::Leased, _)
                if migrates && !self.has_leases() =>
            {
                "only grains with a lease of their own migrate; remove `migrates!`".into()
            }
            (Ownership::Sharded { .. }, Placement::PreferLocal | Placement::Hash) => return Ok(()),
            (Ownership::Sharded { .. }, other) => format!("shards cannot be placed as {other:?}; use labels"),
            (_, Placement::Pool(0 | 1_025..)) => "a pool has 1 to 1024 workers".into(),
            (_, local) if local.is_local() && keys != KeyKind::Int => {
                "pools and per-node grains have integer keys; declare `key = int`".into()
            }
            (Ownership::Leased, _) => return Ok(()),
        })
    }

    /// Whether each grain has a lease of its own, and so can move by itself.
    pub(crate) fn has_leases(&self) -> bool {
        self.ownership == Ownership::Leased && !self.placement.is_local()
    }

    /// Sets the bound of the mailbox, in messages (at least 1).
    #[must_use]
    pub fn mailbox(mut self, messages: usize) -> Self {
        self.mailbox = messages.max(1);
        self
    }

    /// Sets after how long without a message an activation ends; `None`: never by itself.
    #[must_use]
    pub fn idle_after(mut self, after: impl Into<Option<Duration>>) -> Self {
        self.idle_after = after.into();
        self
    }
}

/// Why an activation ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[non_exhaustive]
pub enum EndReason {
    /// Nobody called it for [`GrainOptions::idle_after`], or for a second on a node that is short of room.
    Idle,
    /// It asked to ([`crate::Ctx::deactivate_when_idle`], [`crate::Ctx::deactivate_after_turn`]).
    Requested,
    /// The node is leaving.
    Drain,
    /// Its shard moves to another node.
    ShardMoved,
    /// An operator asked for it.
    Operator,
    /// It moves to another node.
    Migrated,
    /// The grain's code panicked, or its turn was stopped.
    Panicked,
    /// Its `activate` failed, or its state could not be loaded.
    ActivateFailed,
    /// A save failed or has an unknown outcome (R3): memory and store may differ.
    SaveFailed,
    /// Its session is dead (R4).
    SessionEnded,
    /// Another activation holds the grain under a higher grant (R30).
    Outranked,
}

impl EndReason {
    /// Whether `deactivate` runs and states are saved.
    pub fn is_orderly(self) -> bool {
        match self {
            Self::Idle
            | Self::Requested
            | Self::Drain
            | Self::ShardMoved
            | Self::Operator
            | Self::Migrated => true,
            Self::Panicked
            | Self::ActivateFailed
            | Self::SaveFailed
            | Self::SessionEnded
            | Self::Outranked => false,
        }
    }

    /// Whether this node may no longer run the grain, so that waiting calls go elsewhere. After a migration they wait
    /// until it is known where the grain is.
    pub(crate) fn loses_claim(self) -> bool {
        match self {
            Self::Drain | Self::ShardMoved | Self::SessionEnded | Self::Outranked => true,
            Self::Idle
            | Self::Requested
            | Self::Operator
            | Self::Migrated
            | Self::Panicked
            | Self::ActivateFailed
            | Self::SaveFailed => false,
        }
    }
}

impl fmt::Display for EndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Idle => "idle",
            Self::Requested => "requested",
            Self::Drain => "the node is leaving",
            Self::ShardMoved => "its shard moves",
            Self::Operator => "an operator asked for it",
            Self::Migrated => "it moves to another node",
            Self::Panicked => "panicked",
            Self::ActivateFailed => "activation failed",
            Self::SaveFailed => "a save failed",
            Self::SessionEnded => "its session ended",
            Self::Outranked => "another activation holds a higher grant",
        })
    }
}
