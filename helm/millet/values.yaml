# Every key has its comment here; the table in README.md is made from them (cargo xtask chart --save).

# `single`: every pod is a metadata member and hosts grains. `split`: members and workers apart, and only workers host grains.
mode: single
# Metadata members: 3 bears the loss of one, 5 of two. An odd number; 1 needs `dev`.
replicas: 3
# Permits what loses data or stops with one pod: one replica, members without a volume.
dev: false
# Permits fewer replicas than are installed. Remove the members first: docs/operate/scaling.md.
allowShrink: false
# The cluster's name: members and workers refuse any other cluster. Empty: the release's full name.
clusterName: ""
# Replaces the full name of all objects.
fullnameOverride: ""
# The cluster's DNS domain.
clusterDomain: cluster.local

image:
  # The image with `millet`, `milletctl` and your program. Podman's own images begin with `localhost/`. The default is the sample, as docker names it.
  repository: millet-realm
  # Empty: the chart's appVersion. In quotes: 1.0 is another number's name too.
  tag: ""
  # `sha256:…`; goes before the tag.
  digest: ""
  # `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
  # Names of secrets for the registry.
  pullSecrets: []
# Your program and its arguments: what hosts the grains. `millet run --` starts it and closes its session should it crash.
program: ["realm", "node"]

workers:
  # Pods that host grains in the mode `split`. Where the autoscaler is on, it decides.
  replicas: 3
  # How many of them may be away at a time for maintenance: a number or a percentage.
  maxUnavailable: 25%
  # CPU and memory, as Kubernetes has them.
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 1Gi }
  autoscaling:
    # A HorizontalPodAutoscaler for the workers, by CPU. Turned on, it begins with the workers that are there.
    enabled: false
    # Fewest workers.
    minReplicas: 3
    # Most workers.
    maxReplicas: 10
    # Percent of the requested CPU that is aimed at.
    targetCpu: 70

gateway:
  # Pods that hold clients' connections, in either mode. They run `program` with the role `gateway` and host no grains.
  enabled: false
  # How many. Clients of one that leaves move to another. Where the autoscaler is on, it decides.
  replicas: 2
  # How many of them may be away at a time for maintenance: a number or a percentage.
  maxUnavailable: 1
  # CPU and memory. Buffers alone may take `client_buffer_bytes`, 256 MiB by default.
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 1Gi }
  # A secret with the key that signs clients' tokens; its key is `jwt`. Without it and `jwtKeysUrl`, clients log in by open methods only.
  jwtSecret: ""
  # Instead of that secret: the https URL of the issuer's keys. The image needs the system's certificate authorities.
  jwtKeysUrl: ""
  # The claim `aud` of these tokens. Required with `jwtSecret` or `jwtKeysUrl`.
  jwtAudience: ""
  # Their claim `iss`. Empty: anything.
  jwtIssuer: ""
  # A secret with tls.crt and tls.key for the name that clients dial. Empty: the nodes' certificate, if `tls.enabled`.
  tlsSecret: ""
  # No TLS on the clients' port: behind a load balancer or an ingress that ends it.
  plaintext: false
  # Also WebTransport, on UDP port 7404 of the service. Needs `tlsSecret`, and a program with the feature `webtransport`.
  webtransport: false
  # Addresses or networks of the proxies in front, for example `10.0.0.0/8`. Their `X-Forwarded-For` names the client.
  proxies: []
  # Those proxies name the client by the PROXY protocol.
  proxyProtocol: false
  # Pages that may connect, for example `https://play.example.com`; `*` is all.
  origins: []
  # Settings `node.client_…` (docs/config.md) for gateways alone, for example `client_heartbeat_ms: 20000`.
  config: {}
  service:
    # Of the service for clients: `ClusterIP`, `NodePort` or `LoadBalancer`.
    type: ClusterIP
    # Its port.
    port: 7403
    # Its annotations.
    annotations: {}
    # `Local` keeps clients' addresses, by which gateways limit what comes before a login; `Cluster` hides them. Not for `ClusterIP`.
    externalTrafficPolicy: Local
  autoscaling:
    # A HorizontalPodAutoscaler for the gateways, by CPU. Turned on, it begins with the gateways that are there.
    enabled: false
    # Fewest gateways.
    minReplicas: 2
    # Most gateways.
    maxReplicas: 10
    # Percent of the requested CPU that is aimed at. Low, since a new gateway gets new connections only.
    targetCpu: 50

