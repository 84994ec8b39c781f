# Alerts: what is asked, for how long it must hold, how bad it is, what it says, and the page in docs/operate that helps.
# SEL is replaced by what selects this cluster, NODES by how many nodes there should be.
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
- alert: MilletNoMetadataLeader
  expr: max by (group) (millet_raft_is_leader{SEL}) == 0
  for: 30s
  severity: critical
  says: "Nobody leads the group {{ $labels.group }}: nodes freeze, and calls are refused."
  page: lose-a-majority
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
- alert: MilletSavesFail
  expr: rate(millet_state_save_failures_total{SEL}[5m]) > 0
  for: 5m
  severity: critical
  says: "Grains on {{ $labels.pod }} cannot save their state."
  page: full-disk
- alert: MilletStoreNearQuota
  expr: millet_store_bytes{SEL} > 0.8 * millet_store_quota_bytes{SEL}
  for: 15m
  severity: warning
  says: "The built-in store on {{ $labels.pod }} has used 80 % of its quota."
  page: full-disk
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
- alert: MilletCertificateExpires
  expr: min by (pod) (millet_certificate_validity_seconds{SEL} and millet_certificate_ending{SEL} == 1)
  for: 1h
  severity: warning
  says: "The certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}, and nobody has renewed it."
  page: certificates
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
- alert: MilletMessagesParked
  expr: max by (type) (millet_inbox_parked_messages{SEL}) > 0
  for: 1m
  severity: warning
  says: "{{ $value }} messages to {{ $labels.type }} are parked, and wait for an operator."
  page: inbox
- alert: MilletReceiversUnreachable
  expr: sum by (cause) (rate(millet_inbox_missed_wakes_total{SEL,cause="sweep"}[5m])) > 0
  for: 15m
  severity: warning
  says: "Messages wait because their receivers cannot be woken."
  page: inbox
