//! The list of all exported metrics, with name, unit and help text. docs/operate/metrics.md is generated from it.
//!
//! - `collect`: reads the parts of a node. `clients`: those of the client edge. `commits`: sends and transactions.
//!   `network`: peers and followers. `tasks`: stored tasks.
//! - `text`: writes the samples in Prometheus's text format.
//! - `page`: the list as a page.

mod clients;
mod collect;
mod commits;
mod network;
mod page;
mod tasks;
mod text;

#[doc(hidden)]
pub use clients::{ClientSources, GatewaySources};
pub use collect::{Front, Sources};
pub use page::page;
pub use text::{CONTENT_TYPE, Exposition};

/// A metric's Prometheus type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Only grows while the process lives.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Durations counted in buckets, in seconds.
    Histogram,
}

impl Kind {
    /// The type's name in the text format.
    pub fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// A metric's declaration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Declared {
    /// The exported name, which includes the unit.
    pub name: &'static str,
    /// The Prometheus type.
    pub kind: Kind,
    /// The names of its labels, in the order in which their values are given.
    pub labels: &'static [&'static str],
    /// The help text, one line.
    pub help: &'static str,
}

macro_rules! metrics {
    ($($metric:ident = $kind:ident $name:literal [$($label:literal),*] $help:literal;)+) => {
        /// A metric of a node.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Metric {
            $(#[doc = $help] $metric),+
        }

        impl Metric {
            /// All metrics, in export order.
            pub const ALL: &'static [Self] = &[$(Self::$metric),+];

            /// This metric's declaration.
            pub fn declared(self) -> Declared {
                match self {
                    $(Self::$metric => Declared {
                        name: $name,
                        kind: Kind::$kind,
                        labels: &[$($label),*],
                        help: $help,
                    }),+
                }
            }
        }
    };
}

