# Alerts: the query, how long it must hold, the severity, the summary, and the page in docs/operate with its section.
# SEL is replaced by what selects this cluster, NODES and MEMBERS by how many there should be, and HEARTBEAT_MS by that
# setting. An alert that `needs` a feature is left out without it. Each alert has a case in helm/alert-cases.txt.

# Cluster
- alert: MilletNodesMissing
  expr: count(millet_node_info{SEL}) < NODES or absent(millet_node_info{SEL})
  for: 2m
  severity: warning
  says: Fewer than NODES nodes answer.
  page: lose-a-node
- alert: MilletNodeNotReady
  expr: millet_node_ready{SEL} == 0
  for: 2m
  severity: warning
  says: "{{ $labels.pod }} takes no calls."
  page: lose-a-node
# A node computes its start time for each scrape, so `changes` of that would count more than restarts.
- alert: MilletNodeRestarts
  expr: resets(process_cpu_seconds_total{SEL}[30m]) >= 3
  for: 0s
  severity: warning
  says: "{{ $labels.pod }} has restarted {{ $value }} times in 30 minutes."
  page: alerts
  section: a-node-keeps-restarting
- alert: MilletMembersMissing
  expr: count(count by (pod) (millet_raft_term{SEL})) < MEMBERS
  for: 5m
  severity: warning
  says: "Only {{ $value }} of MEMBERS metadata members answer."
  page: alerts
  section: members-do-not-answer
- alert: MilletMajorityMissing
  expr: (count(count by (pod) (millet_raft_term{SEL})) or vector(0)) < MEMBERS / 2
  for: 2m
  severity: critical
  says: "Most metadata members do not answer. Without them, nodes freeze."
  page: alerts
  section: members-do-not-answer
- alert: MilletNoMetadataLeader
  expr: max by (group) (millet_raft_is_leader{SEL}) == 0
  for: 30s
  severity: critical
  says: "Nobody leads the group {{ $labels.group }}: nodes freeze, and calls are refused."
  page: lose-a-majority
- alert: MilletElectionsRepeat
  expr: max by (group) (changes(millet_raft_term{SEL}[15m])) > 10
  for: 0s
  severity: warning
  says: "The group {{ $labels.group }} keeps electing leaders."
  page: alerts
  section: elections-repeat
- alert: MilletMemberBehind
  expr: max by (group) (millet_raft_committed_index{SEL}) - on (group) group_right millet_raft_applied_index{SEL} > 10000
  for: 5m
  severity: warning
  says: "{{ $labels.pod }} is {{ $value }} entries behind."
  page: lose-a-member
- alert: MilletSessionsFreeze
  expr: increase(millet_session_freezes_total{SEL}[10m]) > 3
  for: 0s
  severity: warning
  says: "{{ $labels.pod }} is not renewed in time, again and again: too little CPU, a slow disk or a bad link."
  page: lose-a-node
- alert: MilletLogIsSlow
  expr: histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{SEL}[5m]))) > 0.1
  for: 10m
  severity: warning
  says: "The disk of {{ $labels.pod }} takes {{ $value | humanizeDuration }} to make a write durable."
  page: full-disk
- alert: MilletCertificateExpires
  expr: min by (pod) (millet_certificate_validity_seconds{SEL} and millet_certificate_ending{SEL} == 1)
  for: 1h
  severity: warning
  says: "The certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}, and nobody has renewed it."
  page: certificates
- alert: MilletOpenFilesNearLimit
  expr: process_open_fds{SEL} / process_max_fds{SEL} > 0.9
  for: 5m
  severity: warning
  says: "{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its open file limit."
  page: alerts
  section: a-node-is-at-a-limit
- alert: MilletNodeFull
  expr: rate(millet_activations_declined_total{SEL}[5m]) > 0
  for: 10m
  severity: warning
  says: "{{ $labels.pod }} is full, and refuses activations."
  page: alerts
  section: a-node-is-at-a-limit
- alert: MilletLinksOverloaded
  expr: rate(millet_transport_overloaded_total{SEL}[5m]) + rate(millet_tells_overloaded_total{SEL}[5m]) > 0
  for: 10m
  severity: warning
  says: "{{ $labels.pod }} refuses calls or tells: too many are on their way to other nodes."
  page: alerts
  section: a-node-is-at-a-limit

# Network
# Nodes keep probing a member that is down. So a node's links count only if more of them fail than members are missing.
- alert: MilletLinkFails
  expr: millet_peer_reachable{SEL} == 0 and on (pod) count by (pod) (millet_peer_reachable{SEL} == 0) > MEMBERS - scalar(count(count by (pod) (millet_raft_term{SEL})))
  for: 90s
  severity: warning
  says: "{{ $labels.pod }} cannot reach {{ $labels.peer }}."
  page: network
  section: a-link-fails
