# templates/_boards.tpl describes this format.
# This board has no title of its own: it is named after the release.
stats:
  - title: Nodes ready
    unit: short
    redBelow: NODES
    value: sum(millet_node_ready{SEL}) or vector(0)
  - title: Members
    about: Metadata members that answer.
    unit: short
    redBelow: MEMBERS
    value: count(count by (pod) (millet_raft_term{SEL})) or vector(0)
  - title: Groups with a leader
    about: The two Raft groups are meta and state. A leader that has lost its majority can still count.
    unit: short
    redBelow: 2
    value: sum(max by (group) (millet_raft_is_leader{SEL})) or vector(0)
  - title: Activations
    unit: short
    value: sum(millet_activations{SEL})
  - title: Calls
    about: Without Millet's own grains.
    unit: ops
    value: sum(rate(millet_grain_calls_total{SEL,type!~"millet[.].*"}[$__rate_interval]))
  - title: Latency, p99
    about: Without Millet's own grains.
    unit: s
    value: histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{SEL,type!~"millet[.].*"}[$__rate_interval])))
rows:
  - title: Nodes
    graphs:
      - title: Nodes
        unit: short
        draw:
          ready: sum(millet_node_ready{SEL})
          "version {{version}}": count by (version) (millet_node_info{SEL})
      - title: Activations by node
        unit: short
        draw:
          "{{pod}}": sum by (pod) (millet_activations{SEL})
      - title: Calls by node
        about: Without Millet's own grains.
        unit: ops
        draw:
          "{{pod}}": sum by (pod) (rate(millet_grain_calls_total{SEL,type!~"millet[.].*"}[$__rate_interval]))
      - title: CPU, cores
        unit: short
        draw:
          "{{pod}}": rate(process_cpu_seconds_total{SEL}[$__rate_interval])
      - title: Memory
        unit: bytes
        draw:
          "{{pod}}": process_resident_memory_bytes{SEL}
      - title: Open files, share of the limit
        unit: percentunit
        draw:
          "{{pod}}": process_open_fds{SEL} / process_max_fds{SEL}
  - title: Sessions and metadata
    graphs:
      - title: Validity of sessions
        about: A node freezes at 0, until its session is renewed.
        unit: s
        draw:
          "{{pod}}": millet_session_validity_seconds{SEL}
      - title: Time frozen
        about: Nothing leaves a frozen node.
        unit: percentunit
        draw:
          "{{pod}}": rate(millet_session_frozen_seconds_total{SEL}[$__rate_interval])
      - title: Leases
        unit: short
        draw:
          leases: max(millet_lease_rows{SEL})
      - title: Leaders and their terms
        about: Each election raises the term.
        unit: short
        draw:
          "{{group}} {{pod}}": millet_raft_term{SEL} and millet_raft_is_leader{SEL} == 1
      - title: Log sync, p99
        about: Every write to the built-in store waits for this on a majority.
        unit: s
        draw:
          "{{pod}}": histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{SEL}[$__rate_interval])))
      - title: Log entries not applied
        unit: short
        draw:
          "{{group}} {{pod}}": millet_raft_apply_lag_entries{SEL}
  - title: Network
    graphs:
      - title: Sent to other nodes
        about: On the connections that a node has dialled, Raft and saves included. Answers are what came back on them.
        unit: Bps
        draw:
          "{{pod}}": sum by (pod) (rate(millet_peer_sent_bytes_total{SEL}[$__rate_interval]))
          "answers to {{pod}}": sum by (pod) (rate(millet_peer_received_bytes_total{SEL}[$__rate_interval]))
      - title: Faults between nodes
        unit: ops
        draw:
          links closed: sum(rate(millet_transport_links_closed_total{SEL}[$__rate_interval]))
          links refused: sum(rate(millet_transport_hellos_refused_total{SEL}[$__rate_interval]))
          calls refused: sum(rate(millet_transport_overloaded_total{SEL}[$__rate_interval]))
          late replies: sum(rate(millet_transport_late_replies_total{SEL}[$__rate_interval]))
      - title: Open connections
        unit: short
        draw:
          "{{port}}": sum by (port) (millet_connections_open{SEL})
      - title: Refused connections
        unit: ops
        empty: None
        draw:
          "{{port}} {{reason}}": sum by (port, reason) (rate(millet_connections_refused_total{SEL}[$__rate_interval])) > 0
      - title: Certificates expire in
        unit: s
        empty: No TLS
        draw:
          "{{port}}": min by (port) (millet_certificate_validity_seconds{SEL})
