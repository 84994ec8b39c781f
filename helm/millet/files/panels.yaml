# The dashboard's panels, two in a row: title, unit as Grafana names it, and what is drawn, by legend. SEL is replaced by
# what selects this cluster. Panels with `gateway` are left out where there is none.
- title: Nodes ready
  unit: short
  draw: { ready: 'sum(millet_node_ready{SEL})', "all": 'count(millet_node_info{SEL})' }
- title: Activations by type
  unit: short
  draw: { "{{type}}": 'sum by (type) (millet_activations{SEL})' }
- title: Calls a second
  unit: ops
  draw: { "{{type}}.{{method}}": 'sum by (type, method) (rate(millet_grain_calls_total{SEL}[1m]))' }
- title: Latency, p99
  unit: s
  draw: { "{{type}}.{{method}}": 'histogram_quantile(0.99, sum by (le, type, method) (rate(millet_grain_latency_seconds_bucket{SEL}[5m])))' }
- title: Waiting in mailboxes and running, mean
  unit: s
  draw:
    "{{type}} waits": 'sum by (type) (rate(millet_grain_mailbox_wait_seconds_sum{SEL}[5m])) / sum by (type) (rate(millet_grain_mailbox_wait_seconds_count{SEL}[5m]))'
    "{{type}} runs": 'sum by (type) (rate(millet_grain_run_seconds_sum{SEL}[5m])) / sum by (type) (rate(millet_grain_run_seconds_count{SEL}[5m]))'
- title: Calls refused or lost a second
  unit: ops
  draw:
    "{{type}} overloaded": 'sum by (type) (rate(millet_grain_overloaded_total{SEL}[1m]))'
    "{{type}} expired": 'sum by (type) (rate(millet_grain_expired_total{SEL}[1m]))'
    "{{type}} fenced": 'sum by (type) (rate(millet_grain_fenced_outputs_total{SEL}[1m]))'
- title: Validity of sessions
  unit: s
  draw: { "{{pod}}": 'millet_session_validity_seconds{SEL}' }
- title: Metadata leader
  unit: short
  draw: { "{{group}} {{pod}}": 'millet_raft_is_leader{SEL}' }
- title: Log sync, p99
  unit: s
  draw: { "{{pod}}": 'histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{SEL}[5m])))' }
- title: Log entries not applied
  unit: short
  draw: { "{{group}} {{pod}}": 'millet_raft_apply_lag_entries{SEL}' }
- title: Memory
  unit: bytes
  draw: { "{{pod}}": 'process_resident_memory_bytes{SEL}' }
- title: CPU, cores
  unit: short
  draw: { "{{pod}}": 'rate(process_cpu_seconds_total{SEL}[1m])' }
- title: Clients logged in
  unit: short
  gateway: true
  draw: { "{{pod}}": 'millet_client_sessions{SEL}' }
- title: Clients' logins, gaps and refusals a second
  unit: ops
  gateway: true
  draw:
    "{{kind}}": 'sum by (kind) (rate(millet_client_logins_total{SEL}[1m]))'
    gaps: 'sum(rate(millet_client_gaps_total{SEL}[1m]))'
    "{{reason}}": 'sum by (reason) (rate(millet_client_refusals_total{SEL}[1m])) > 0'
