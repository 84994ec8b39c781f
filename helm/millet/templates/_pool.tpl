{{/* Nodes of one role that keep nothing, workers or gateways: their set, disruption budget and autoscaler. Takes a dict:
     root, role, pool (their values), moved (what moves when one leaves). */}}
{{- define "millet.pool" -}}
{{- $name := printf "%s-%s" (include "millet.fullname" .root) .role -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" .root | nindent 4 }}
  {{- $replicas := include "millet.poolReplicas" . }}
  {{- if and $replicas .pool.autoscaling.enabled }}
  annotations: { millet/replicas: kept }
  {{- end }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  # For their names alone, which certificates can hold; they keep nothing.
  serviceName: {{ include "millet.fullname" .root }}-peers
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "millet.selector" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .role }}
  template:
    {{- include "millet.node" (dict "root" .root "component" .role "roles" (list .role) "resources" .pool.resources) | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" .root | nindent 4 }}
spec:
  maxUnavailable: {{ .pool.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "millet.selector" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .role }}
{{- with .pool.autoscaling }}
{{- if .enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" $.root | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }} }
  minReplicas: {{ int .minReplicas }}
  maxReplicas: {{ int .maxReplicas }}
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: {{ int .targetCpu }} } }
  behavior:
    # {{ $.moved }} that have just moved are not moved again at once.
    scaleDown:
      stabilizationWindowSeconds: {{ max 300 (int (include "millet.grace" $.root)) }}
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]
{{- end }}
{{- end }}
{{- end }}

{{/* The number of its pods in the manifest; empty where an autoscaler alone decides. A number that is in the manifest may
     not leave it: the API server would put 1 in its place. So a release that had one keeps it, as it is now. Without a
     cluster (`helm template`) nothing is known of that. */}}
{{- define "millet.poolReplicas" -}}
{{- if .pool.autoscaling.enabled }}
{{- $name := printf "%s-%s" (include "millet.fullname" .root) .role }}
{{- $installed := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name }}
{{- $scaler := lookup "autoscaling/v2" "HorizontalPodAutoscaler" .root.Release.Namespace $name }}
{{- if and $installed (or (not $scaler) (dig "metadata" "annotations" "millet/replicas" "" $installed)) }}{{ int $installed.spec.replicas }}{{ end }}
{{- else }}{{ int .pool.replicas }}
{{- end }}
{{- end }}