metrics! {
    NodeInfo = Gauge "millet_node_info" ["node", "name", "version"]
        "Always 1: which node this is, and which version of Millet it runs.";
    BuildInfo = Gauge "millet_build_info" ["build"]
        "Always 1: the name that the program has given its build.";
    DataFileInfo = Gauge "millet_data_file_info" ["path", "sha256"]
        "Always 1: the hash of each data file's content that is in force.";
    DataFileRefused = Gauge "millet_data_file_refused" ["path"]
        "1 while the file on disk is refused. The node keeps the old content, and could not start again.";
    SettingAwaitsRestart = Gauge "millet_setting_awaits_restart" ["key"]
        "1 for each changed setting that needs a restart.";
    NodeReady = Gauge "millet_node_ready" []
        "1 while the node says on /readyz that it takes calls.";
    NodeSetAside = Gauge "millet_node_set_aside" []
        "1 while the node hosts nothing, because links fail or have failed lately.";
    NodeZone = Gauge "millet_node_zone_info" ["zone"]
        "Always 1: the node's zone, if it has one.";

    CertificateValidity = Gauge "millet_certificate_validity_seconds" ["port"]
        "How long the certificate that a port shows is still valid, or the authority that signed it if that ends first; 0 once it has expired, absent without TLS.";
    CertificateEnding = Gauge "millet_certificate_ending" ["port"]
        "1 once that certificate should have been renewed: 14 days are left, or a quarter of a shorter life.";

    Calls = Counter "millet_calls_total" ["at", "owner", "outcome"]
        "Calls that have ended, at their `caller` or at the port `api` or `client`. The owner of the grain is `program` or `millet`. Outcomes are `ok`, `refused` (the method's own error), `overloaded`, `unavailable`, `deadline`, `unknown` and `failed`. Callers leave out what a grain on their node answers.";
    GrainCalls = Counter "millet_grain_calls_total" ["type", "method"]
        "Calls and tells whose turn has started.";
    GrainLatency = Histogram "millet_grain_latency_seconds" ["type", "method"]
        "From the arrival of a call at this node to its reply; one turn in 16 of a method is timed.";
    GrainWait = Histogram "millet_grain_mailbox_wait_seconds" ["type"]
        "From the arrival of a call to the start of its turn; of the turns that are timed.";
    GrainRun = Histogram "millet_grain_run_seconds" ["type"]
        "From the start of a turn to its reply, saving included; of the turns that are timed.";
    GrainBackground = Counter "millet_grain_background_turns_total" ["type"]
        "Turns that nobody called for: timers, results of spawned work.";
    GrainExpired = Counter "millet_grain_expired_total" ["type"]
        "Calls whose deadline passed before their turn started.";
    GrainOverloaded = Counter "millet_grain_overloaded_total" ["type"]
        "Calls refused because the grain's mailbox was full.";
    GrainPanics = Counter "millet_grain_panics_total" ["type"]
        "Turns that panicked; each ends its activation.";
    GrainFenced = Counter "millet_grain_fenced_outputs_total" ["type"]
        "Outputs (replies, calls, saves) that did not leave because their activation's lease had ended.";

    Activations = Gauge "millet_activations" ["type"]
        "Activations alive on this node.";
    ActivationsStarted = Counter "millet_activations_started_total" ["type"]
        "Activations that came to life.";
    ActivationsFailed = Counter "millet_activations_failed_total" ["type"]
        "Activations that failed in the grain's own code or state.";
    Quarantined = Gauge "millet_grains_quarantined" ["type"]
        "Grains that are not activated because they have panicked too often.";

    Saves = Counter "millet_state_saves_total" []
        "Saves that the state stores have answered.";
    SavesFailed = Counter "millet_state_save_failures_total" []
        "Saves that failed, or whose outcome is unknown.";
    DirtyDropped = Counter "millet_state_dirty_dropped_total" []
        "Changed states that were dropped unsaved because their lease had ended.";
    TellsLost = Counter "millet_tells_lost_total" []
        "Accepted tells that were lost with their activation.";
    TellsRefused = Counter "millet_tells_overloaded_total" []
        "Tells refused because too many were on their way to other nodes.";
    Retries = Counter "millet_call_retries_total" []
        "Retries that references with retries have sent.";
    RetriesDelayed = Counter "millet_call_retries_delayed_total" []
        "How often such a retry was put off because the budget was spent.";
    BreakerRefusals = Counter "millet_breaker_refusals_total" []
        "Calls that an open circuit breaker has refused.";
    MailboxBytes = Gauge "millet_mailbox_bytes" []
        "Bytes of the messages that wait, in mailboxes or on their way to other nodes.";
    ReminderCalls = Counter "millet_reminder_calls_total" ["outcome"]
        "Calls of reminders: done, refused with the method's own error, or failed and to be repeated.";
    RemindersLate = Counter "millet_reminder_late_calls_total" []
        "Calls of reminders that began more than ten seconds after they were due.";
    RemindersParked = Counter "millet_reminders_parked_total" []
        "Reminders that were parked, because nodes kept dying during their calls.";
    SpawnsRefused = Counter "millet_spawned_work_refused_total" []
        "Spawned work refused because too much of one activation was under way.";
    WorkDropped = Counter "millet_spawned_work_dropped_total" []
        "Spawned work and waits whose continuations never ran, as after a drain's limit.";
    Waits = Gauge "millet_later_answers" []
        "Calls that wait for a later answer.";
    TurnsStopped = Counter "millet_turns_stopped_total" []
        "Turns stopped at their limit, or by an operator.";
    CallsAbandoned = Counter "millet_calls_abandoned_total" []
        "Queued calls that did not start, because their callers had gone.";
    DeadlinesCut = Counter "millet_deadlines_cut_total" []
        "Deadlines cut to their type's maximum.";

    MessagesSent = Counter "millet_messages_sent_total" []
        "Messages that commits of this node have added to inboxes.";
    MessagesTaken = Counter "millet_messages_taken_total" []
        "Messages that commits of this node have removed from inboxes: run, parked, retried or dropped.";
    MessageFailures = Counter "millet_message_failures_total" []
        "Turns of messages that have failed, and were taken back.";
    MessagesParked = Counter "millet_messages_parked_total" []
        "Messages that this node has parked.";
    InboxParked = Gauge "millet_inbox_parked_messages" ["type"]
        "Parked messages in the store, by the type of their receiver. One node counts each type, about every 30 s; absent if there are none.";
    WakesMissed = Counter "millet_inbox_missed_wakes_total" ["cause"]
        "Receivers that this node could not wake, after a send or in a sweep. The next sweep tries again.";
    Transactions = Counter "millet_transactions_total" ["outcome"]
        "Transactions that began on this node: committed, aborted, or unknown.";
    TransactionRepeats = Counter "millet_transaction_repeats_total" []
        "Attempts of transactions that were taken back and repeated, mostly because a grain was busy.";
    RequestsReplayed = Counter "millet_requests_replayed_total" []
        "Repeated requests with an id that got their stored answer.";
    TasksStarted = Counter "millet_tasks_started_total" ["type"]
        "Stored tasks started.";
    TasksEnded = Counter "millet_tasks_ended_total" ["type", "outcome"]
        "Tasks ended: done, failed or cancelled.";
    TaskAttemptsFailed = Counter "millet_task_attempts_failed_total" ["type"]
        "Failed attempts of steps and compensations.";
    TasksHalted = Counter "millet_tasks_halted_total" ["type", "state"]
        "Tasks paused, or found stuck, which repeats every minute.";
    UnknownFieldsDropped = Counter "millet_unknown_fields_dropped_total" []
        "States and rows that lost stored fields which this build does not know. The log names the fields.";
    UnknownFieldsSkipped = Counter "millet_unknown_fields_skipped_total" []
        "Calls, messages and results with fields that this build does not know. The log names the fields.";
    UnknownFieldsInherited = Counter "millet_unknown_fields_inherited_total" []
        "Rows without an id that changed and kept unknown fields, which may belong to a replaced value.";

    DatabaseUp = Gauge "millet_database_up" []
        "1 while this node can use the database of node.state_store; absent without that setting.";
    DatabasePhase = Gauge "millet_database_phase" ["phase"]
        "1 for the current phase of the move into the database: waiting, moving or done.";
    DatabaseConnections = Gauge "millet_database_connections" []
        "Connections in this node's pool; one more watches the server.";
    DatabaseStatements = Counter "millet_database_statements_total" []
        "Statements sent to the database; one carries the operations of many grains.";
    DatabaseOperations = Counter "millet_database_operations_total" []
        "Loads, commits and other operations sent to the database.";
    DatabaseRepeats = Counter "millet_database_repeats_total" []
        "Operations that were sent again alone, after a lock or an error had stopped their statement.";
    DatabaseFailures = Counter "millet_database_failures_total" []
        "Statements to the database that have failed.";
    DatabaseUnknown = Counter "millet_database_unknown_outcomes_total" []
        "Failed statements that may have taken effect.";
    DatabaseResets = Counter "millet_database_resets_total" []
        "How often this node has dropped all activations of the database, as after its failover.";
    DatabaseLosses = Counter "millet_database_losses_total" []
        "How often the database lacked commits that it had acknowledged to this node.";

    ActivationsDeclined = Counter "millet_activations_declined_total" []
        "Activations refused because the node was full.";
    ActivationsShed = Counter "millet_activations_shed_total" []
        "Idle activations that were ended early to make room.";
    MigratedIn = Counter "millet_migrations_arrived_total" []
        "Grains that have arrived with their memory.";
    ImagesLost = Counter "millet_migration_images_lost_total" []
        "Migrating grains whose image was not sent or not used.";
    RebalancePlanned = Counter "millet_rebalance_planned_total" []
        "Moves that rebalancing has planned, those of dry runs included.";

    Sessions = Counter "millet_session_starts_total" []
        "Sessions of this node that have begun.";
    SessionsEnded = Counter "millet_session_ends_total" []
        "Sessions of this node that have ended, by a leave or without.";
    SessionRenewals = Counter "millet_session_renewals_total" []
        "Renewals of this node's sessions that were answered.";
    SessionRenewalAge = Gauge "millet_session_last_renewal_age_seconds" []
        "How long ago the last renewal was heard of; absent before the first.";
    SessionValidity = Gauge "millet_session_validity_seconds" []
        "What is left of the session's validity; 0 without a session, or while it is frozen.";
    SessionFreezes = Counter "millet_session_freezes_total" []
        "How often a session was not renewed in time: nothing leaves the node while it is frozen.";
    SessionFrozen = Counter "millet_session_frozen_seconds_total" []
        "How long sessions of this node were frozen.";

    RaftTerm = Gauge "millet_raft_term" ["group"]
        "The Raft term, as this metadata member knows it.";
    RaftLeader = Gauge "millet_raft_is_leader" ["group"]
        "1 on the metadata member that leads the group.";
    RaftHasLeader = Gauge "millet_raft_has_leader" ["group"]
        "1 while this metadata member knows who leads the group.";
    RaftLast = Gauge "millet_raft_last_log_index" ["group"]
        "The last entry in this member's log.";
    RaftCommitted = Gauge "millet_raft_committed_index" ["group"]
        "The last entry that this member knows to be committed.";
    RaftApplied = Gauge "millet_raft_applied_index" ["group"]
        "The last entry that this member has applied.";
    RaftLag = Gauge "millet_raft_apply_lag_entries" ["group"]
        "Entries in this member's log that it has not applied.";
    RaftFollowerLag = Gauge "millet_raft_follower_lag_entries" ["group", "member"]
        "At the leader: entries that a follower lacks.";
    RaftHandovers = Counter "millet_raft_handovers_total" ["reason"]
        "How often this member has given up its leadership by itself: `undialled`, `expiring`, `connected` or `preferred`.";
    RaftLogBytes = Gauge "millet_raft_log_bytes" ["group"]
        "Bytes of the entries in this member's log.";
    RaftSnapshotBytes = Gauge "millet_raft_snapshot_bytes" ["group"]
        "Bytes of this member's snapshot file; 0 if a checkpoint of redb takes its place.";
    RaftSnapshots = Counter "millet_raft_snapshots_total" ["group"]
        "Snapshots, and checkpoints in their place, that this member has written or received.";
    RaftSync = Histogram "millet_raft_log_sync_seconds" []
        "From the write of a batch to the log until it is durable (write and fdatasync).";
    StoreLatency = Histogram "millet_store_request_seconds" ["store"]
        "This node's requests to `meta`, `state` or the `database`, with those that time out.";
    StoreBytes = Gauge "millet_store_bytes" []
        "Values, table rows and messages in this member's built-in store, with their keys and after compression.";
    StoreQuota = Gauge "millet_store_quota_bytes" []
        "The size beyond which the built-in store refuses growth while this member leads.";
    StoreRefusals = Counter "millet_store_quota_refusals_total" []
        "Writes that the built-in store's quota has refused while this member led.";
    LeaseRows = Gauge "millet_lease_rows" []
        "Leases in the metadata store, as this member has applied it.";

    PeerReachable = Gauge "millet_peer_reachable" ["peer"]
        "0 while a peer has answered no probe for a TTL. A node probes the members, and up to 32 others.";
    PeerRoundTrip = Gauge "millet_peer_round_trip_seconds" ["peer"]
        "The shortest of the last four probes.";
    PeerFailedDials = Counter "millet_peer_failed_dials_total" ["peer"]
        "Probes, each a fresh connection, that got no answer.";
    PeerRedials = Counter "millet_peer_redials_total" ["peer"]
        "Connections that went silent and were replaced.";
    PeerStalls = Counter "millet_peer_stalls_total" ["peer"]
        "Times that only the connections for calls were silent for 15 s.";
    PeerBytesSent = Counter "millet_peer_sent_bytes_total" ["peer"]
        "Bytes written on the connections that this node has dialled, with those of Raft and saves.";
    PeerBytesTaken = Counter "millet_peer_received_bytes_total" ["peer"]
        "Bytes read on the connections that this node has dialled.";

    LinksOpened = Counter "millet_transport_links_opened_total" []
        "Links to other nodes that this node has dialled.";
    LinksClosed = Counter "millet_transport_links_closed_total" []
        "Links to other nodes that have ended, for whatever reason.";
    CallsSent = Counter "millet_transport_calls_sent_total" []
        "Calls and tells that were written to other nodes.";
    CallsTaken = Counter "millet_transport_calls_received_total" []
        "Calls and tells that came from other nodes.";
    TransportOverloaded = Counter "millet_transport_overloaded_total" []
        "Calls refused because too much was under way to one node.";
    LateReplies = Counter "millet_transport_late_replies_total" []
        "Answers of other nodes for which nobody waited any more.";
    HellosRefused = Counter "millet_transport_hellos_refused_total" ["reason"]
        "Links of other nodes that this node has refused: they mean another cluster, protocol, node or session.";
    FramesSent = Counter "millet_transport_sent_frames_total" ["lane"]
        "Frames written to other nodes, on lanes for calls and for control; each carries many messages.";
    BytesSent = Counter "millet_transport_sent_bytes_total" ["lane"]
        "Bytes of those frames.";
    FramesTaken = Counter "millet_transport_received_frames_total" ["lane"]
        "Frames that came from other nodes.";
    BytesTaken = Counter "millet_transport_received_bytes_total" ["lane"]
        "Bytes of those frames.";
    FramesOfEnded = Counter "millet_transport_ended_session_frames_total" []
        "Frames dropped because their sender's session has ended.";

    ConnectionsOpen = Gauge "millet_connections_open" ["port"]
        "Connections that others have open to a port; nodes have one for calls beside their other one.";
    ConnectionsRefused = Counter "millet_connections_refused_total" ["port", "reason"]
        "Connections that a port has turned away: its limits, what they spoke, their TLS handshake.";

    ClientSessions = Gauge "millet_client_sessions" []
        "Logged-in connections of clients at this gateway.";
    ClientLogins = Counter "millet_client_logins_total" ["kind"]
        "Logins that have succeeded at this gateway: of the kind login or resume.";
    ClientCalls = Counter "millet_client_calls_total" []
        "Calls of clients that this gateway has handed on to grains.";
    ClientMessages = Counter "millet_client_messages_total" []
        "Messages of users and rooms that this gateway has written to clients.";
    ClientGaps = Counter "millet_client_gaps_total" []
        "How often a client has missed messages that were no longer kept.";
    ClientRefusals = Counter "millet_client_refusals_total" ["reason"]
        "Requests that this gateway has refused and connections that it has ended, by the name that the client is told.";
    ClientBuffers = Gauge "millet_client_buffer_bytes" ["use"]
        "Bytes held for connections and for streams; each may take half of node.client_buffer_bytes.";
    ConfirmedMissed = Counter "millet_confirmed_pushes_missed_total" ["cause"]
        "Confirmed pushes that this node's outboxes have removed as expired, or dropped because they were full; absent without outboxes.";

    ProcessMemory = Gauge "process_resident_memory_bytes" []
        "Resident memory of the process.";
    ProcessFiles = Gauge "process_open_fds" []
        "Open file descriptors of the process.";
    ProcessFileLimit = Gauge "process_max_fds" []
        "How many file descriptors the process may open.";
    ProcessThreads = Gauge "process_threads" []
        "Threads of the process.";
    ProcessCpu = Counter "process_cpu_seconds_total" []
        "User and system time of the process.";
    ProcessStart = Gauge "process_start_time_seconds" []
        "When the process started, in seconds since 1970.";
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// What Prometheus's own checker asks for, and what this project asks for on top of it.
    #[test]
    fn names_are_of_one_form_and_say_their_unit() {
        let mut names = HashSet::new();
        for metric in Metric::ALL {
            let Declared { name, kind, labels, help } = metric.declared();
            assert!(names.insert(name), "{name} is there twice");
            assert!(name.starts_with("millet_") || name.starts_with("process_"), "{name}");
            assert!(name.chars().all(|c| c.is_ascii_lowercase() || c == '_'), "{name}");
            assert_eq!(name.ends_with("_total"), kind == Kind::Counter, "{name}");
            assert!(kind != Kind::Histogram || name.ends_with("_seconds"), "{name}");
            assert!(
                !["_ms", "_us", "_ns", "_mb", "_kb", "_milliseconds"].iter().any(|u| name.contains(u)),
                "{name}"
            );
            assert!(help.ends_with('.') && help.len() > 20 && !help.contains('\n'), "{name}: {help:?}");
            assert!(
                labels.iter().all(|l| !["le", "job", "instance"].contains(l)),
                "{name}: Prometheus's own label"
            );
        }
        // The order of the list is how the exposition finds a metric's place.
        assert!(Metric::ALL.iter().enumerate().all(|(n, metric)| *metric as usize == n));
    }
}
