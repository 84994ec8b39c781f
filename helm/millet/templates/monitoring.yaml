{{- $name := include "millet.fullname" . }}
{{- $select := printf "namespace=%q,service=%q" .Release.Namespace (printf "%s-admin" $name) }}
{{- $gateway := include "millet.gateway" . | fromJson }}
{{- $nodes := int $.Values.replicas }}
{{- if eq $.Values.mode "split" }}
{{- $nodes = add $nodes (ternary $.Values.workers.autoscaling.minReplicas $.Values.workers.replicas $.Values.workers.autoscaling.enabled) }}
{{- end }}
{{- with $gateway }}{{ $nodes = add $nodes (ternary .autoscaling.minReplicas .replicas .autoscaling.enabled) }}{{ end }}
{{- $postgres := .Values.postgres | default dict }}
{{- $backup := include "millet.backup" . | fromJson }}
{{- $cronJob := printf "namespace=%q,cronjob=%q" .Release.Namespace (printf "%s-backup" $name) }}
{{- $archive := include "millet.archive" . | fromJson }}
{{- $archiver := printf "namespace=%q,service=%q" .Release.Namespace (printf "%s-archive" $name) }}
{{- $baseSeconds := include "millet.archive.seconds" ($archive.baseEvery | default "0h") }}
{{- $features := dict "archive" $archive "backup" $backup "gateway" $gateway "postgres" (or $postgres.url $postgres.urlSecret) }}
{{- $heartbeat := ((.Values.config).cluster).heartbeat_ms | default 100 | int64 | toString }}
{{- $files := dict }}
{{- range $path, $_ := .Files.Glob "files/**.yaml" }}
{{- $_ := $.Files.Get $path | replace "NODES" (toString $nodes) | replace "MEMBERS" (toString $.Values.replicas) | replace "HEARTBEAT_MS" $heartbeat | replace "BACKUP_HOURS" (int $backup.maxAgeHours | toString) | replace "BACKUP_JOB" $cronJob | replace "ARCHIVER" $archiver | replace "BASE_SECONDS" $baseSeconds | replace "SEL" $select | set $files $path }}
{{- end }}
{{- with .Values.monitoring }}
{{- if .serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "millet.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "millet.selector" $ | nindent 6 }}
      app.kubernetes.io/component: admin
  endpoints:
    - port: admin
      path: /metrics
      {{- if $.Values.tls.enabled }}
      scheme: https
      tlsConfig:
        ca: { secret: { name: {{ include "millet.tlsSecret" $ }}, key: ca.crt } }
        serverName: {{ $name }}-admin
      {{- end }}
      {{- with .tokenSecret }}
      authorization: { credentials: { name: {{ . }}, key: token } }
      {{- end }}
{{- if $archive }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-archive
  labels:
    {{- include "millet.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "millet.archive.selector" $ | nindent 6 }}
  endpoints: [{ port: metrics, path: /metrics }]
{{- end }}
{{- end }}
{{- if .rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "millet.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        {{- range get $files "files/alerts.yaml" | fromYamlArray }}
        {{- if or (not .needs) (get $features (toString .needs)) }}
        - alert: {{ .alert }}
          expr: {{ toJson .expr }}
          for: {{ .for }}
          labels: { severity: {{ .severity }}, namespace: {{ quote $.Release.Namespace }}, service: {{ $name }}-admin }
          annotations:
            summary: {{ toJson .says }}
            runbook_url: {{ $.Values.monitoring.runbooks }}docs/operate/{{ .page }}.md{{ with .section }}#{{ . }}{{ end }}
        {{- end }}
        {{- end }}
{{- end }}
{{- if .dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "millet.labels" $ | nindent 4 }}
    grafana_dashboard: "1"
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  {{- $home := printf "%s-%s" $.Release.Namespace $name | trunc 40 }}
  {{- $hash := printf "%s/%s" $.Release.Namespace $name | sha256sum | trunc 12 }}
  {{- range list "cluster" "network" "grains" "data" "players" }}
  {{- $board := get $files (printf "files/boards/%s.yaml" .) | fromYaml }}
  {{- if or (not $board.needs) (get $features (toString $board.needs)) }}
  {{- /* Bookmarks depend on the uids, which have at most 40 characters. */}}
  {{- $isHome := eq . "cluster" }}
  {{- $uid := ternary $home (printf "millet-%s-%s" $hash .) $isHome }}
  {{- $title := printf "Millet: %s%s" $name (ternary "" (printf " - %s" $board.title) $isHome) }}
  {{- $given := dict "board" $board "features" $features "uid" $uid "title" $title "tag" (printf "millet-%s" $hash) }}
  {{ $name }}{{ if not $isHome }}.{{ . }}{{ end }}.json: {{ include "millet.board" $given | fromYaml | toJson | quote }}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}
