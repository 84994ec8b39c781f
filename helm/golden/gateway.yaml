---
# Source: millet/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      millet/node: "true"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: peer }]
      from: [{ podSelector: { matchLabels: {app.kubernetes.io/name: millet, app.kubernetes.io/instance: game } } }]
    - ports: [{ port: admin }]
      from:
        - podSelector: { matchLabels: {app.kubernetes.io/name: millet, app.kubernetes.io/instance: game } }
    - ports: [{ port: api }]
    - ports: [{ port: client }, { port: webtransport, protocol: UDP }]

---
# Source: millet/templates/gateway.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: game-millet-gateway
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: gateway
---
# Source: millet/templates/members.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  # More would take the majority of three.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: member

---
# Source: millet/templates/monitoring.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: game-millet-dashboard
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
    grafana_dashboard: "1"
data:
  game-millet.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":5}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_node_ready{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Nodes ready\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Metadata members that answer.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":3}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"count(count by (pod) (millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Members\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The two Raft groups are meta and state. A leader that has lost its majority can still count.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":2}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(max by (group) (millet_raft_is_leader{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Groups with a leader\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Activations\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p99\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Nodes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(millet_node_ready{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"ready\",\"refId\":\"A\"},{\"expr\":\"count by (version) (millet_node_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"version {{version}}\",\"refId\":\"B\"}],\"title\":\"Nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Activations by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":5},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Calls by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(process_cpu_seconds_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"CPU, cores\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":13},\"id\":105,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"process_resident_memory_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":13},\"id\":106,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"process_open_fds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / process_max_fds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Open files, share of the limit\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Sessions and metadata\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"A node freezes at 0, until its session is renewed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_session_validity_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Validity of sessions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Nothing leaves a frozen node.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_session_frozen_seconds_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Time frozen\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max(millet_lease_rows{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"leases\",\"refId\":\"A\"}],\"title\":\"Leases\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Each election raises the term.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":30},\"id\":204,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_raft_is_leader{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Leaders and their terms\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Every write to the built-in store waits for this on a majority.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":30},\"id\":205,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Log sync, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":30},\"id\":206,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_raft_apply_lag_entries{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Log entries not applied\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":38},\"id\":300,\"panels\":[],\"title\":\"Network\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"On the connections that a node has dialled, Raft and saves included. Answers are what came back on them.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":39},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (rate(millet_peer_received_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"answers to {{pod}}\",\"refId\":\"A\"},{\"expr\":\"sum by (pod) (rate(millet_peer_sent_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"B\"}],\"title\":\"Sent to other nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":39},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_transport_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"calls refused\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_transport_late_replies_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"late replies\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_transport_links_closed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"links closed\",\"refId\":\"C\"},{\"expr\":\"sum(rate(millet_transport_hellos_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"links refused\",\"refId\":\"D\"}],\"title\":\"Faults between nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":39},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (port) (millet_connections_open{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{port}}\",\"refId\":\"A\"}],\"title\":\"Open connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":47},\"id\":304,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (port, reason) (rate(millet_connections_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{port}} {{reason}}\",\"refId\":\"A\"}],\"title\":\"Refused connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No TLS\",\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":47},\"id\":305,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"min by (port) (millet_certificate_validity_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{port}}\",\"refId\":\"A\"}],\"title\":\"Certificates expire in\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet\",\"uid\":\"play-game-millet\"}"
  game-millet.network.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Each direction counts. Links to a member that is down fail too.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"count(millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 0) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Failing links\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":6,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_node_set_aside{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Nodes set aside\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The share of calls at the ports api and client that end as unavailable, unknown, or past their deadline.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No calls\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":0.05}]},\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":12,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"(sum(rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at!=\\\"caller\\\",owner=\\\"program\\\",outcome=~\\\"unavailable|deadline|unknown\\\"}[$__rate_interval])) or vector(0)) / (sum(rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at!=\\\"caller\\\",owner=\\\"program\\\"}[$__rate_interval])) \\u003e 0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls without an answer\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No peers\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":18,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"max(millet_peer_round_trip_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Longest round trip\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Links\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"1 - millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} \\u003e 0\",\"legendFormat\":\"{{pod}} cannot reach {{peer}}\",\"refId\":\"A\"}],\"title\":\"Failing links\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_peer_failed_dials_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) \\u003e 0\",\"legendFormat\":\"{{pod}} to {{peer}}, failed\",\"refId\":\"A\"},{\"expr\":\"rate(millet_peer_redials_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) \\u003e 0\",\"legendFormat\":\"{{pod}} to {{peer}}, silent\",\"refId\":\"B\"}],\"title\":\"Failed dials and silent connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No peers\",\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, millet_peer_round_trip_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1)\",\"legendFormat\":\"{{pod}} to {{peer}}\",\"refId\":\"A\"}],\"title\":\"Longest round trips\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment, in both directions, Raft and saves included.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No peers\",\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, rate(millet_peer_sent_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) + rate(millet_peer_received_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}} to {{peer}}\",\"refId\":\"A\"}],\"title\":\"Busiest links\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Calls and stores\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Refused calls returned the method's own error. Callers leave out what a grain on their own node answers.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (at, outcome) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",owner=\\\"program\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{outcome}} at {{at}}\",\"refId\":\"A\"}],\"title\":\"Calls by outcome\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"At the caller, by the owner of the grain, which is the program or Millet.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod, owner) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at=\\\"caller\\\",outcome!~\\\"ok|refused\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{pod}} {{owner}}\",\"refId\":\"A\"}],\"title\":\"Failed calls by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.9, sum by (le, pod, store) (rate(millet_store_request_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{pod}} {{store}}\",\"refId\":\"A\"}],\"title\":\"Requests to stores, p90\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Members and zones\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No followers\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (group, member) (millet_raft_follower_lag_entries{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} member {{member}}\",\"refId\":\"A\"}],\"title\":\"Entries behind the leader\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the last 5 minutes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"round(increase(millet_raft_handovers_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])) \\u003e 0\",\"legendFormat\":\"{{pod}} {{reason}}\",\"refId\":\"A\"}],\"title\":\"Leaders that handed over\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":39},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_node_set_aside{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Nodes set aside\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No zones\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":39},\"id\":304,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"count by (zone) (millet_node_zone_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and on (pod) millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"members in {{zone}}\",\"refId\":\"A\"},{\"expr\":\"count by (zone) (millet_node_zone_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"nodes in {{zone}}\",\"refId\":\"B\"}],\"title\":\"Zones\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Network\",\"uid\":\"millet-486d501b4960-network\"}"
  game-millet.grains.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Activations\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.5, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p50\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p99\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the chosen time range.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"round(sum(increase(millet_grain_panics_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__range])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Panics\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_grains_quarantined{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"In quarantine\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Calls\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, sum by (type, method) (rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0)\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Busiest methods\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment, from arrival at the node to the reply. One turn in 16 is timed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, histogram_quantile(0.99, sum by (le, type, method) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0)\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Slowest methods, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Long waits with short turns point to a hot grain.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_mailbox_wait_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Waiting in the mailbox, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"From the start of a turn to its reply, saving included.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_run_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Running, p99\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Failures\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The mailbox was full, the deadline passed before the turn, or the lease had ended. Calls that failed at the caller or at a port are counted for all types together.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (at, outcome) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",owner=\\\"program\\\",outcome!~\\\"ok|refused\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{outcome}} at {{at}}\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_expired_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} expired\",\"refId\":\"B\"},{\"expr\":\"sum by (type) (rate(millet_grain_fenced_outputs_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} fenced\",\"refId\":\"C\"},{\"expr\":\"sum by (type) (rate(millet_grain_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} overloaded\",\"refId\":\"D\"}],\"title\":\"Calls refused or lost\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_activations_failed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} not activated\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_panics_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} panicked\",\"refId\":\"B\"}],\"title\":\"Panics and failed activations\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Activations\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Activations by type\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_activations_started_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Activations started\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Timers, and results of spawned work.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":31},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_grain_background_turns_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Background turns\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":39},\"id\":400,\"panels\":[],\"title\":\"All types together\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Failed calls are repeated. Refused ones returned the method's own error.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":40},\"id\":401,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_reminder_late_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"over 10 s late\",\"refId\":\"A\"},{\"expr\":\"sum by (outcome) (rate(millet_reminder_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"B\"}],\"title\":\"Reminder calls\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The limit is node.max_mailbox_bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":40},\"id\":402,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_mailbox_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Waiting messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":40},\"id\":403,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_tells_lost_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"tells lost\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_tells_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"tells refused\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_spawned_work_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"work refused\",\"refId\":\"C\"}],\"title\":\"Tells and spawned work\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The limits are node.max_activations and node.max_memory_bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":48},\"id\":404,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_activations_declined_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"activations refused\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_activations_shed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"ended early\",\"refId\":\"B\"}],\"title\":\"Full nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":48},\"id\":405,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_migrations_arrived_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"arrived\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_migration_images_lost_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"memory lost\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_rebalance_planned_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"planned by rebalancing\",\"refId\":\"C\"}],\"title\":\"Migrations\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"},{\"allValue\":\".*\",\"current\":{\"text\":\"All\",\"value\":\"$__all\"},\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"includeAll\":true,\"multi\":true,\"name\":\"type\",\"query\":\"label_values(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}, type)\",\"refresh\":2,\"sort\":1,\"type\":\"query\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Grains\",\"uid\":\"millet-486d501b4960-grains\"}"
  game-millet.data.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_state_saves_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Saves\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_transactions_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",outcome=\\\"committed\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Transactions committed\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_messages_sent_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Sends\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the chosen time range.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"round(sum(increase(millet_state_save_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__range])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Failed saves\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(max by (type) (millet_inbox_parked_messages{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Parked messages\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":0.8}]},\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"max(millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / millet_store_quota_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Built-in store, quota used\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Saves and transactions\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_state_saves_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Saves by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_state_dirty_dropped_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"dropped\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_state_save_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed or unknown\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_store_quota_refusals_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"over the quota\",\"refId\":\"C\"}],\"title\":\"Changes not saved\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (outcome) (rate(millet_transactions_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"A\"}],\"title\":\"Transactions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Transactions repeat mostly because a grain is busy. A repeated request gets its stored answer.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_transaction_repeats_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"attempts of transactions\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_requests_replayed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"requests with an id\",\"refId\":\"B\"}],\"title\":\"Repeats\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Inboxes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Inboxes grow while more are sent than taken. Timed messages wait until they are due.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_messages_sent_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_messages_taken_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"taken\",\"refId\":\"B\"}],\"title\":\"Messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (cause) (rate(millet_inbox_missed_wakes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"not woken by a {{cause}}\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_messages_parked_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"parked\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_message_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"turn failed\",\"refId\":\"C\"}],\"title\":\"Failed deliveries\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"They wait for milletctl inbox retry or drop.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (type) (millet_inbox_parked_messages{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Parked messages by receiver\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Built-in store\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"After compression.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Values, table rows and messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / millet_store_quota_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Quota used\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The largest of any member.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":31},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (group) (millet_raft_log_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} log\",\"refId\":\"A\"},{\"expr\":\"max by (group) (millet_raft_snapshot_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} snapshot\",\"refId\":\"B\"}],\"title\":\"Logs and snapshots\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":39},\"id\":400,\"panels\":[],\"title\":\"PostgreSQL\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":40},\"id\":401,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(millet_database_up{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"can use it\",\"refId\":\"A\"},{\"expr\":\"sum by (phase) (millet_database_phase{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}) \\u003e 0\",\"legendFormat\":\"move {{phase}}\",\"refId\":\"B\"}],\"title\":\"Nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"One statement carries the operations of many grains.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":40},\"id\":402,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_database_operations_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"operations\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_database_repeats_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent again alone\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_database_statements_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"statements\",\"refId\":\"C\"}],\"title\":\"Operations and statements\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":40},\"id\":403,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_database_connections{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":48},\"id\":404,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_database_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_database_unknown_outcomes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"outcome unknown\",\"refId\":\"B\"}],\"title\":\"Failed statements\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The highest count of any node since its start.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":48},\"id\":405,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max(millet_database_losses_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"acknowledged commits lost\",\"refId\":\"A\"},{\"expr\":\"max(millet_database_resets_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"all activations dropped\",\"refId\":\"B\"}],\"title\":\"Failovers and losses\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Data and commits\",\"uid\":\"millet-486d501b4960-data\"}"
  game-millet.players.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_client_sessions{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Clients logged in\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"count(millet_client_sessions{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Gateways\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_client_logins_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",kind=\\\"login\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Logins\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_client_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls from clients\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_client_messages_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Messages to clients\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the chosen time range.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"round(sum(increase(millet_client_gaps_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__range])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Gaps\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Sessions\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_client_sessions{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Clients by gateway\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Many resumes follow the loss of a gateway.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (kind) (rate(millet_client_logins_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{kind}}\",\"refId\":\"A\"}],\"title\":\"Logins and resumes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":5},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (reason) (rate(millet_client_refusals_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",reason=~\\\"closed|logged_out|moved|replaced|leaving|heartbeat|kicked\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Disconnects\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":13},\"id\":200,\"panels\":[],\"title\":\"Traffic\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":14},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_client_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Calls by gateway\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":14},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_client_messages_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Messages by gateway\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Each use may take half of node.client_buffer_bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":14},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (use) (millet_client_buffer_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{use}}\",\"refId\":\"A\"}],\"title\":\"Buffers of the fullest node\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":22},\"id\":300,\"panels\":[],\"title\":\"Refusals and losses\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"docs/operate/clients.md says what to look at.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":23},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (reason) (rate(millet_client_refusals_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",reason=~\\\"full|memory|busy|crowded|middleware_failed|no_reply|answer_too_large\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Refusals caused by the server\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"docs/clients/protocol.md lists the reasons.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":23},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (reason) (rate(millet_client_refusals_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",reason!~\\\"full|memory|busy|crowded|middleware_failed|no_reply|answer_too_large|closed|logged_out|moved|replaced|leaving|heartbeat|kicked\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{reason}}\",\"refId\":\"A\"}],\"title\":\"Other refusals\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"A gap means that a client has missed messages that were no longer kept.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":23},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (cause) (rate(millet_confirmed_pushes_missed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"confirmed pushes {{cause}}\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_client_gaps_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"gaps\",\"refId\":\"B\"}],\"title\":\"Missed messages\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Players\",\"uid\":\"millet-486d501b4960-players\"}"

---
# Source: millet/templates/settings.yaml
# Settings that nodes reload. No pod has a checksum of them, so a change restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: game-millet-settings
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
data:
  node.toml: |
    [node]
  gateway.toml: |
    [node]

---
# Source: millet/templates/gateway.yaml
# For clients: WebSocket and TCP on one port.
apiVersion: v1
kind: Service
metadata:
  name: game-millet-gateway
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/component: gateway
  ports: [{ name: client, port: 443, targetPort: client }, { name: webtransport, port: 7404, targetPort: webtransport, protocol: UDP }]

---
# Source: millet/templates/services.yaml
# Gives every node a name of its own, also before it is ready: they find one another by it.
apiVersion: v1
kind: Service
metadata:
  name: game-millet-peers
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    millet/node: "true"
  ports: [{ name: peer, port: 7400, targetPort: peer }]
---
# Source: millet/templates/services.yaml
# For callers of grains.
apiVersion: v1
kind: Service
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/component: member
  ports: [{ name: api, port: 7401, targetPort: api }]
---
# Source: millet/templates/services.yaml
# For operators and Prometheus: every node, most of all those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: game-millet-admin
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
    app.kubernetes.io/component: admin
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    millet/node: "true"
  ports: [{ name: admin, port: 7402, targetPort: admin }]

---
# Source: millet/templates/gateway.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: game-millet-gateway
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: game-millet-gateway }
  minReplicas: 2
  maxReplicas: 10
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 50 } }
  behavior:
    # Clients that have just moved are not moved again at once.
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]
---
# Source: millet/templates/gateway.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: game-millet-gateway
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  # For their names alone, which certificates can hold; they keep nothing.
  serviceName: game-millet-peers
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millet
        app.kubernetes.io/instance: game
        app.kubernetes.io/component: gateway
        millet/node: "true"
    spec:
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: gateway
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: gateway
      containers:
        - name: node
          image: millet-realm:0.1.3
          imagePullPolicy: IfNotPresent
          command: ["millet","run","--","realm","node"]
          ports:
            - { name: peer, containerPort: 7400 }
            - { name: admin, containerPort: 7402 }
            - { name: client, containerPort: 7403 }
            - { name: webtransport, containerPort: 7404, protocol: UDP }
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: MILLET_POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: MILLET_CLUSTER_ID, value: "game-millet" }
            - { name: MILLET_NODE_NAME, value: $(POD_NAME) }
            - { name: MILLET_POD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: MILLET_NODE_ROLES, value: gateway }
            - { name: MILLET_NODE_MEMBERS, value: "game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_DATA_DIR, value: /data/millet }
            - { name: MILLET_NODE_PEER_LISTEN, value: "0.0.0.0:7400" }
            - { name: MILLET_NODE_PEER_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_API_LISTEN, value: "" }
            - { name: MILLET_NODE_ADMIN_LISTEN, value: "0.0.0.0:7402" }
            - { name: MILLET_NODE_CLIENT_LISTEN, value: "0.0.0.0:7403" }
            - { name: MILLET_NODE_ADMIN_PERMISSION, value: view }
            - { name: MILLET_NODE_LAME_DUCK_MS, value: "5000" }
            - { name: MILLET_NODE_DRAIN_LIMIT_MS, value: "25000" }
            - { name: MILLET_SETTINGS_FILE, value: /millet-settings/gateway.toml }
            - { name: MILLET_NODE_CLIENT_MOVE_MS, value: "12000" }
            - { name: MILLET_NODE_LOG, value: "json" }
            - { name: MILLET_SECURITY_CA_FILE, value: /tls/ca.crt }
            - { name: MILLET_SECURITY_CERT_FILE, value: /tls/tls.crt }
            - { name: MILLET_SECURITY_KEY_FILE, value: /tls/tls.key }
            - { name: MILLET_SECURITY_PEER_NAME, value: nodes.game-millet-peers.play.svc.cluster.local }
            - { name: MILLET_NODE_CLIENT_ORIGINS, value: "https://play.example.com,https://test.example.com" }
            - { name: MILLET_SECURITY_CLIENT_JWT_KEY_FILE, value: /client-jwt/jwt }
            - { name: MILLET_SECURITY_CLIENT_JWT_AUDIENCE, value: "game" }
            - { name: MILLET_SECURITY_CLIENT_CERT_FILE, value: /client-tls/tls.crt }
            - { name: MILLET_SECURITY_CLIENT_KEY_FILE, value: /client-tls/tls.key }
            - { name: MILLET_NODE_CLIENT_WEBTRANSPORT_LISTEN, value: "0.0.0.0:7404" }
            - { name: MILLET_NODE_STATE_STORE, valueFrom: { secretKeyRef: { name: "db-app", key: "url" } } }
          startupProbe:
            httpGet: { path: /startupz, port: admin, scheme: HTTPS }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 3600
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: millet-settings, mountPath: /millet-settings, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: client-jwt, mountPath: /client-jwt, readOnly: true }
            - { name: client-tls, mountPath: /client-tls, readOnly: true }
      volumes:
        - configMap:
            name: game-millet-settings
          name: millet-settings
        - emptyDir: {}
          name: data
        - name: tls
          secret:
            defaultMode: 288
            secretName: game-millet-tls
        - name: client-jwt
          secret:
            defaultMode: 288
            secretName: players
        - name: client-tls
          secret:
            defaultMode: 288
            secretName: public