- alert: MilletNodeSetAside
  expr: millet_node_set_aside{SEL} == 1
  for: 1m
  severity: warning
  says: "{{ $labels.pod }} is set aside because its links have failed."
  page: network
  section: a-node-is-set-aside
- alert: MilletLeaderHandedOver
  expr: sum by (pod, reason) (increase(millet_raft_handovers_total{SEL,reason=~"undialled|expiring"}[15m])) > 0
  for: 0s
  severity: warning
  says: "{{ $labels.pod }} has given up leadership because other nodes did not reach it ({{ $labels.reason }})."
  page: network
  section: a-leader-cannot-be-reached
# With `irate`, the failures of one crash count for two scrapes at most. `rate` would keep them for its whole range.
- alert: MilletCallsFail
  expr: sum by (at) (irate(millet_calls_total{SEL,at!="caller",owner="program",outcome=~"unavailable|deadline|unknown"}[2m])) / sum by (at) (irate(millet_calls_total{SEL,at!="caller",owner="program"}[2m])) > 0.05
  for: 2m
  severity: warning
  says: "{{ $value | humanizePercentage }} of the calls at the {{ $labels.at }} port get no answer from their grain."
  page: network
  section: calls-fail
# Callers do not count what a grain on their own node answers, so the failures are compared with all turns.
- alert: MilletCallsFailInCluster
  expr: sum(irate(millet_calls_total{SEL,at="caller",owner="program",outcome=~"unavailable|deadline|unknown"}[2m])) > 0.05 * sum(irate(millet_grain_calls_total{SEL,type!~"millet[.].*"}[2m]))
  for: 2m
  severity: warning
  says: "{{ $value | humanize }} calls a second get no answer from their grain."
  page: network
  section: calls-fail
# Connections to a dead machine go silent too, but there new dials fail as well. A failing link has its own alert.
- alert: MilletConnectionsGoSilent
  expr: round(sum(increase(millet_peer_redials_total{SEL}[5m]) unless increase(millet_peer_failed_dials_total{SEL}[5m]) > 0)) >= 3 unless on () min_over_time(millet_peer_reachable{SEL}[6m]) == 0
  for: 1m
  severity: warning
  says: "About {{ $value }} connections between nodes went silent in 5 minutes, and were replaced."
  page: network
  section: connections-go-silent
- alert: MilletCallsStall
  expr: sum by (peer) (increase(millet_peer_stalls_total{SEL}[5m])) > 0
  for: 1m
  severity: warning
  says: "Calls to {{ $labels.peer }} got no answer for 15 s, while the node could be reached."
  page: network
  section: connections-go-silent
# One lost packet makes one probe slow, so two nodes must agree.
- alert: MilletPeerIsSlow
  expr: count by (peer) (millet_peer_round_trip_seconds{SEL} > HEARTBEAT_MS / 1000 and millet_peer_reachable{SEL} == 1) >= 2
  for: 2m
  severity: warning
  says: "The round trip to {{ $labels.peer }} takes over HEARTBEAT_MS ms from {{ $value }} nodes."
  page: network
  section: a-peer-or-the-store-is-slow
# A member that is down lags too, and has its own alert.
- alert: MilletFollowerLags
  expr: millet_raft_follower_lag_entries{SEL} > 1000 and on () count(count by (pod) (millet_raft_term{SEL})) >= MEMBERS
  for: 2m
  severity: warning
  says: "Member {{ $labels.member }} is {{ $value }} entries behind the leader of the group {{ $labels.group }}."
  page: network
  section: a-peer-or-the-store-is-slow
# It waits longer than its range, so that one failover does not fire it.
- alert: MilletStoreIsSlow
  expr: histogram_quantile(0.9, sum by (le, pod, store) (rate(millet_store_request_seconds_bucket{SEL}[2m]))) > 0.5
  for: 3m
  severity: warning
  says: "One in ten requests of {{ $labels.pod }} to the store {{ $labels.store }} takes {{ $value | humanizeDuration }} or more."
  page: network
  section: a-peer-or-the-store-is-slow
# As `milletctl check meta`, it accepts a single member, and a cluster that is all in one zone.
- alert: MilletMajorityInOneZone
  expr: count by (zone) (millet_node_zone_info{SEL} and on (pod) millet_raft_term{SEL}) > MEMBERS / 2 > 1 and on () count(count by (zone) (millet_node_zone_info{SEL})) > 1
  for: 2m
  severity: warning
  says: "The zone {{ $labels.zone }} holds {{ $value }} of MEMBERS metadata members. Its loss would stop the cluster."
  page: zones
  section: one-zone-holds-a-majority