# CPU and memory of the members. A member that gets no CPU for a second costs an election: request what it needs.
resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 1Gi }

persistence:
  # A volume for each member. Without one a restarted pod is a stranger that must be let in: needs `dev`.
  enabled: true
  # With its unit. Plan with five times the stored state, and once more for a backup.
  size: 10Gi
  # Empty: the cluster's default. Every acknowledged write waits for its fdatasync.
  storageClass: ""

backup:
  # A CronJob that writes checked backups of the built-in store to a volume (docs/operate/backups.md). It needs the permission `operate`.
  enabled: false
  # When, in cron's five fields.
  schedule: "0 3 * * *"
  # The schedule's time zone.
  timeZone: Etc/UTC
  # How many backups stay. Older ones are deleted after a new one has passed its check.
  keep: 7
  # With `monitoring.rules`, an alert fires after so long without a backup: the schedule's longest gap, plus time for a run. It needs kube-state-metrics.
  maxAgeHours: 26
  # A run is ended after so long, retries included. This is for a pod that never starts: a transfer that stalls ends by itself.
  timeoutMinutes: 720
  # The volume's size, with its unit: room for `keep` + 1 files. The volume outlives the release.
  size: 20Gi
  # Its storage class. Empty: the cluster's default.
  storageClass: ""
  # Your own PersistentVolumeClaim, instead of that volume.
  existingClaim: ""
  # Public keys (`age1…`, from `milletctl archive keygen`) to encrypt the backups to. Empty: they are not encrypted.
  recipients: []
  # CPU and memory of a run.
  resources:
    requests: { cpu: 100m, memory: 64Mi }
    limits: { memory: 256Mi }

archive:
  # A Deployment that copies every commit of the built-in store to an archive (docs/operate/archive.md). It needs the permission `operate`.
  enabled: false
  # Where to: `s3://BUCKET/PREFIX`, at S3 or a compatible service.
  url: ""
  # Instead of `url`: your own PersistentVolumeClaim, on storage that outlives the cluster. It must lack the label `app.kubernetes.io/instance`, by which a restore deletes volumes.
  existingClaim: ""
  # Public keys (`age1…`, from `milletctl archive keygen`) to encrypt the archive to. Each one's private key can restore it.
  recipients: []
  # Instead of `recipients`: no encryption. Whoever reads the archive then reads all data.
  unencrypted: false
  # How far back a restore can go: a number with `m`, `h` or `d`.
  keep: 7d
  # How often it writes a base, which is a whole copy. With `monitoring.rules`, an alert fires at twice that age.
  baseEvery: 24h
  # A secret whose keys become the archiver's environment: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION`, `AWS_ENDPOINT`. After a change, restart the archiver.
  secret: ""
  # More environment, as EnvVars.
  env: []
  # Your own ServiceAccount for the archiver, to reach the bucket by web identity.
  serviceAccount: ""
  # CPU and memory of the archiver. It needs no disk.
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 256Mi }

postgres:
  # The database for all grain state (docs/operate/postgres.md): `postgres://USER@HOST/DATABASE`, without a password. Empty: the members keep the state.
  url: ""
  # Instead of `url`: a secret with the URL, which may have a password.
  urlSecret: ""
  # The URL's key in that secret.
  urlKey: url
  # A secret with the database's password; its key is `password`.
  passwordSecret: ""
  # A secret with the CA that signed the database's certificate; its key is `ca.crt`.
  caSecret: ""

shutdown:
  # Milliseconds: after SIGTERM a pod says that it is not ready and serves on for so long, until no load balancer sends it callers.
  lameDuckMs: 5000
  # How long it may then take to finish turns, save, and hand its grains over: longer than the longest turn that should end in peace.
  drainLimitMs: 25000
  # Seconds until the kernel ends the pod. Null: derived from the two above. Less than they take is refused.
  gracePeriodSeconds: null

config:
  # Settings of the section `cluster` (docs/config.md), the same for all pods, for example `session_ttl_ms: 6000`, or `leader_zone: eu-west-1a`.
  cluster: {}
  # Settings of the section `node` that the chart does not make itself, for example `log: json`. Those that reload, such as `log_filter: debug`, restart no pod, except `weight`.
  node: { log: json }

