{{- with include "millet.archive" . | fromJson }}
{{- $name := printf "%s-archive" (include "millet.fullname" $) }}
{{- $port := include "millet.archive.port" $ }}
{{- $command := concat (include "millet.backup.ctl" $ | fromJsonArray) (list "archive" "run" (.url | default "/archive")) }}
{{- $command = concat $command (list "--keep" .keep "--base-every" .baseEvery "--metrics-listen" (printf "0.0.0.0:%s" $port)) }}
{{- range .recipients }}{{ $command = concat $command (list "--recipient" .) }}{{ end }}
{{- if .unencrypted }}{{ $command = append $command "--unencrypted" }}{{ end }}
{{- $given := dict "root" $ "component" "archive" "restart" "Always" "command" $command "env" .env "resources" .resources "claim" .existingClaim "folder" "archive" }}
{{- $pod := include "millet.backup.writer" $given | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- $_ := set $container "ports" (list (dict "name" "metrics" "containerPort" (int $port))) }}
{{- /* It is ready also while the cluster or the bucket is away: it retries, and the alerts report that. */}}
{{- $_ := set $container "readinessProbe" (dict "httpGet" (dict "path" "/metrics" "port" "metrics") "timeoutSeconds" 3) }}
{{- with .secret }}{{ $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}{{ end }}
{{- with .serviceAccount }}{{ $_ := set $pod.spec "serviceAccountName" . }}{{ end }}
{{- with $.Values.pod.priorityClassName }}{{ $_ := set $pod.spec "priorityClassName" . }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" $ | nindent 4 }}
spec:
  replicas: 1
  strategy:
    {{- if .existingClaim }}
    # The old pod goes first, because the volume may serve only one machine.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    # The new pod comes first. Two archivers at once do no harm.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  selector:
    matchLabels: {{- include "millet.archive.selector" $ | nindent 6 }}
  template: {{- toYaml $pod | nindent 4 }}
---
# For Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "millet.labels" $ | nindent 4 }}
    app.kubernetes.io/component: archive
spec:
  clusterIP: None
  selector: {{- include "millet.archive.selector" $ | nindent 4 }}
  ports: [{ name: metrics, port: {{ $port }}, targetPort: metrics }]
{{- end }}