# Grains
- alert: MilletGrainOverloaded
  expr: sum by (type) (rate(millet_grain_overloaded_total{SEL}[5m])) > 0
  for: 5m
  severity: warning
  says: "Callers of {{ $labels.type }} are refused: a mailbox is full."
  page: hot-grain
- alert: MilletCallsExpire
  expr: sum by (type) (rate(millet_grain_expired_total{SEL}[5m])) > 0
  for: 10m
  severity: warning
  says: "Calls of {{ $labels.type }} wait until their deadline has passed."
  page: stuck-turn
- alert: MilletGrainsQuarantined
  expr: sum by (type) (millet_grains_quarantined{SEL}) > 0
  for: 1m
  severity: warning
  says: "{{ $value }} grains of {{ $labels.type }} have panicked too often."
  page: quarantine
- alert: MilletGrainsPanic
  expr: sum by (type) (rate(millet_grain_panics_total{SEL}[5m])) > 0
  for: 10m
  severity: warning
  says: "Turns of {{ $labels.type }} keep panicking."
  page: alerts
  section: grains-fail
- alert: MilletTurnsStopped
  expr: sum(rate(millet_turns_stopped_total{SEL}[5m])) > 0
  for: 10m
  severity: warning
  says: "Turns keep being stopped at their limit."
  page: stuck-turn
- alert: MilletActivationsFail
  expr: sum by (type) (rate(millet_activations_failed_total{SEL}[5m])) > 0
  for: 10m
  severity: warning
  says: "Grains of {{ $labels.type }} cannot be activated."
  page: alerts
  section: grains-fail
- alert: MilletRemindersFail
  expr: sum(rate(millet_reminder_calls_total{SEL,outcome="failed"}[5m])) > 0
  for: 15m
  severity: warning
  says: "Calls of reminders keep failing."
  page: alerts
  section: reminders-fail-or-are-late
- alert: MilletRemindersLate
  expr: sum(rate(millet_reminder_late_calls_total{SEL}[5m])) > 0
  for: 15m
  severity: warning
  says: "Reminders are called more than 10 s late."
  page: alerts
  section: reminders-fail-or-are-late

# Data and commits
- alert: MilletSavesFail
  expr: rate(millet_state_save_failures_total{SEL}[5m]) > 0
  for: 5m
  severity: critical
  says: "Grains on {{ $labels.pod }} cannot save their state."
  page: full-disk
- alert: MilletChangesDropped
  expr: increase(millet_state_dirty_dropped_total{SEL}[15m]) > 0
  for: 0s
  severity: warning
  says: "{{ $labels.pod }} has dropped changed states unsaved."
  page: alerts
  section: changes-were-dropped
- alert: MilletStoreNearQuota
  expr: millet_store_bytes{SEL} > 0.8 * millet_store_quota_bytes{SEL}
  for: 15m
  severity: warning
  says: "The built-in store on {{ $labels.pod }} has used 80 % of its quota."
  page: full-disk
- alert: MilletStoreFull
  expr: sum(rate(millet_store_quota_refusals_total{SEL}[5m])) > 0
  for: 0s
  severity: critical
  says: "The built-in store has reached its quota, and refuses writes."
  page: full-disk
  section: the-quota
- alert: MilletDatabaseDown
  expr: millet_database_up{SEL} == 0
  for: 1m
  severity: critical
  says: "{{ $labels.pod }} cannot use the database."
  page: postgres
- alert: MilletDatabaseLostCommits
  expr: increase(millet_database_losses_total{SEL}[1h]) > 0
  for: 0s
  severity: critical
  says: "The database has lost commits that it had acknowledged to {{ $labels.pod }}."
  page: postgres
- alert: MilletDatabaseMoveUnfinished
  expr: max(millet_database_phase{SEL,phase="moving"}) == 1
  for: 1h
  severity: warning
  says: "The move into the database has not ended after an hour. If it was interrupted, run it again."
  page: postgres
  section: move-a-running-cluster
- alert: MilletTransactionsUnknown
  expr: sum(rate(millet_transactions_total{SEL,outcome="unknown"}[5m])) > 0
  for: 10m
  severity: warning
  says: "Transactions keep ending with an unknown outcome."
  page: alerts
  section: transactions-repeat-or-end-unknown
- alert: MilletTransactionsRepeat
  expr: (sum(rate(millet_transaction_repeats_total{SEL}[5m])) > 1) > 2 * sum(rate(millet_transactions_total{SEL}[5m]))
  for: 15m
  severity: warning
  says: "Transactions are repeated more than twice on average."
  page: alerts
  section: transactions-repeat-or-end-unknown
