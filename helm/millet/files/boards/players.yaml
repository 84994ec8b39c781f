# templates/_boards.tpl describes this format.
title: Players
needs: gateway
stats:
  - title: Clients logged in
    unit: short
    value: sum(millet_client_sessions{SEL})
  - title: Gateways
    unit: short
    redBelow: 1
    value: count(millet_client_sessions{SEL}) or vector(0)
  - title: Logins
    unit: ops
    value: sum(rate(millet_client_logins_total{SEL,kind="login"}[$__rate_interval]))
  - title: Calls from clients
    unit: ops
    value: sum(rate(millet_client_calls_total{SEL}[$__rate_interval]))
  - title: Messages to clients
    unit: ops
    value: sum(rate(millet_client_messages_total{SEL}[$__rate_interval]))
  - title: Gaps
    about: Within the chosen time range.
    unit: short
    value: round(sum(increase(millet_client_gaps_total{SEL}[$__range])))
rows:
  - title: Sessions
    graphs:
      - title: Clients by gateway
        unit: short
        draw:
          "{{pod}}": millet_client_sessions{SEL}
      - title: Logins and resumes
        about: Many resumes follow the loss of a gateway.
        unit: ops
        draw:
          "{{kind}}": sum by (kind) (rate(millet_client_logins_total{SEL}[$__rate_interval]))
      - title: Disconnects
        unit: ops
        empty: None
        draw:
          "{{reason}}": sum by (reason) (rate(millet_client_refusals_total{SEL,reason=~"closed|logged_out|moved|replaced|leaving|heartbeat|kicked"}[$__rate_interval])) > 0
  - title: Traffic
    graphs:
      - title: Calls by gateway
        unit: ops
        draw:
          "{{pod}}": rate(millet_client_calls_total{SEL}[$__rate_interval])
      - title: Messages by gateway
        unit: ops
        draw:
          "{{pod}}": rate(millet_client_messages_total{SEL}[$__rate_interval])
      - title: Buffers of the fullest node
        about: Each use may take half of node.client_buffer_bytes.
        unit: bytes
        draw:
          "{{use}}": max by (use) (millet_client_buffer_bytes{SEL})
  - title: Refusals and losses
    graphs:
      - title: Refusals caused by the server
        about: docs/operate/clients.md says what to look at.
        unit: ops
        empty: None
        draw:
          "{{reason}}": sum by (reason) (rate(millet_client_refusals_total{SEL,reason=~"full|memory|busy|crowded|middleware_failed|no_reply|answer_too_large"}[$__rate_interval])) > 0
      - title: Other refusals
        about: docs/clients/protocol.md lists the reasons.
        unit: ops
        empty: None
        draw:
          "{{reason}}": sum by (reason) (rate(millet_client_refusals_total{SEL,reason!~"full|memory|busy|crowded|middleware_failed|no_reply|answer_too_large|closed|logged_out|moved|replaced|leaving|heartbeat|kicked"}[$__rate_interval])) > 0
      - title: Missed messages
        about: A gap means that a client has missed messages that were no longer kept.
        unit: ops
        draw:
          gaps: sum(rate(millet_client_gaps_total{SEL}[$__rate_interval]))
          "confirmed pushes {{cause}}": sum by (cause) (rate(millet_confirmed_pushes_missed_total{SEL}[$__rate_interval]))