tls:
  # TLS on every port, mutual between nodes. Without it whoever reaches a port is believed.
  enabled: true
  # Where certificates come from: `generated` (a CA that helm makes at the first install, in a secret that outlives the release), `cert-manager`, or `secret`.
  source: generated
  # With `secret`: one with ca.crt, tls.crt and tls.key, for the names in docs/operate/certificates.md.
  secretName: ""
  # More names for certificates that are made here: what callers from outside dial.
  extraNames: []
  issuer:
    # With `cert-manager`: who signs.
    name: ""
    # `Issuer` or `ClusterIssuer`.
    kind: Issuer

auth:
  # A secret with the static tokens of callers; its key is `tokens`.
  tokensSecret: ""
  # A secret with the key that signs JSON Web Tokens; its key is `jwt`.
  jwtSecret: ""
  # What their issuer calls this cluster: their claim `aud` must name it. Empty: they must have none.
  jwtAudience: ""
  # Tokens without that claim count as well: while `jwtAudience` is introduced.
  jwtAudienceOptional: false
  # Where callers need tokens: a secret whose key `token` is one with the role `operate`. The check before an upgrade, backups, the archiver and `helm test` show it.
  toolsSecret: ""
  # What callers of the admin port may do without a token: `none`, `metrics`, `view`, `operate` or `destroy`.
  adminPermission: view

service:
  # Of the service for callers: `ClusterIP`, `NodePort` or `LoadBalancer`.
  type: ClusterIP
  # Its annotations.
  annotations: {}

networkPolicy:
  # Lets pods of this release alone reach the ports for nodes and administrators.
  enabled: true
  # Who else may reach the admin port and the archiver's metrics, as NetworkPolicyPeers: Prometheus, for example.
  adminFrom: []
  # Who may reach the port for callers; empty: everybody.
  apiFrom: []
  # Who may reach the gateways' port for clients; empty: everybody.
  clientFrom: []

monitoring:
  # A ServiceMonitor for the Prometheus operator.
  serviceMonitor: false
  # Where callers need tokens: a secret whose key `token` is one with the role `metrics`. Prometheus shows it.
  tokenSecret: ""
  # Alerts as a PrometheusRule; each names its page in docs/operate.
  rules: false
  # A ConfigMap with Grafana boards (cluster, network, grains, data and commits, players), labelled `grafana_dashboard`.
  dashboard: false
  # Labels that the operator looks for.
  labels: {}
  # Where the runbooks are read, in front of `docs/operate/…`.
  runbooks: ""

pod:
  # User, group and owner of volumes. Not root.
  uid: 10001
  # More annotations.
  annotations: {}
  # More labels.
  labels: {}
  # More environment, as EnvVars: what your grains need.
  env: []
  # Secrets and ConfigMaps whose keys become environment, as EnvFromSources.
  envFrom: []
  # More volumes.
  volumes: []
  # Where they are mounted.
  volumeMounts: []
  # Labels of the machines to run on.
  nodeSelector: {}
  # Taints to bear.
  tolerations: []
  # Affinity, beside the spreading over zones and machines.
  affinity: {}
  # Whether two pods may share a machine when there is no other: `ScheduleAnyway`, or `DoNotSchedule`.
  spreadOverMachines: ScheduleAnyway
  # `DoNotSchedule` keeps a member pending rather than spread the members unevenly over zones (docs/operate/zones.md). Other pods always have `ScheduleAnyway`.
  spreadMembersOverZones: ScheduleAnyway
  # A PriorityClass.
  priorityClassName: ""

# Before an upgrade a Job asks the running cluster whether it can bear one, and stops the upgrade if a member is away or behind, or votes whose pod is about to go. Skip it with `helm upgrade --no-hooks`.
preUpgradeCheck: true

# A command of your image that checks its build against the running cluster and its data before an upgrade, such as `[my-game, check]` (docs/changing.md). If it fails, the upgrade stops. Unless it has `--limit=0`, it needs the permission `operate`.
buildCheck: []

test:
  # The grain that `helm test` calls.
  grain: realm.Player/1
  # Its method.
  method: Login
  # Its arguments, as JSON.
  args: '{"name":"helm"}'
