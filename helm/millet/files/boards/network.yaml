# templates/_boards.tpl describes this format.
title: Network
stats:
  - title: Failing links
    about: Each direction counts. Links to a member that is down fail too.
    unit: short
    redFrom: 1
    value: count(millet_peer_reachable{SEL} == 0) or vector(0)
  - title: Nodes set aside
    unit: short
    redFrom: 1
    value: sum(millet_node_set_aside{SEL})
  - title: Calls without an answer
    about: The share of calls at the ports api and client that end as unavailable, unknown, or past their deadline.
    unit: percentunit
    redFrom: 0.05
    empty: No calls
    value: (sum(rate(millet_calls_total{SEL,at!="caller",owner="program",outcome=~"unavailable|deadline|unknown"}[$__rate_interval])) or vector(0)) / (sum(rate(millet_calls_total{SEL,at!="caller",owner="program"}[$__rate_interval])) > 0)
  - title: Longest round trip
    unit: s
    empty: No peers
    value: max(millet_peer_round_trip_seconds{SEL} and millet_peer_reachable{SEL} == 1)
rows:
  - title: Links
    graphs:
      - title: Failing links
        unit: short
        empty: None
        draw:
          "{{pod}} cannot reach {{peer}}": 1 - millet_peer_reachable{SEL} > 0
      - title: Failed dials and silent connections
        unit: ops
        empty: None
        draw:
          "{{pod}} to {{peer}}, failed": rate(millet_peer_failed_dials_total{SEL}[$__rate_interval]) > 0
          "{{pod}} to {{peer}}, silent": rate(millet_peer_redials_total{SEL}[$__rate_interval]) > 0
      - title: Longest round trips
        about: The top ten at each moment.
        unit: s
        empty: No peers
        draw:
          "{{pod}} to {{peer}}": topk(10, millet_peer_round_trip_seconds{SEL} and millet_peer_reachable{SEL} == 1)
      - title: Busiest links
        about: The top ten at each moment, in both directions, Raft and saves included.
        unit: Bps
        empty: No peers
        draw:
          "{{pod}} to {{peer}}": topk(10, rate(millet_peer_sent_bytes_total{SEL}[$__rate_interval]) + rate(millet_peer_received_bytes_total{SEL}[$__rate_interval]))
  - title: Calls and stores
    graphs:
      - title: Calls by outcome
        about: Refused calls returned the method's own error. Callers leave out what a grain on their own node answers.
        unit: ops
        empty: None
        draw:
          "{{outcome}} at {{at}}": sum by (at, outcome) (rate(millet_calls_total{SEL,owner="program"}[$__rate_interval])) > 0
      - title: Failed calls by node
        about: At the caller, by the owner of the grain, which is the program or Millet.
        unit: ops
        empty: None
        draw:
          "{{pod}} {{owner}}": sum by (pod, owner) (rate(millet_calls_total{SEL,at="caller",outcome!~"ok|refused"}[$__rate_interval])) > 0
      - title: Requests to stores, p90
        unit: s
        draw:
          "{{pod}} {{store}}": histogram_quantile(0.9, sum by (le, pod, store) (rate(millet_store_request_seconds_bucket{SEL}[$__rate_interval]))) > 0
  - title: Members and zones
    graphs:
      - title: Entries behind the leader
        unit: short
        empty: No followers
        draw:
          "{{group}} member {{member}}": max by (group, member) (millet_raft_follower_lag_entries{SEL})
      - title: Leaders that handed over
        about: Within the last 5 minutes.
        unit: short
        empty: None
        draw:
          "{{pod}} {{reason}}": round(increase(millet_raft_handovers_total{SEL}[5m])) > 0
      - title: Nodes set aside
        unit: short
        empty: None
        draw:
          "{{pod}}": millet_node_set_aside{SEL} == 1
      - title: Zones
        unit: short
        empty: No zones
        draw:
          "nodes in {{zone}}": count by (zone) (millet_node_zone_info{SEL})
          "members in {{zone}}": count by (zone) (millet_node_zone_info{SEL} and on (pod) millet_raft_term{SEL})
