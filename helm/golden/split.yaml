---
# Source: millet/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
    grafana_dashboard: "1"
data:
  game-millet.json: "{\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":0},\"id\":1,\"targets\":[{\"expr\":\"count(millet_node_info{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"all\",\"refId\":\"A\"},{\"expr\":\"sum(millet_node_ready{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"ready\",\"refId\":\"B\"}],\"title\":\"Nodes ready\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":0},\"id\":2,\"targets\":[{\"expr\":\"sum by (type) (millet_activations{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"})\",\"legendFormat\":\"{{type}}\",\"refId\":\"A\"}],\"title\":\"Activations by type\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":8},\"id\":3,\"targets\":[{\"expr\":\"sum by (type, method) (rate(millet_grain_calls_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[1m]))\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Calls a second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":8},\"id\":4,\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, type, method) (rate(millet_grain_latency_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])))\",\"legendFormat\":\"{{type}}.{{method}}\",\"refId\":\"A\"}],\"title\":\"Latency, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":16},\"id\":5,\"targets\":[{\"expr\":\"sum by (type) (rate(millet_grain_run_seconds_sum{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])) / sum by (type) (rate(millet_grain_run_seconds_count{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m]))\",\"legendFormat\":\"{{type}} runs\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_mailbox_wait_seconds_sum{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])) / sum by (type) (rate(millet_grain_mailbox_wait_seconds_count{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m]))\",\"legendFormat\":\"{{type}} waits\",\"refId\":\"B\"}],\"title\":\"Waiting in mailboxes and running, mean\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"ops\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":16},\"id\":6,\"targets\":[{\"expr\":\"sum by (type) (rate(millet_grain_expired_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[1m]))\",\"legendFormat\":\"{{type}} expired\",\"refId\":\"A\"},{\"expr\":\"sum by (type) (rate(millet_grain_fenced_outputs_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[1m]))\",\"legendFormat\":\"{{type}} fenced\",\"refId\":\"B\"},{\"expr\":\"sum by (type) (rate(millet_grain_overloaded_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[1m]))\",\"legendFormat\":\"{{type}} overloaded\",\"refId\":\"C\"}],\"title\":\"Calls refused or lost a second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":24},\"id\":7,\"targets\":[{\"expr\":\"millet_session_validity_seconds{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Validity of sessions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":24},\"id\":8,\"targets\":[{\"expr\":\"millet_raft_is_leader{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Metadata leader\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":32},\"id\":9,\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[5m])))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Log sync, p99\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":32},\"id\":10,\"targets\":[{\"expr\":\"millet_raft_apply_lag_entries{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{group}} {{pod}}\",\"refId\":\"A\"}],\"title\":\"Log entries not applied\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":40},\"id\":11,\"targets\":[{\"expr\":\"process_resident_memory_bytes{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"min\":0,\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":40},\"id\":12,\"targets\":[{\"expr\":\"rate(process_cpu_seconds_total{namespace=\\\"play\\\",service=\\\"game-millet-admin\\\"}[1m])\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"CPU, cores\",\"type\":\"timeseries\"}],\"refresh\":\"10s\",\"schemaVersion\":39,\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"title\":\"Millet: game-millet\",\"uid\":\"play-game-millet\"}"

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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: millet
              app.kubernetes.io/instance: game
              app.kubernetes.io/component: member
      containers:
        - name: node
          image: millet-realm:0.1.1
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
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: tokens, mountPath: /tokens, readOnly: true }
            - { name: jwt, mountPath: /jwt, readOnly: true }
            - { name: postgres-password, mountPath: /postgres-password, readOnly: true }
            - { name: postgres-ca, mountPath: /postgres-ca, readOnly: true }
      volumes:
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
          image: millet-realm:0.1.1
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
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: tokens, mountPath: /tokens, readOnly: true }
            - { name: jwt, mountPath: /jwt, readOnly: true }
            - { name: postgres-password, mountPath: /postgres-password, readOnly: true }
            - { name: postgres-ca, mountPath: /postgres-ca, readOnly: true }
      volumes:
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
# Source: millet/templates/init.yaml
# Makes the cluster, once. Its name follows from what it does, since a Job cannot be changed; whenever it runs again
# it finds the cluster and ends.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-init-4d3e3423
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
          image: millet-realm:0.1.1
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
# Source: millet/templates/certificate.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: game-millet-tls
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
spec:
  groups:
    - name: game-millet
      rules:
        - alert: MilletNodesMissing
          expr: "count(millet_node_info{namespace=\"play\",service=\"game-millet-admin\"}) \u003c 8 or absent(millet_node_info{namespace=\"play\",service=\"game-millet-admin\"})"
          for: 2m
          labels: { severity: warning }
          annotations:
            summary: "Fewer than 8 nodes answer."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletNodeNotReady
          expr: "millet_node_ready{namespace=\"play\",service=\"game-millet-admin\"} == 0"
          for: 2m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.pod }} takes no calls."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletNoMetadataLeader
          expr: "max by (group) (millet_raft_is_leader{namespace=\"play\",service=\"game-millet-admin\"}) == 0"
          for: 30s
          labels: { severity: critical }
          annotations:
            summary: "Nobody leads the group {{ $labels.group }}: nodes freeze, and calls are refused."
            runbook_url: docs/operate/lose-a-majority.md
        - alert: MilletMemberBehind
          expr: "max by (group) (millet_raft_committed_index{namespace=\"play\",service=\"game-millet-admin\"}) - on (group) group_right millet_raft_applied_index{namespace=\"play\",service=\"game-millet-admin\"} \u003e 10000"
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.pod }} is {{ $value }} entries behind."
            runbook_url: docs/operate/lose-a-member.md
        - alert: MilletSessionsFreeze
          expr: "increase(millet_session_freezes_total{namespace=\"play\",service=\"game-millet-admin\"}[10m]) \u003e 3"
          for: 0s
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.pod }} is not renewed in time, again and again: too little CPU, a slow disk or a bad link."
            runbook_url: docs/operate/lose-a-node.md
        - alert: MilletLogIsSlow
          expr: "histogram_quantile(0.99, sum by (le, pod) (rate(millet_raft_log_sync_seconds_bucket{namespace=\"play\",service=\"game-millet-admin\"}[5m]))) \u003e 0.1"
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "The disk of {{ $labels.pod }} takes {{ $value | humanizeDuration }} to make a write durable."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletSavesFail
          expr: "rate(millet_state_save_failures_total{namespace=\"play\",service=\"game-millet-admin\"}[5m]) \u003e 0"
          for: 5m
          labels: { severity: critical }
          annotations:
            summary: "Grains on {{ $labels.pod }} cannot save their state."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletStoreNearQuota
          expr: "millet_store_bytes{namespace=\"play\",service=\"game-millet-admin\"} \u003e 0.8 * millet_store_quota_bytes{namespace=\"play\",service=\"game-millet-admin\"}"
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: "The built-in store on {{ $labels.pod }} has used 80 % of its quota."
            runbook_url: docs/operate/full-disk.md
        - alert: MilletDatabaseDown
          expr: "millet_database_up{namespace=\"play\",service=\"game-millet-admin\"} == 0"
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $labels.pod }} cannot use the database."
            runbook_url: docs/operate/postgres.md
        - alert: MilletDatabaseLostCommits
          expr: "increase(millet_database_losses_total{namespace=\"play\",service=\"game-millet-admin\"}[1h]) \u003e 0"
          for: 0s
          labels: { severity: critical }
          annotations:
            summary: "The database has lost commits that it had acknowledged to {{ $labels.pod }}."
            runbook_url: docs/operate/postgres.md
        - alert: MilletCertificateExpires
          expr: "min by (pod) (millet_certificate_validity_seconds{namespace=\"play\",service=\"game-millet-admin\"} and millet_certificate_ending{namespace=\"play\",service=\"game-millet-admin\"} == 1)"
          for: 1h
          labels: { severity: warning }
          annotations:
            summary: "The certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}, and nobody has renewed it."
            runbook_url: docs/operate/certificates.md
        - alert: MilletGrainOverloaded
          expr: "sum by (type) (rate(millet_grain_overloaded_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Callers of {{ $labels.type }} are refused: a mailbox is full."
            runbook_url: docs/operate/hot-grain.md
        - alert: MilletCallsExpire
          expr: "sum by (type) (rate(millet_grain_expired_total{namespace=\"play\",service=\"game-millet-admin\"}[5m])) \u003e 0"
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "Calls of {{ $labels.type }} wait until their deadline has passed."
            runbook_url: docs/operate/stuck-turn.md
        - alert: MilletGrainsQuarantined
          expr: "sum by (type) (millet_grains_quarantined{namespace=\"play\",service=\"game-millet-admin\"}) \u003e 0"
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} grains of {{ $labels.type }} have panicked too often."
            runbook_url: docs/operate/quarantine.md
        - alert: MilletMessagesParked
          expr: "max by (type) (millet_inbox_parked_messages{namespace=\"play\",service=\"game-millet-admin\"}) \u003e 0"
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} messages to {{ $labels.type }} are parked, and wait for an operator."
            runbook_url: docs/operate/inbox.md
        - alert: MilletReceiversUnreachable
          expr: "sum by (cause) (rate(millet_inbox_missed_wakes_total{namespace=\"play\",service=\"game-millet-admin\",cause=\"sweep\"}[5m])) \u003e 0"
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: "Messages wait because their receivers cannot be woken."
            runbook_url: docs/operate/inbox.md
---
# Source: millet/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: game-millet
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
    image: millet-realm:0.1.1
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
    image: millet-realm:0.1.1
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
    image: millet-realm:0.1.1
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
    app.kubernetes.io/version: "0.1.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.1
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
          image: millet-realm:0.1.1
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