- alert: MilletMessagesParked
  expr: max by (type) (millet_inbox_parked_messages{SEL}) > 0
  for: 1m
  severity: warning
  says: "{{ $value }} messages to {{ $labels.type }} are parked, and wait for an operator."
  page: inbox
- alert: MilletTasksPaused
  expr: sum by (type) (increase(millet_tasks_halted_total{SEL,state="paused"}[1h])) > 0
  for: 0s
  severity: warning
  says: "Tasks of {{ $labels.type }} were paused, and wait for an operator."
  page: tasks
- alert: MilletTasksStuck
  expr: sum by (type) (rate(millet_tasks_halted_total{SEL,state="stuck"}[5m])) > 0
  for: 10m
  severity: warning
  says: "The running build cannot go on with tasks of {{ $labels.type }}."
  page: tasks
- alert: MilletReceiversUnreachable
  expr: sum by (cause) (rate(millet_inbox_missed_wakes_total{SEL,cause="sweep"}[5m])) > 0
  for: 15m
  severity: warning
  says: "Messages wait because their receivers cannot be woken."
  page: inbox

# Players
- alert: MilletNoGateway
  needs: gateway
  expr: absent(millet_client_sessions{SEL})
  for: 2m
  severity: critical
  says: "No gateway answers."
  page: alerts
  section: no-gateway-answers
- alert: MilletGatewayFull
  needs: gateway
  expr: rate(millet_client_refusals_total{SEL,reason=~"full|memory"}[5m]) > 0
  for: 5m
  severity: warning
  says: "{{ $labels.pod }} is at a limit, and refuses clients with {{ $labels.reason }}."
  page: clients
  section: when-clients-complain
- alert: MilletClientsRefused
  needs: gateway
  expr: sum by (reason) (rate(millet_client_refusals_total{SEL,reason=~"busy|crowded"}[5m])) > 0.1
  for: 10m
  severity: warning
  says: "Clients keep being refused with {{ $labels.reason }}."
  page: clients
  section: when-clients-complain
- alert: MilletTokensRefused
  needs: gateway
  expr: (sum(rate(millet_client_refusals_total{SEL,reason=~"bad_token|token_audience"}[5m])) > 0.1) > sum(rate(millet_client_logins_total{SEL,kind="login"}[5m]))
  for: 10m
  severity: warning
  says: "Gateways refuse more tokens than they accept logins."
  page: clients
  section: when-clients-complain
- alert: MilletMiddlewarePanics
  needs: gateway
  expr: sum(rate(millet_client_refusals_total{SEL,reason="middleware_failed"}[5m])) > 0
  for: 10m
  severity: warning
  says: "The middleware of gateways keeps panicking."
  page: clients
  section: when-clients-complain
- alert: MilletConfirmedPushesDropped
  expr: sum(increase(millet_confirmed_pushes_missed_total{SEL,cause="dropped"}[15m])) > 0
  for: 0s
  severity: warning
  says: "Confirmed pushes were dropped because an outbox is full."
  page: alerts
  section: confirmed-pushes-were-dropped

# Backups. BACKUP_JOB selects the CronJob in kube-state-metrics, and BACKUP_HOURS is backup.maxAgeHours.
# Before the first success the age counts from the CronJob's creation, and without either metric from 1970.
- alert: MilletBackupTooOld
  needs: backup
  expr: time() - (max(kube_cronjob_status_last_successful_time{BACKUP_JOB}) or max(kube_cronjob_created{BACKUP_JOB}) or vector(0)) > BACKUP_HOURS * 3600
  for: 15m
  severity: warning
  says: No backup is known to have succeeded in the last BACKUP_HOURS h.
  page: backups
  section: the-last-backup-is-too-old

# The archive. ARCHIVER selects the archiver's metrics, and BASE_SECONDS is archive.baseEvery.
# During an upgrade two archivers run, and the better one counts.
- alert: MilletArchiveBehind
  needs: archive
  expr: min(millet_archive_lag_seconds{ARCHIVER}) > 60 or absent(millet_archive_lag_seconds{ARCHIVER})
  for: 5m
  severity: warning
  says: The archive is over a minute behind, or no archiver answers.
  page: archive
  section: the-archive-is-behind
- alert: MilletArchiveGap
  needs: archive
  expr: max(millet_archive_restorable{ARCHIVER}) == 0 or min(millet_archive_base_age_seconds{ARCHIVER}) > 2 * BASE_SECONDS
  for: 15m
  severity: warning
  says: The archive cannot restore the newest moment, or its next base is overdue.
  page: archive
  section: the-archive-has-a-gap
