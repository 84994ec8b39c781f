# templates/_boards.tpl describes this format.
title: Data and commits
stats:
  - title: Saves
    unit: ops
    value: sum(rate(millet_state_saves_total{SEL}[$__rate_interval]))
  - title: Transactions committed
    unit: ops
    value: sum(rate(millet_transactions_total{SEL,outcome="committed"}[$__rate_interval]))
  - title: Sends
    unit: ops
    value: sum(rate(millet_messages_sent_total{SEL}[$__rate_interval]))
  - title: Failed saves
    about: Within the chosen time range.
    unit: short
    redFrom: 1
    value: round(sum(increase(millet_state_save_failures_total{SEL}[$__range])))
  - title: Parked messages
    unit: short
    redFrom: 1
    value: sum(max by (type) (millet_inbox_parked_messages{SEL})) or vector(0)
  - title: Built-in store, quota used
    unit: percentunit
    redFrom: 0.8
    value: max(millet_store_bytes{SEL} / millet_store_quota_bytes{SEL})
rows:
  - title: Saves and transactions
    graphs:
      - title: Saves by node
        unit: ops
        draw:
          "{{pod}}": rate(millet_state_saves_total{SEL}[$__rate_interval])
      - title: Changes not saved
        unit: ops
        draw:
          failed or unknown: sum(rate(millet_state_save_failures_total{SEL}[$__rate_interval]))
          dropped: sum(rate(millet_state_dirty_dropped_total{SEL}[$__rate_interval]))
          over the quota: sum(rate(millet_store_quota_refusals_total{SEL}[$__rate_interval]))
      - title: Transactions
        unit: ops
        draw:
          "{{outcome}}": sum by (outcome) (rate(millet_transactions_total{SEL}[$__rate_interval]))
      - title: Repeats
        about: Transactions repeat mostly because a grain is busy. A repeated request gets its stored answer.
        unit: ops
        draw:
          attempts of transactions: sum(rate(millet_transaction_repeats_total{SEL}[$__rate_interval]))
          requests with an id: sum(rate(millet_requests_replayed_total{SEL}[$__rate_interval]))
  - title: Inboxes
    graphs:
      - title: Messages
        about: Inboxes grow while more are sent than taken. Timed messages wait until they are due.
        unit: ops
        draw:
          sent: sum(rate(millet_messages_sent_total{SEL}[$__rate_interval]))
          taken: sum(rate(millet_messages_taken_total{SEL}[$__rate_interval]))
      - title: Failed deliveries
        unit: ops
        draw:
          turn failed: sum(rate(millet_message_failures_total{SEL}[$__rate_interval]))
          parked: sum(rate(millet_messages_parked_total{SEL}[$__rate_interval]))
          "not woken by a {{cause}}": sum by (cause) (rate(millet_inbox_missed_wakes_total{SEL}[$__rate_interval]))
      - title: Parked messages by receiver
        about: They wait for milletctl inbox retry or drop.
        unit: short
        empty: None
        draw:
          "{{type}}": max by (type) (millet_inbox_parked_messages{SEL})
  - title: Built-in store
    graphs:
      - title: Values, table rows and messages
        about: After compression.
        unit: bytes
        draw:
          "{{pod}}": millet_store_bytes{SEL}
      - title: Quota used
        unit: percentunit
        draw:
          "{{pod}}": millet_store_bytes{SEL} / millet_store_quota_bytes{SEL}
      - title: Logs and snapshots
        about: The largest of any member.
        unit: bytes
        draw:
          "{{group}} log": max by (group) (millet_raft_log_bytes{SEL})
          "{{group}} snapshot": max by (group) (millet_raft_snapshot_bytes{SEL})
  - title: PostgreSQL
    collapsedWithout: postgres
    graphs:
      - title: Nodes
        unit: short
        draw:
          can use it: sum(millet_database_up{SEL})
          "move {{phase}}": sum by (phase) (millet_database_phase{SEL}) > 0
      - title: Operations and statements
        about: One statement carries the operations of many grains.
        unit: ops
        draw:
          operations: sum(rate(millet_database_operations_total{SEL}[$__rate_interval]))
          statements: sum(rate(millet_database_statements_total{SEL}[$__rate_interval]))
          sent again alone: sum(rate(millet_database_repeats_total{SEL}[$__rate_interval]))
      - title: Connections
        unit: short
        draw:
          "{{pod}}": millet_database_connections{SEL}
      - title: Failed statements
        unit: ops
        draw:
          failed: sum(rate(millet_database_failures_total{SEL}[$__rate_interval]))
          outcome unknown: sum(rate(millet_database_unknown_outcomes_total{SEL}[$__rate_interval]))
      - title: Failovers and losses
        about: The highest count of any node since its start.
        unit: short
        draw:
          all activations dropped: max(millet_database_resets_total{SEL})
          acknowledged commits lost: max(millet_database_losses_total{SEL})