---
# Source: millet/templates/members.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  replicas: 3
  serviceName: game-millet-peers
  # In order, a majority that is away could not come back.
  podManagementPolicy: Parallel
  # A member that has just come back still catches up.
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: member
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millet
        app.kubernetes.io/instance: game
        app.kubernetes.io/component: member
        millet/node: "true"
    spec:
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: member
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: member
      containers:
        - name: node
          image: millet-realm:0.1.3
          imagePullPolicy: IfNotPresent
          command: ["millet","run","--","realm","node"]
          ports:
            - { name: peer, containerPort: 7400 }
            - { name: api, containerPort: 7401 }
            - { name: admin, containerPort: 7402 }
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: MILLET_POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: MILLET_CLUSTER_ID, value: "game-millet" }
            - { name: MILLET_NODE_NAME, value: $(POD_NAME) }
            - { name: MILLET_POD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: MILLET_NODE_ROLES, value: "meta,worker" }
            - { name: MILLET_NODE_MEMBERS, value: "game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_DATA_DIR, value: /data/millet }
            - { name: MILLET_NODE_PEER_LISTEN, value: "0.0.0.0:7400" }
            - { name: MILLET_NODE_PEER_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_API_LISTEN, value: "0.0.0.0:7401" }
            - { name: MILLET_NODE_API_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7401" }
            - { name: MILLET_NODE_ADMIN_LISTEN, value: "0.0.0.0:7402" }
            - { name: MILLET_NODE_ADMIN_PERMISSION, value: view }
            - { name: MILLET_NODE_LAME_DUCK_MS, value: "5000" }
            - { name: MILLET_NODE_DRAIN_LIMIT_MS, value: "25000" }
            - { name: MILLET_SETTINGS_FILE, value: /millet-settings/node.toml }
            - { name: MILLET_NODE_LOG, value: "json" }
            - { name: MILLET_SECURITY_CA_FILE, value: /tls/ca.crt }
            - { name: MILLET_SECURITY_CERT_FILE, value: /tls/tls.crt }
            - { name: MILLET_SECURITY_KEY_FILE, value: /tls/tls.key }
            - { name: MILLET_SECURITY_PEER_NAME, value: nodes.game-millet-peers.play.svc.cluster.local }
            - { name: MILLET_NODE_STATE_STORE, valueFrom: { secretKeyRef: { name: "db-app", key: "url" } } }
          startupProbe:
            httpGet: { path: /startupz, port: admin, scheme: HTTPS }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 86400
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: millet-settings, mountPath: /millet-settings, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - configMap:
            name: game-millet-settings
          name: millet-settings
        - name: tls
          secret:
            defaultMode: 288
            secretName: game-millet-tls
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: millet
          app.kubernetes.io/instance: game
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
---
# Source: millet/templates/init.yaml
# Makes the cluster, once. Its name follows from what it does, since a Job cannot be changed; whenever it runs again
# it finds the cluster and ends.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-init-41c8a65b
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  backoffLimit: 10
  # Members may take an hour to start. Then it ends, also where its image is not to be had.
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millet
        app.kubernetes.io/instance: game
        app.kubernetes.io/component: init
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: init
          image: millet-realm:0.1.3
          imagePullPolicy: IfNotPresent
          command: ["millet","init","--ensure","--members","game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400"]
          env:
            - { name: MILLET_SECURITY_CA_FILE, value: /tls/ca.crt }
            - { name: MILLET_SECURITY_CERT_FILE, value: /tls/tls.crt }
            - { name: MILLET_SECURITY_KEY_FILE, value: /tls/tls.key }
            - { name: MILLET_SECURITY_PEER_NAME, value: nodes.game-millet-peers.play.svc.cluster.local }
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 128Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: game-millet-tls, defaultMode: 0440 }
---
# Source: millet/templates/certificate.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: game-millet-tls
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  secretName: game-millet-tls
  duration: 2160h
  renewBefore: 720h
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  usages: [server auth, client auth]
  dnsNames:
    - '*.game-millet-peers.play.svc.cluster.local'
    - game-millet
    - game-millet.play
    - game-millet.play.svc
    - game-millet.play.svc.cluster.local
    - game-millet-admin
    - game-millet-admin.play
    - game-millet-admin.play.svc
    - game-millet-admin.play.svc.cluster.local
    - game-millet-gateway
    - game-millet-gateway.play
    - game-millet-gateway.play.svc
    - game-millet-gateway.play.svc.cluster.local
    - localhost
  issuerRef: { name: ca, kind: Issuer }
---
# Source: millet/templates/tests/call.yaml
# Calls a grain, which activates it; ends its activation, where it may do that; calls again.
apiVersion: v1
kind: Pod
metadata:
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: game
    app.kubernetes.io/name: millet
  name: game-millet-test
spec:
  automountServiceAccountToken: false
  containers:
  - command:
    - milletctl
    - --ca
    - /tls/ca.crt
    - --endpoint
    - game-millet.play.svc.cluster.local:7401
    - grain
    - call
    - realm.Player/1
    - Login
    - '{"name":"helm"}'
    image: millet-realm:0.1.3
    imagePullPolicy: IfNotPresent
    name: test
    resources:
      limits:
        memory: 128Mi
      requests:
        cpu: 50m
        memory: 64Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    volumeMounts:
    - mountPath: /tls
      name: tls
      readOnly: true
  enableServiceLinks: false
  initContainers:
  - command:
    - milletctl
    - --ca
    - /tls/ca.crt
    - --endpoint
    - game-millet.play.svc.cluster.local:7401
    - grain
    - call
    - realm.Player/1
    - Login
    - '{"name":"helm"}'
    image: millet-realm:0.1.3
    imagePullPolicy: IfNotPresent
    name: before-0
    resources:
      limits:
        memory: 128Mi
      requests:
        cpu: 50m
        memory: 64Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    volumeMounts:
    - mountPath: /tls
      name: tls
      readOnly: true
  restartPolicy: Never
  securityContext:
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 10001
    runAsNonRoot: true
    runAsUser: 10001
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - name: tls
    secret:
      defaultMode: 288
      items:
      - key: ca.crt
        path: ca.crt
      secretName: game-millet-tls

---
# Source: millet/templates/init.yaml
# Stops an upgrade that would take the majority: exit 0 only if every member answers and has caught up, and none votes whose
# pod is about to go.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-check
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millet
        app.kubernetes.io/instance: game
        app.kubernetes.io/component: check
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: check
          image: millet-realm:0.1.3
          imagePullPolicy: IfNotPresent
          command: ["milletctl","--ca","/tls/ca.crt","--admin","game-millet-admin.play.svc.cluster.local:7402","check","meta"]
          env:
            - name: MILLET_CHECK_WAIT_SECONDS
              value: "30"
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 128Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - name: tls
          secret:
            secretName: game-millet-tls
            defaultMode: 0440
            items: [{ key: ca.crt, path: ca.crt }]

