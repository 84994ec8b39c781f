# templates/_boards.tpl describes this format.
title: Grains
variables:
  type: millet_activations{SEL}
stats:
  - title: Activations
    unit: short
    value: sum(millet_activations{SEL,type=~"$type"})
  - title: Calls
    about: Without Millet's own grains.
    unit: ops
    value: sum(rate(millet_grain_calls_total{SEL,type=~"$type",type!~"millet[.].*"}[$__rate_interval]))
  - title: Latency, p50
    about: Without Millet's own grains.
    unit: s
    value: histogram_quantile(0.5, sum by (le) (rate(millet_grain_latency_seconds_bucket{SEL,type=~"$type",type!~"millet[.].*"}[$__rate_interval])))
  - title: Latency, p99
    about: Without Millet's own grains.
    unit: s
    value: histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{SEL,type=~"$type",type!~"millet[.].*"}[$__rate_interval])))
  - title: Panics
    about: Within the chosen time range.
    unit: short
    redFrom: 1
    value: round(sum(increase(millet_grain_panics_total{SEL,type=~"$type"}[$__range])))
  - title: In quarantine
    unit: short
    redFrom: 1
    value: sum(millet_grains_quarantined{SEL,type=~"$type"})
rows:
  - title: Calls
    graphs:
      - title: Busiest methods
        about: The top ten at each moment.
        unit: ops
        draw:
          "{{type}}.{{method}}": topk(10, sum by (type, method) (rate(millet_grain_calls_total{SEL,type=~"$type"}[$__rate_interval])) > 0)
      - title: Slowest methods, p99
        about: The top ten at each moment, from arrival at the node to the reply. One turn in 16 is timed.
        unit: s
        draw:
          "{{type}}.{{method}}": topk(10, histogram_quantile(0.99, sum by (le, type, method) (rate(millet_grain_latency_seconds_bucket{SEL,type=~"$type"}[$__rate_interval]))) > 0)
      - title: Waiting in the mailbox, p99
        about: Long waits with short turns point to a hot grain.
        unit: s
        draw:
          "{{type}}": histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_mailbox_wait_seconds_bucket{SEL,type=~"$type"}[$__rate_interval]))) > 0
      - title: Running, p99
        about: From the start of a turn to its reply, saving included.
        unit: s
        draw:
          "{{type}}": histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_run_seconds_bucket{SEL,type=~"$type"}[$__rate_interval]))) > 0
  - title: Failures
    graphs:
      - title: Calls refused or lost
        about: The mailbox was full, the deadline passed before the turn, or the lease had ended. Calls that failed at the caller or at a port are counted for all types together.
        unit: ops
        empty: None
        draw:
          "{{type}} overloaded": sum by (type) (rate(millet_grain_overloaded_total{SEL,type=~"$type"}[$__rate_interval])) > 0
          "{{type}} expired": sum by (type) (rate(millet_grain_expired_total{SEL,type=~"$type"}[$__rate_interval])) > 0
          "{{type}} fenced": sum by (type) (rate(millet_grain_fenced_outputs_total{SEL,type=~"$type"}[$__rate_interval])) > 0
          "{{outcome}} at {{at}}": sum by (at, outcome) (rate(millet_calls_total{SEL,owner="program",outcome!~"ok|refused"}[$__rate_interval])) > 0
      - title: Panics and failed activations
        unit: ops
        empty: None
        draw:
          "{{type}} panicked": sum by (type) (rate(millet_grain_panics_total{SEL,type=~"$type"}[$__rate_interval])) > 0
          "{{type}} not activated": sum by (type) (rate(millet_activations_failed_total{SEL,type=~"$type"}[$__rate_interval])) > 0
  - title: Activations
    graphs:
      - title: Activations by type
        unit: short
        draw:
          "{{type}}": sum by (type) (millet_activations{SEL,type=~"$type"}) > 0
      - title: Activations started
        unit: ops
        empty: None
        draw:
          "{{type}}": sum by (type) (rate(millet_activations_started_total{SEL,type=~"$type"}[$__rate_interval])) > 0
      - title: Background turns
        about: Timers, and results of spawned work.
        unit: ops
        empty: None
        draw:
          "{{type}}": sum by (type) (rate(millet_grain_background_turns_total{SEL,type=~"$type"}[$__rate_interval])) > 0
  - title: All types together
    graphs:
      - title: Reminder calls
        about: Failed calls are repeated. Refused ones returned the method's own error.
        unit: ops
        draw:
          "{{outcome}}": sum by (outcome) (rate(millet_reminder_calls_total{SEL}[$__rate_interval]))
          over 10 s late: sum(rate(millet_reminder_late_calls_total{SEL}[$__rate_interval]))
      - title: Waiting messages
        about: The limit is node.max_mailbox_bytes.
        unit: bytes
        draw:
          "{{pod}}": millet_mailbox_bytes{SEL}
      - title: Tells and spawned work
        unit: ops
        draw:
          tells lost: sum(rate(millet_tells_lost_total{SEL}[$__rate_interval]))
          tells refused: sum(rate(millet_tells_overloaded_total{SEL}[$__rate_interval]))
          work refused: sum(rate(millet_spawned_work_refused_total{SEL}[$__rate_interval]))
      - title: Full nodes
        about: The limits are node.max_activations and node.max_memory_bytes.
        unit: ops
        draw:
          activations refused: sum(rate(millet_activations_declined_total{SEL}[$__rate_interval]))
          ended early: sum(rate(millet_activations_shed_total{SEL}[$__rate_interval]))
      - title: Migrations
        unit: ops
        draw:
          planned by rebalancing: sum(rate(millet_rebalance_planned_total{SEL}[$__rate_interval]))
          arrived: sum(rate(millet_migrations_arrived_total{SEL}[$__rate_interval]))
          memory lost: sum(rate(millet_migration_images_lost_total{SEL}[$__rate_interval]))
