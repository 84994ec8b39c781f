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
# Source: millet/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: game-millet-archive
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
      app.kubernetes.io/component: archive
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: metrics }]
      from:
        - podSelector: { matchLabels: {app.kubernetes.io/name: millet, app.kubernetes.io/instance: game } }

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
# Source: millet/templates/archive.yaml
# For Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: game-millet-archive
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
    app.kubernetes.io/component: archive
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/component: archive
  ports: [{ name: metrics, port: 7405, targetPort: metrics }]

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
  ports: [{ name: api, port: 7401, targetPort: api, appProtocol: kubernetes.io/h2c }]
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
# Source: millet/templates/archive.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: game-millet-archive
  labels:
    app.kubernetes.io/name: millet
    app.kubernetes.io/instance: game
    app.kubernetes.io/version: "0.1.3"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: millet-0.1.3
spec:
  replicas: 1
  strategy:
    # The old pod goes first, because the volume may serve only one machine.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
  selector:
    matchLabels:
      app.kubernetes.io/name: millet
      app.kubernetes.io/instance: game
      app.kubernetes.io/component: archive
  template:
    metadata:
      labels:
        app.kubernetes.io/component: archive
        app.kubernetes.io/instance: game
        app.kubernetes.io/name: millet
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - milletctl
        - --admin
        - game-millet-0.game-millet-peers.play.svc.cluster.local:7402
        - archive
        - run
        - /archive
        - --keep
        - 7d
        - --base-every
        - 24h
        - --metrics-listen
        - 0.0.0.0:7405
        - --recipient
        - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
        image: millet-realm:0.1.3
        imagePullPolicy: IfNotPresent
        name: archive
        ports:
        - containerPort: 7405
          name: metrics
        readinessProbe:
          httpGet:
            path: /metrics
            port: metrics
          timeoutSeconds: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /archive
          name: archive
      enableServiceLinks: false
      restartPolicy: Always
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - name: archive
        persistentVolumeClaim:
          claimName: far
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
  replicas: 1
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
            - { name: MILLET_NODE_MEMBERS, value: "game-millet-0.game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_DATA_DIR, value: /data/millet }
            - { name: MILLET_NODE_PEER_LISTEN, value: "0.0.0.0:7400" }
            - { name: MILLET_NODE_PEER_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7400" }
            - { name: MILLET_NODE_API_LISTEN, value: "0.0.0.0:7401" }
            - { name: MILLET_NODE_API_ADVERTISE, value: "$(POD_NAME).game-millet-peers.play.svc.cluster.local:7401" }
            - { name: MILLET_NODE_ADMIN_LISTEN, value: "0.0.0.0:7402" }
            - { name: MILLET_NODE_ADMIN_PERMISSION, value: operate }
            - { name: MILLET_NODE_LAME_DUCK_MS, value: "5000" }
            - { name: MILLET_NODE_DRAIN_LIMIT_MS, value: "25000" }
            - { name: MILLET_SETTINGS_FILE, value: /millet-settings/node.toml }
            - { name: MILLET_NODE_LOG, value: "json" }
            - { name: MILLET_SECURITY_ALLOW_PLAINTEXT, value: "true" }
            - name: MILLET_NODE_LABELS
              value: zone=a
          startupProbe:
            httpGet: { path: /startupz, port: admin, scheme: HTTP }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 86400
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTP }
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
      volumes:
        - configMap:
            name: game-millet-settings
          name: millet-settings
        - emptyDir: {}
          name: data

---
# Source: millet/templates/init.yaml
# Makes the cluster, once. Its name follows from what it does, since a Job cannot be changed; whenever it runs again
# it finds the cluster and ends.
apiVersion: batch/v1
kind: Job
metadata:
  name: game-millet-init-338d5a25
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
          command: ["millet","init","--ensure","--members","game-millet-0.game-millet-peers.play.svc.cluster.local:7400"]
          env:
            - { name: MILLET_SECURITY_ALLOW_PLAINTEXT, value: "true" }
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 128Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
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
            - --admin
            - game-millet-0.game-millet-peers.play.svc.cluster.local:7402
            - meta
            - backup
            - /backups
            - --keep
            - "7"
            - --recipient
            - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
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
          - name: backups
            persistentVolumeClaim:
              claimName: own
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
  enableServiceLinks: false
  initContainers:
  - command:
    - milletctl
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
  - command:
    - milletctl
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
  restartPolicy: Never
  securityContext:
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 10001
    runAsNonRoot: true
    runAsUser: 10001
    seccompProfile:
      type: RuntimeDefault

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
          command: ["milletctl","--admin","game-millet-admin.play.svc.cluster.local:7402","check","meta"]
          env:
            - name: MILLET_CHECK_WAIT_SECONDS
              value: "30"
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 128Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }

