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
# Source: millet/templates/workers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: game-millet-worker
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  maxUnavailable: 25%
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: worker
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
  game-millet.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":8}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_node_ready{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Nodes ready\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Metadata members that answer.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":5}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"count(count by (pod) (millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Members\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The two Raft groups are meta and state. A leader that has lost its majority can still count.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"red\",\"value\":null},{\"color\":\"green\",\"value\":2}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(max by (group) (millet_raft_is_leader{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Groups with a leader\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Activations\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p99\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Nodes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(millet_node_ready{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"ready\",\"refId\":\"A\"},{\"expr\":\"count by (version) (millet_node_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"version {{version}}\",\"refId\":\"B\"}],\"title\":\"Nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Activations by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":5},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Calls by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(process_cpu_seconds_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"CPU, cores\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":13},\"id\":105,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"process_resident_memory_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":13},\"id\":106,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"process_open_fds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / process_max_fds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Open files, share of the limit\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Sessions and metadata\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"A node freezes at 0, until its session is renewed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_session_validity_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Validity of sessions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Nothing leaves a frozen node.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_session_frozen_seconds_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Time frozen\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max(millet_lease_rows{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"leases\",\"refId\":\"A\"}],\"title\":\"Leases\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Each election raises the term.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":30},\"id\":204,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_raft_is_leader{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Leaders and their terms\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Every write to the built-in store waits for this on a majority.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":30},\"id\":205,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Log sync, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":30},\"id\":206,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_raft_apply_lag_entries{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Log entries not applied\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":38},\"id\":300,\"panels\":[],\"title\":\"Network\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"On the connections that a node has dialled, Raft and saves included. Answers are what came back on them.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":39},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod) (rate(millet_peer_received_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"answers to {{pod}}\",\"refId\":\"A\"},{\"expr\":\"sum by (pod) (rate(millet_peer_sent_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"B\"}],\"title\":\"Sent to other nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":39},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_transport_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"calls refused\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_transport_late_replies_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"late replies\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_transport_links_closed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"links closed\",\"refId\":\"C\"},{\"expr\":\"sum(rate(millet_transport_hellos_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"links refused\",\"refId\":\"D\"}],\"title\":\"Faults between nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":39},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (port) (millet_connections_open{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{port}}\",\"refId\":\"A\"}],\"title\":\"Open connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":47},\"id\":304,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (port, reason) (rate(millet_connections_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{port}} {{reason}}\",\"refId\":\"A\"}],\"title\":\"Refused connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No TLS\",\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":47},\"id\":305,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"min by (port) (millet_certificate_validity_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{port}}\",\"refId\":\"A\"}],\"title\":\"Certificates expire in\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet\",\"uid\":\"play-game-millet\"}"
  game-millet.network.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Each direction counts. Links to a member that is down fail too.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"count(millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 0) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Failing links\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":6,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_node_set_aside{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Nodes set aside\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The share of calls at the ports api and client that end as unavailable, unknown, or past their deadline.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No calls\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":0.05}]},\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":12,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"(sum(rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at!=\\\"caller\\\",owner=\\\"program\\\",outcome=~\\\"unavailable|deadline|unknown\\\"}[$__rate_interval])) or vector(0)) / (sum(rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at!=\\\"caller\\\",owner=\\\"program\\\"}[$__rate_interval])) \\u003e 0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls without an answer\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No peers\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":6,\"x\":18,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"max(millet_peer_round_trip_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Longest round trip\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Links\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"1 - millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} \\u003e 0\",\"legendFormat\":\"{{pod}} cannot reach {{peer}}\",\"refId\":\"A\"}],\"title\":\"Failing links\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_peer_failed_dials_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) \\u003e 0\",\"legendFormat\":\"{{pod}} to {{peer}}, failed\",\"refId\":\"A\"},{\"expr\":\"rate(millet_peer_redials_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) \\u003e 0\",\"legendFormat\":\"{{pod}} to {{peer}}, silent\",\"refId\":\"B\"}],\"title\":\"Failed dials and silent connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No peers\",\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, millet_peer_round_trip_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and millet_peer_reachable{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1)\",\"legendFormat\":\"{{pod}} to {{peer}}\",\"refId\":\"A\"}],\"title\":\"Longest round trips\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment, in both directions, Raft and saves included.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No peers\",\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, rate(millet_peer_sent_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]) + rate(millet_peer_received_bytes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{pod}} to {{peer}}\",\"refId\":\"A\"}],\"title\":\"Busiest links\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Calls and stores\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Refused calls returned the method's own error. Callers leave out what a grain on their own node answers.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (at, outcome) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",owner=\\\"program\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{outcome}} at {{at}}\",\"refId\":\"A\"}],\"title\":\"Calls by outcome\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"At the caller, by the owner of the grain, which is the program or Millet.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (pod, owner) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",at=\\\"caller\\\",outcome!~\\\"ok|refused\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{pod}} {{owner}}\",\"refId\":\"A\"}],\"title\":\"Failed calls by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.9, sum by (le, pod, store) (rate(millet_store_request_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{pod}} {{store}}\",\"refId\":\"A\"}],\"title\":\"Requests to stores, p90\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Members and zones\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No followers\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (group, member) (millet_raft_follower_lag_entries{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} member {{member}}\",\"refId\":\"A\"}],\"title\":\"Entries behind the leader\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the last 5 minutes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"round(increase(millet_raft_handovers_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])) \\u003e 0\",\"legendFormat\":\"{{pod}} {{reason}}\",\"refId\":\"A\"}],\"title\":\"Leaders that handed over\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":39},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_node_set_aside{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} == 1\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Nodes set aside\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"No zones\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":39},\"id\":304,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"count by (zone) (millet_node_zone_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} and on (pod) millet_raft_term{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"members in {{zone}}\",\"refId\":\"A\"},{\"expr\":\"count by (zone) (millet_node_zone_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"nodes in {{zone}}\",\"refId\":\"B\"}],\"title\":\"Zones\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Network\",\"uid\":\"millet-486d501b4960-network\"}"
  game-millet.grains.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Activations\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Calls\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.5, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p50\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Without Millet's own grains.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\",type!~\\\"millet[.].*\\\"}[$__rate_interval])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Latency, p99\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the chosen time range.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"round(sum(increase(millet_grain_panics_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__range])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Panics\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(millet_grains_quarantined{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"In quarantine\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Calls\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, sum by (type, method) (rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0)\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Busiest methods\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The top ten at each moment, from arrival at the node to the reply. One turn in 16 is timed.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"topk(10, histogram_quantile(0.99, sum by (le, type, method) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0)\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Slowest methods, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Long waits with short turns point to a hot grain.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_mailbox_wait_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Waiting in the mailbox, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"From the start of a turn to its reply, saving included.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, type) (rate(millet_grain_run_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval]))) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Running, p99\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Failures\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The mailbox was full, the deadline passed before the turn, or the lease had ended. Calls that failed at the caller or at a port are counted for all types together.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (at, outcome) (rate(millet_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",owner=\\\"program\\\",outcome!~\\\"ok|refused\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{outcome}} at {{at}}\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_expired_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} expired\",\"refId\":\"B\"},{\"expr\":\"sum by (type) (rate(millet_grain_fenced_outputs_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} fenced\",\"refId\":\"C\"},{\"expr\":\"sum by (type) (rate(millet_grain_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} overloaded\",\"refId\":\"D\"}],\"title\":\"Calls refused or lost\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_activations_failed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} not activated\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_panics_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}} panicked\",\"refId\":\"B\"}],\"title\":\"Panics and failed activations\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Activations\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Activations by type\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_activations_started_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Activations started\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Timers, and results of spawned work.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":31},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (type) (rate(millet_grain_background_turns_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",type=~\\\"$type\\\"}[$__rate_interval])) \\u003e 0\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Background turns\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":39},\"id\":400,\"panels\":[],\"title\":\"All types together\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Failed calls are repeated. Refused ones returned the method's own error.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":40},\"id\":401,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_reminder_late_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"over 10 s late\",\"refId\":\"A\"},{\"expr\":\"sum by (outcome) (rate(millet_reminder_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"B\"}],\"title\":\"Reminder calls\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The limit is node.max_mailbox_bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":40},\"id\":402,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_mailbox_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Waiting messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":40},\"id\":403,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_tells_lost_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"tells lost\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_tells_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"tells refused\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_spawned_work_refused_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"work refused\",\"refId\":\"C\"}],\"title\":\"Tells and spawned work\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The limits are node.max_activations and node.max_memory_bytes.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":48},\"id\":404,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_activations_declined_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"activations refused\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_activations_shed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"ended early\",\"refId\":\"B\"}],\"title\":\"Full nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":48},\"id\":405,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_migrations_arrived_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"arrived\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_migration_images_lost_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"memory lost\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_rebalance_planned_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"planned by rebalancing\",\"refId\":\"C\"}],\"title\":\"Migrations\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"},{\"allValue\":\".*\",\"current\":{\"text\":\"All\",\"value\":\"$__all\"},\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"includeAll\":true,\"multi\":true,\"name\":\"type\",\"query\":\"label_values(millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}, type)\",\"refresh\":2,\"sort\":1,\"type\":\"query\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Grains\",\"uid\":\"millet-486d501b4960-grains\"}"
  game-millet.data.json: "{\"graphTooltip\":1,\"links\":[{\"includeVars\":true,\"keepTime\":true,\"tags\":[\"millet-486d501b4960\"],\"title\":\"Boards\",\"type\":\"dashboards\"}],\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_state_saves_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Saves\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_transactions_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\",outcome=\\\"committed\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Transactions committed\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"text\",\"value\":null}]},\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(rate(millet_messages_sent_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Sends\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Within the chosen time range.\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"round(sum(increase(millet_state_save_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__range])))\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Failed saves\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":1}]},\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"sum(max by (type) (millet_inbox_parked_messages{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})) or vector(0)\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Parked messages\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"color\":{\"mode\":\"thresholds\"},\"noValue\":\"No data\",\"thresholds\":{\"mode\":\"absolute\",\"steps\":[{\"color\":\"green\",\"value\":null},{\"color\":\"red\",\"value\":0.8}]},\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"options\":{\"colorMode\":\"value\",\"graphMode\":\"none\",\"reduceOptions\":{\"calcs\":[\"lastNotNull\"]}},\"targets\":[{\"expr\":\"max(millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / millet_store_quota_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"instant\":true,\"refId\":\"A\"}],\"title\":\"Built-in store, quota used\",\"type\":\"stat\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":4},\"id\":100,\"panels\":[],\"title\":\"Saves and transactions\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":5},\"id\":101,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"rate(millet_state_saves_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Saves by node\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":5},\"id\":102,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_state_dirty_dropped_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"dropped\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_state_save_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed or unknown\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_store_quota_refusals_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"over the quota\",\"refId\":\"C\"}],\"title\":\"Changes not saved\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":13},\"id\":103,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (outcome) (rate(millet_transactions_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"A\"}],\"title\":\"Transactions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Transactions repeat mostly because a grain is busy. A repeated request gets its stored answer.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":13},\"id\":104,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_transaction_repeats_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"attempts of transactions\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_requests_replayed_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"requests with an id\",\"refId\":\"B\"}],\"title\":\"Repeats\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":21},\"id\":200,\"panels\":[],\"title\":\"Inboxes\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"Inboxes grow while more are sent than taken. Timed messages wait until they are due.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":22},\"id\":201,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_messages_sent_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_messages_taken_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"taken\",\"refId\":\"B\"}],\"title\":\"Messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":22},\"id\":202,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum by (cause) (rate(millet_inbox_missed_wakes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"not woken by a {{cause}}\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_messages_parked_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"parked\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_message_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"turn failed\",\"refId\":\"C\"}],\"title\":\"Failed deliveries\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"They wait for milletctl inbox retry or drop.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"noValue\":\"None\",\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":22},\"id\":203,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (type) (millet_inbox_parked_messages{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Parked messages by receiver\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":30},\"id\":300,\"panels\":[],\"title\":\"Built-in store\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"After compression.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":31},\"id\":301,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Values, table rows and messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"percentunit\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":31},\"id\":302,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_store_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"} / millet_store_quota_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Quota used\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The largest of any member.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":31},\"id\":303,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max by (group) (millet_raft_log_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} log\",\"refId\":\"A\"},{\"expr\":\"max by (group) (millet_raft_snapshot_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{group}} snapshot\",\"refId\":\"B\"}],\"title\":\"Logs and snapshots\",\"type\":\"timeseries\"},{\"collapsed\":false,\"gridPos\":{\"h\":1,\"w\":24,\"x\":0,\"y\":39},\"id\":400,\"panels\":[],\"title\":\"PostgreSQL\",\"type\":\"row\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":40},\"id\":401,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(millet_database_up{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"can use it\",\"refId\":\"A\"},{\"expr\":\"sum by (phase) (millet_database_phase{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}) \\u003e 0\",\"legendFormat\":\"move {{phase}}\",\"refId\":\"B\"}],\"title\":\"Nodes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"One statement carries the operations of many grains.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":40},\"id\":402,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_database_operations_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"operations\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_database_repeats_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"sent again alone\",\"refId\":\"B\"},{\"expr\":\"sum(rate(millet_database_statements_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"statements\",\"refId\":\"C\"}],\"title\":\"Operations and statements\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":40},\"id\":403,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"millet_database_connections{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":48},\"id\":404,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"sum(rate(millet_database_failures_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"failed\",\"refId\":\"A\"},{\"expr\":\"sum(rate(millet_database_unknown_outcomes_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[$__rate_interval]))\",\"legendFormat\":\"outcome unknown\",\"refId\":\"B\"}],\"title\":\"Failed statements\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"The highest count of any node since its start.\",\"fieldConfig\":{\"defaults\":{\"custom\":{\"fillOpacity\":10},\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":48},\"id\":405,\"options\":{\"tooltip\":{\"mode\":\"multi\",\"sort\":\"desc\"}},\"targets\":[{\"expr\":\"max(millet_database_losses_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"acknowledged commits lost\",\"refId\":\"A\"},{\"expr\":\"max(millet_database_resets_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"all activations dropped\",\"refId\":\"B\"}],\"title\":\"Failovers and losses\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"tags\":[\"millet-486d501b4960\"],\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet - Data and commits\",\"uid\":\"millet-486d501b4960-data\"}"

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

---
# Source: millet/templates/backup.yaml
# Outlives the release. It lacks the label app.kubernetes.io/instance, by which a restore deletes the members' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: game-millet-backup
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/component: backup
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 20Gi } }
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
    app.kubernetes.io/component: worker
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
# Source: millet/templates/workers.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: game-millet-worker
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: game-millet-worker }
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } }
  behavior:
    # Grains that have just moved are not moved again at once.
    scaleDown:
      stabilizationWindowSeconds: 300
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]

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
  replicas: 5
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
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: member
      containers:
        - name: node
          image: millet-realm:0.1.3
          imagePullPolicy: IfNotPresent
          command: ["millet", "run"]
          ports:
            - { name: peer, containerPort: 7400 }
            - { name: admin, containerPort: 7402 }
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: MILLET_POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: MILLET_CLUSTER_ID, value: "game-millet" }
            - { name: MILLET_NODE_NAME, value: $(POD_NAME) }
            - { name: MILLET_POD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: MILLET_NODE_ROLES, value: meta }
            - { name: MILLET_NODE_MEMBERS, value: "game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400,game-millet-3.game-millet-peers.play.svc.cluster.local:7400,game-millet-4.game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_DATA_DIR, value: /data/millet }
            - { name: MILLET_NODE_PEER_LISTEN, value: "0.0.0.0:7400" }
            - { name: MILLET_NODE_PEER_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_API_LISTEN, value: "" }
            - { name: MILLET_NODE_ADMIN_LISTEN, value: "0.0.0.0:7402" }
            - { name: MILLET_NODE_ADMIN_PERMISSION, value: view }
            - { name: MILLET_NODE_LAME_DUCK_MS, value: "5000" }
            - { name: MILLET_NODE_DRAIN_LIMIT_MS, value: "25000" }
            - { name: MILLET_SETTINGS_FILE, value: /millet-settings/node.toml }
            - { name: MILLET_CLUSTER_LEADER_ZONE, value: "eu-west-1a" }
            - { name: MILLET_NODE_LOG, value: "json" }
            - { name: MILLET_SECURITY_CA_FILE, value: /tls/ca.crt }
            - { name: MILLET_SECURITY_CERT_FILE, value: /tls/tls.crt }
            - { name: MILLET_SECURITY_KEY_FILE, value: /tls/tls.key }
            - { name: MILLET_SECURITY_PEER_NAME, value: nodes.game-millet-peers.play.svc.cluster.local }
            - { name: MILLET_SECURITY_TOKENS_FILE, value: /tokens/tokens }
            - { name: MILLET_SECURITY_JWT_KEY_FILE, value: /jwt/jwt }
            - { name: MILLET_SECURITY_JWT_AUDIENCE, value: "game" }
            - { name: MILLET_NODE_STATE_STORE, value: "postgres://millet@db/game" }
            - { name: MILLET_NODE_STATE_STORE_PASSWORD_FILE, value: /postgres-password/password }
            - { name: MILLET_NODE_STATE_STORE_CA_FILE, value: /postgres-ca/ca.crt }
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
            - { name: tokens, mountPath: /tokens, readOnly: true }
            - { name: jwt, mountPath: /jwt, readOnly: true }
            - { name: postgres-password, mountPath: /postgres-password, readOnly: true }
            - { name: postgres-ca, mountPath: /postgres-ca, readOnly: true }
      volumes:
        - configMap:
            name: game-millet-settings
          name: millet-settings
        - name: tls
          secret:
            defaultMode: 288
            secretName: game-millet-tls
        - name: tokens
          secret:
            defaultMode: 288
            secretName: tokens
        - name: jwt
          secret:
            defaultMode: 288
            secretName: jwt
        - name: postgres-password
          secret:
            defaultMode: 288
            items:
            - key: password
              path: password
            secretName: db-app
        - name: postgres-ca
          secret:
            defaultMode: 288
            items:
            - key: ca.crt
              path: ca.crt
            secretName: db-ca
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
# Source: millet/templates/workers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: game-millet-worker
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
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millet
        app.kubernetes.io/instance: game
        app.kubernetes.io/component: worker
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
              app.kubernetes.io/component: worker
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: worker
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
            - { name: MILLET_NODE_ROLES, value: worker }
            - { name: MILLET_NODE_MEMBERS, value: "game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400,game-millet-3.game-millet-peers.play.svc.cluster.local:7400,game-millet-4.game-millet-peers.play.svc.cluster.local:7400" }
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
            - { name: MILLET_CLUSTER_LEADER_ZONE, value: "eu-west-1a" }
            - { name: MILLET_NODE_LOG, value: "json" }
            - { name: MILLET_SECURITY_CA_FILE, value: /tls/ca.crt }
            - { name: MILLET_SECURITY_CERT_FILE, value: /tls/tls.crt }
            - { name: MILLET_SECURITY_KEY_FILE, value: /tls/tls.key }
            - { name: MILLET_SECURITY_PEER_NAME, value: nodes.game-millet-peers.play.svc.cluster.local }
            - { name: MILLET_SECURITY_TOKENS_FILE, value: /tokens/tokens }
            - { name: MILLET_SECURITY_JWT_KEY_FILE, value: /jwt/jwt }
            - { name: MILLET_SECURITY_JWT_AUDIENCE, value: "game" }
            - { name: MILLET_NODE_STATE_STORE, value: "postgres://millet@db/game" }
            - { name: MILLET_NODE_STATE_STORE_PASSWORD_FILE, value: /postgres-password/password }
            - { name: MILLET_NODE_STATE_STORE_CA_FILE, value: /postgres-ca/ca.crt }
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
            - { name: tokens, mountPath: /tokens, readOnly: true }
            - { name: jwt, mountPath: /jwt, readOnly: true }
            - { name: postgres-password, mountPath: /postgres-password, readOnly: true }
            - { name: postgres-ca, mountPath: /postgres-ca, readOnly: true }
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
        - name: tokens
          secret:
            defaultMode: 288
            secretName: tokens
        - name: jwt
          secret:
            defaultMode: 288
            secretName: jwt
        - name: postgres-password
          secret:
            defaultMode: 288
            items:
            - key: password
              path: password
            secretName: db-app
        - name: postgres-ca
          secret:
            defaultMode: 288
            items:
            - key: ca.crt
              path: ca.crt
            secretName: db-ca
---
# Source: millet/templates/backup.yaml
# Only mounts the volume. Many storage classes bind a claim when a pod first uses it, and `helm --wait` waits for that.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-backup-bind-3b497e4f
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/component: backup-bind
        app.kubernetes.io/instance: game
        app.kubernetes.io/name: millet
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - milletctl
        - --version
        image: millet-realm:0.1.3
        imagePullPolicy: IfNotPresent
        name: backup-bind
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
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
        - mountPath: /token
          name: token
          readOnly: true
        - mountPath: /backups
          name: backups
      enableServiceLinks: false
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
      - name: token
        secret:
          defaultMode: 288
          secretName: tools
      - name: backups
        persistentVolumeClaim:
          claimName: game-millet-backup

---
# Source: millet/templates/init.yaml
# Makes the cluster, once. Its name follows from what it does, since a Job cannot be changed; whenever it runs again
# it finds the cluster and ends.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-init-639a8405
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
          command: ["millet","init","--ensure","--members","game-millet-0.game-millet-peers.play.svc.cluster.local:7400,game-millet-1.game-millet-peers.play.svc.cluster.local:7400,game-millet-2.game-millet-peers.play.svc.cluster.local:7400,game-millet-3.game-millet-peers.play.svc.cluster.local:7400,game-millet-4.game-millet-peers.play.svc.cluster.local:7400"]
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
# Source: millet/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: game-millet-backup
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  schedule: "0 3 * * *"
  timeZone: "Etc/UTC"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 43200
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/instance: game
            app.kubernetes.io/name: millet
        spec:
          automountServiceAccountToken: false
          containers:
          - command:
            - milletctl
            - --ca
            - /tls/ca.crt
            - --token-file
            - /token/token
            - --admin
            - game-millet-0.game-millet-peers.play.svc.cluster.local:7402,game-millet-1.game-millet-peers.play.svc.cluster.local:7402,game-millet-2.game-millet-peers.play.svc.cluster.local:7402,game-millet-3.game-millet-peers.play.svc.cluster.local:7402,game-millet-4.game-millet-peers.play.svc.cluster.local:7402
            - meta
            - backup
            - /backups
            - --keep
            - "7"
            image: millet-realm:0.1.3
            imagePullPolicy: IfNotPresent
            name: backup
            resources:
              limits:
                memory: 256Mi
              requests:
                cpu: 100m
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
            - mountPath: /token
              name: token
              readOnly: true
            - mountPath: /backups
              name: backups
          enableServiceLinks: false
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
          - name: token
            secret:
              defaultMode: 288
              secretName: tools
          - name: backups
            persistentVolumeClaim:
              claimName: game-millet-backup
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
    - localhost
  issuerRef: { name: ca, kind: Issuer }

---
# Source: millet/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  groups:
    - name: game-millet
      rules:
        - alert: MilletNodesMissing
          expr: "count(millet_node_info{namespace=\"play\",service=\"game-millet-admin\"}) \u003c 8 or absent(millet_node_info{namespace=\"play\",service=\"game-millet-admin\"})"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Fewer than 8 nodes answer."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletNodeNotReady
          expr: "millet_node_ready{namespace=\"play\",service=\"game-millet-admin\"} == 0"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} takes no calls."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletNodeRestarts
          expr: "resets(process_cpu_seconds_total{namespace=\"play\",service=\"game-millet-admin\"}[30m]) \u003e= 3"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} has restarted {{ $value }} times in 30 minutes."
            runbook_url: docs/operate/alerts.md#a-node-keeps-restarting
        - alert: MilletMembersMissing
          expr: "count(count by (pod) (millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"})) \u003c 5"
          for: 5m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Only {{ $value }} of 5 metadata members answer."
            runbook_url: docs/operate/alerts.md#members-do-not-answer
        - alert: MilletMajorityMissing
          expr: "(count(count by (pod) (millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"})) or vector(0)) \u003c 5 / 2"
          for: 2m
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Most metadata members do not answer. Without them, nodes freeze."
            runbook_url: docs/operate/alerts.md#members-do-not-answer
        - alert: MilletNoMetadataLeader
          expr: "max by (group) (millet_raft_is_leader{namespace=\"play\",service=\"game-millet-admin\"}) == 0"
          for: 30s
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Nobody leads the group {{ $labels.group }}: nodes freeze, and calls are refused."
            runbook_url: docs/operate/lose-a-majority.md
        - alert: MilletElectionsRepeat
          expr: "max by (group) (changes(millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"}[15m])) \u003e 10"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The group {{ $labels.group }} keeps electing leaders."
            runbook_url: docs/operate/alerts.md#elections-repeat
        - alert: MilletMemberBehind
          expr: "max by (group) (millet_raft_committed_index{namespace=\"play\",service=\"game-millet-admin\"}) - on (group) group_right millet_raft_applied_index{namespace=\"play\",service=\"game-millet-admin\"} \u003e 10000"
          for: 5m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} is {{ $value }} entries behind."
            runbook_url: docs/operate/lose-a-member.md
        - alert: MilletSessionsFreeze
          expr: "increase(millet_session_freezes_total{namespace=\"play\",service=\"game-millet-admin\"}[10m]) \u003e 3"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} is not renewed in time, again and again: too little CPU, a slow disk or a bad link."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletLogIsSlow
          expr: "histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{namespace=\"play\",service=\"game-millet-admin\"}[5m]))) \u003e 0.1"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The disk of {{ $labels.pod }} takes {{ $value | humanizeDuration }} to make a write durable."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletCertificateExpires
          expr: "min by (pod) (millet_certificate_validity_seconds{namespace=\"play\",service=\"game-millet-admin\"} and millet_certificate_ending{namespace=\"play\",service=\"game-millet-admin\"} == 1)"
          for: 1h
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}, and nobody has renewed it."
            runbook_url: docs/operate/certificates.md
        - alert: MilletOpenFilesNearLimit
          expr: "process_open_fds{namespace=\"play\",service=\"game-millet-admin\"} / process_max_fds{namespace=\"play\",service=\"game-millet-admin\"} \u003e 0.9"
          for: 5m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its open file limit."
            runbook_url: docs/operate/alerts.md#a-node-is-at-a-limit
        - alert: MilletNodeFull
          expr: "rate(millet_activations_declined_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} is full, and refuses activations."
            runbook_url: docs/operate/alerts.md#a-node-is-at-a-limit
        - alert: MilletLinksOverloaded
          expr: "rate(millet_transport_overloaded_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) + rate(millet_tells_overloaded_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} refuses calls or tells: too many are on their way to other nodes."
            runbook_url: docs/operate/alerts.md#a-node-is-at-a-limit
        - alert: MilletLinkFails
          expr: "millet_peer_reachable{namespace=\"play\",service=\"game-millet-admin\"} == 0 and on (pod) count by (pod) (millet_peer_reachable{namespace=\"play\",service=\"game-millet-admin\"} == 0) \u003e 5 - scalar(count(count by (pod) (millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"})))"
          for: 90s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} cannot reach {{ $labels.peer }}."
            runbook_url: docs/operate/network.md#a-link-fails
        - alert: MilletNodeSetAside
          expr: "millet_node_set_aside{namespace=\"play\",service=\"game-millet-admin\"} == 1"
          for: 1m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} is set aside because its links have failed."
            runbook_url: docs/operate/network.md#a-node-is-set-aside
        - alert: MilletLeaderHandedOver
          expr: "sum by (pod, reason) (increase(millet_raft_handovers_total{namespace=\"play\",service=\"game-millet-admin\",reason=~\"undialled|expiring\"}[15m])) \u003e 0"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} has given up leadership because other nodes did not reach it ({{ $labels.reason }})."
            runbook_url: docs/operate/network.md#a-leader-cannot-be-reached
        - alert: MilletCallsFail
          expr: "sum by (at) (irate(millet_calls_total{namespace=\"play\",service=\"game-millet-admin\",at!=\"caller\",owner=\"program\",outcome=~\"unavailable|deadline|unknown\"}[2m])) / sum by (at) (irate(millet_calls_total{namespace=\"play\",service=\"game-millet-admin\",at!=\"caller\",owner=\"program\"}[2m])) \u003e 0.05"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $value | humanizePercentage }} of the calls at the {{ $labels.at }} port get no answer from their grain."
            runbook_url: docs/operate/network.md#calls-fail
        - alert: MilletCallsFailInCluster
          expr: "sum(irate(millet_calls_total{namespace=\"play\",service=\"game-millet-admin\",at=\"caller\",owner=\"program\",outcome=~\"unavailable|deadline|unknown\"}[2m])) \u003e 0.05 * sum(irate(millet_grain_calls_total{namespace=\"play\",service=\"game-millet-admin\",type!~\"millet[.].*\"}[2m]))"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $value | humanize }} calls a second get no answer from their grain."
            runbook_url: docs/operate/network.md#calls-fail
        - alert: MilletConnectionsGoSilent
          expr: "round(sum(increase(millet_peer_redials_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) unless increase(millet_peer_failed_dials_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) \u003e 0)) \u003e= 3 unless on () min_over_time(millet_peer_reachable{namespace=\"play\",service=\"game-millet-admin\"}[6m]) == 0"
          for: 1m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "About {{ $value }} connections between nodes went silent in 5 minutes, and were replaced."
            runbook_url: docs/operate/network.md#connections-go-silent
        - alert: MilletCallsStall
          expr: "sum by (peer) (increase(millet_peer_stalls_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 1m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Calls to {{ $labels.peer }} got no answer for 15 s, while the node could be reached."
            runbook_url: docs/operate/network.md#connections-go-silent
        - alert: MilletPeerIsSlow
          expr: "count by (peer) (millet_peer_round_trip_seconds{namespace=\"play\",service=\"game-millet-admin\"} \u003e 100 / 1000 and millet_peer_reachable{namespace=\"play\",service=\"game-millet-admin\"} == 1) \u003e= 2"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The round trip to {{ $labels.peer }} takes over 100 ms from {{ $value }} nodes."
            runbook_url: docs/operate/network.md#a-peer-or-the-store-is-slow
        - alert: MilletFollowerLags
          expr: "millet_raft_follower_lag_entries{namespace=\"play\",service=\"game-millet-admin\"} \u003e 1000 and on () count(count by (pod) (millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"})) \u003e= 5"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Member {{ $labels.member }} is {{ $value }} entries behind the leader of the group {{ $labels.group }}."
            runbook_url: docs/operate/network.md#a-peer-or-the-store-is-slow
        - alert: MilletStoreIsSlow
          expr: "histogram_quantile(0.9, sum by (le, pod, store) (rate(millet_store_request_seconds_bucket{namespace=\"play\",service=\"game-millet-admin\"}[2m]))) \u003e 0.5"
          for: 3m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "One in ten requests of {{ $labels.pod }} to the store {{ $labels.store }} takes {{ $value | humanizeDuration }} or more."
            runbook_url: docs/operate/network.md#a-peer-or-the-store-is-slow
        - alert: MilletMajorityInOneZone
          expr: "count by (zone) (millet_node_zone_info{namespace=\"play\",service=\"game-millet-admin\"} and on (pod) millet_raft_term{namespace=\"play\",service=\"game-millet-admin\"}) \u003e 5 / 2 \u003e 1 and on () count(count by (zone) (millet_node_zone_info{namespace=\"play\",service=\"game-millet-admin\"})) \u003e 1"
          for: 2m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The zone {{ $labels.zone }} holds {{ $value }} of 5 metadata members. Its loss would stop the cluster."
            runbook_url: docs/operate/zones.md#one-zone-holds-a-majority
        - alert: MilletGrainOverloaded
          expr: "sum by (type) (rate(millet_grain_overloaded_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 5m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Callers of {{ $labels.type }} are refused: a mailbox is full."
            runbook_url: docs/operate/hot-grain.md
        - alert: MilletCallsExpire
          expr: "sum by (type) (rate(millet_grain_expired_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Calls of {{ $labels.type }} wait until their deadline has passed."
            runbook_url: docs/operate/stuck-turn.md
        - alert: MilletGrainsQuarantined
          expr: "sum by (type) (millet_grains_quarantined{namespace=\"play\",service=\"game-millet-admin\"}) \u003e 0"
          for: 1m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $value }} grains of {{ $labels.type }} have panicked too often."
            runbook_url: docs/operate/quarantine.md
        - alert: MilletGrainsPanic
          expr: "sum by (type) (rate(millet_grain_panics_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Turns of {{ $labels.type }} keep panicking."
            runbook_url: docs/operate/alerts.md#grains-fail
        - alert: MilletTurnsStopped
          expr: "sum(rate(millet_turns_stopped_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Turns keep being stopped at their limit."
            runbook_url: docs/operate/stuck-turn.md
        - alert: MilletActivationsFail
          expr: "sum by (type) (rate(millet_activations_failed_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Grains of {{ $labels.type }} cannot be activated."
            runbook_url: docs/operate/alerts.md#grains-fail
        - alert: MilletRemindersFail
          expr: "sum(rate(millet_reminder_calls_total{namespace=\"play\",service=\"game-millet-admin\",outcome=\"failed\"}[5m])) \u003e 0"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Calls of reminders keep failing."
            runbook_url: docs/operate/alerts.md#reminders-fail-or-are-late
        - alert: MilletRemindersLate
          expr: "sum(rate(millet_reminder_late_calls_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Reminders are called more than 10 s late."
            runbook_url: docs/operate/alerts.md#reminders-fail-or-are-late
        - alert: MilletSavesFail
          expr: "rate(millet_state_save_failures_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) \u003e 0"
          for: 5m
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Grains on {{ $labels.pod }} cannot save their state."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletChangesDropped
          expr: "increase(millet_state_dirty_dropped_total{namespace=\"play\",service=\"game-millet-admin\"}[15m]) \u003e 0"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} has dropped changed states unsaved."
            runbook_url: docs/operate/alerts.md#changes-were-dropped
        - alert: MilletStoreNearQuota
          expr: "millet_store_bytes{namespace=\"play\",service=\"game-millet-admin\"} \u003e 0.8 * millet_store_quota_bytes{namespace=\"play\",service=\"game-millet-admin\"}"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The built-in store on {{ $labels.pod }} has used 80 % of its quota."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletStoreFull
          expr: "sum(rate(millet_store_quota_refusals_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 0s
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The built-in store has reached its quota, and refuses writes."
            runbook_url: docs/operate/full-disk.md#the-quota
        - alert: MilletDatabaseDown
          expr: "millet_database_up{namespace=\"play\",service=\"game-millet-admin\"} == 0"
          for: 1m
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $labels.pod }} cannot use the database."
            runbook_url: docs/operate/postgres.md
        - alert: MilletDatabaseLostCommits
          expr: "increase(millet_database_losses_total{namespace=\"play\",service=\"game-millet-admin\"}[1h]) \u003e 0"
          for: 0s
          labels: { severity: critical, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The database has lost commits that it had acknowledged to {{ $labels.pod }}."
            runbook_url: docs/operate/postgres.md
        - alert: MilletDatabaseMoveUnfinished
          expr: "max(millet_database_phase{namespace=\"play\",service=\"game-millet-admin\",phase=\"moving\"}) == 1"
          for: 1h
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The move into the database has not ended after an hour. If it was interrupted, run it again."
            runbook_url: docs/operate/postgres.md#move-a-running-cluster
        - alert: MilletTransactionsUnknown
          expr: "sum(rate(millet_transactions_total{namespace=\"play\",service=\"game-millet-admin\",outcome=\"unknown\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Transactions keep ending with an unknown outcome."
            runbook_url: docs/operate/alerts.md#transactions-repeat-or-end-unknown
        - alert: MilletTransactionsRepeat
          expr: "(sum(rate(millet_transaction_repeats_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 1) \u003e 2 * sum(rate(millet_transactions_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]))"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Transactions are repeated more than twice on average."
            runbook_url: docs/operate/alerts.md#transactions-repeat-or-end-unknown
        - alert: MilletMessagesParked
          expr: "max by (type) (millet_inbox_parked_messages{namespace=\"play\",service=\"game-millet-admin\"}) \u003e 0"
          for: 1m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "{{ $value }} messages to {{ $labels.type }} are parked, and wait for an operator."
            runbook_url: docs/operate/inbox.md
        - alert: MilletTasksPaused
          expr: "sum by (type) (increase(millet_tasks_halted_total{namespace=\"play\",service=\"game-millet-admin\",state=\"paused\"}[1h])) \u003e 0"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Tasks of {{ $labels.type }} were paused, and wait for an operator."
            runbook_url: docs/operate/tasks.md
        - alert: MilletTasksStuck
          expr: "sum by (type) (rate(millet_tasks_halted_total{namespace=\"play\",service=\"game-millet-admin\",state=\"stuck\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "The running build cannot go on with tasks of {{ $labels.type }}."
            runbook_url: docs/operate/tasks.md
        - alert: MilletReceiversUnreachable
          expr: "sum by (cause) (rate(millet_inbox_missed_wakes_total{namespace=\"play\",service=\"game-millet-admin\",cause=\"sweep\"}[5m])) \u003e 0"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Messages wait because their receivers cannot be woken."
            runbook_url: docs/operate/inbox.md
        - alert: MilletConfirmedPushesDropped
          expr: "sum(increase(millet_confirmed_pushes_missed_total{namespace=\"play\",service=\"game-millet-admin\",cause=\"dropped\"}[15m])) \u003e 0"
          for: 0s
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "Confirmed pushes were dropped because an outbox is full."
            runbook_url: docs/operate/alerts.md#confirmed-pushes-were-dropped
        - alert: MilletBackupTooOld
          expr: "time() - (max(kube_cronjob_status_last_successful_time{namespace=\"play\",cronjob=\"game-millet-backup\"}) or max(kube_cronjob_created{namespace=\"play\",cronjob=\"game-millet-backup\"}) or vector(0)) \u003e 26 * 3600"
          for: 15m
          labels: { severity: warning, namespace: "play", service: game-millet-admin }
          annotations:
            summary: "No backup is known to have succeeded in the last 26 h."
            runbook_url: docs/operate/backups.md#the-last-backup-is-too-old
---
# Source: millet/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: admin
  endpoints:
    - port: admin
      path: /metrics
      scheme: https
      tlsConfig:
        ca: { secret: { name: game-millet-tls, key: ca.crt } }
        serverName: game-millet-admin
      authorization: { credentials: { name: prometheus, key: token } }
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
    - --token-file
    - /token/token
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
    - mountPath: /token
      name: token
      readOnly: true
  enableServiceLinks: false
  initContainers:
  - command:
    - milletctl
    - --ca
    - /tls/ca.crt
    - --token-file
    - /token/token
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
    - mountPath: /token
      name: token
      readOnly: true
  - command:
    - milletctl
    - --ca
    - /tls/ca.crt
    - --token-file
    - /token/token
    - --admin
    - game-millet-admin.play.svc.cluster.local:7402
    - grain
    - deactivate
    - realm.Player/1
    image: millet-realm:0.1.3
    imagePullPolicy: IfNotPresent
    name: before-1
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
    - mountPath: /token
      name: token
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
  - name: token
    secret:
      defaultMode: 288
      secretName: tools

---
# Source: millet/templates/build-check.yaml
# Stops an upgrade whose build would break stored data or deployed clients. A failed Job stays, and its log has the findings.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-build-check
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
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/component: build-check
        app.kubernetes.io/instance: game
        app.kubernetes.io/name: millet
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - my-game
        - check
        - --ca
        - /tls/ca.crt
        - --token-file
        - /token/token
        - --admin
        - game-millet-admin.play.svc.cluster.local:7402
        image: millet-realm:0.1.3
        imagePullPolicy: IfNotPresent
        name: build-check
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 500m
            memory: 512Mi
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
        - mountPath: /token
          name: token
          readOnly: true
      enableServiceLinks: false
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
      - name: token
        secret:
          defaultMode: 288
          secretName: tools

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
          command: ["milletctl","--ca","/tls/ca.crt","--token-file","/token/token","--admin","game-millet-admin.play.svc.cluster.local:7402","check","meta"]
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
            - { name: token, mountPath: /token, readOnly: true }
      volumes:
        - name: tls
          secret:
            secretName: game-millet-tls
            defaultMode: 0440
            items: [{ key: ca.crt, path: ca.crt }]
        - name: token
          secret: { secretName: tools, defaultMode: 0440 }

