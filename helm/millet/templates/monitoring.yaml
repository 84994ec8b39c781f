{{- $name := include "millet.fullname" . }}
{{- $select := printf "namespace=%q,service=%q" .Release.Namespace (printf "%s-admin" $name) }}
{{- $gateway := include "millet.gateway" . | fromJson }}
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
{{- end }}
{{- if .rules }}
{{- $nodes := int $.Values.replicas }}
{{- if eq $.Values.mode "split" }}
{{- $nodes = add $nodes (ternary $.Values.workers.autoscaling.minReplicas $.Values.workers.replicas $.Values.workers.autoscaling.enabled) }}
{{- end }}
{{- with $gateway }}{{ $nodes = add $nodes (ternary .autoscaling.minReplicas .replicas .autoscaling.enabled) }}{{ end }}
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
        {{- range $.Files.Get "files/alerts.yaml" | replace "SEL" $select | replace "NODES" (toString $nodes) | fromYamlArray }}
        - alert: {{ .alert }}
          expr: {{ toJson .expr }}
          for: {{ .for }}
          labels: { severity: {{ .severity }} }
          annotations:
            summary: {{ toJson .says }}
            runbook_url: {{ $.Values.monitoring.runbooks }}docs/operate/{{ .page }}.md
        {{- end }}
{{- end }}
{{- if .dashboard }}
{{- $panels := list }}
{{- range $p := $.Files.Get "files/panels.yaml" | replace "SEL" $select | fromYamlArray }}
{{- if or $gateway (not $p.gateway) }}
{{- $i := len $panels }}
{{- $targets := list }}
{{- range $legend, $expr := $p.draw }}
{{- $targets = append $targets (dict "refId" (printf "%c" (add 65 (len $targets))) "expr" $expr "legendFormat" $legend) }}
{{- end }}
{{- $place := dict "x" (mul 12 (mod $i 2)) "y" (mul 8 (div $i 2)) "w" 12 "h" 8 }}
{{- $panels = append $panels (dict "id" (add1 $i) "type" "timeseries" "title" $p.title "gridPos" $place "targets" $targets "datasource" (dict "type" "prometheus" "uid" "${datasource}") "fieldConfig" (dict "defaults" (dict "unit" $p.unit "min" 0) "overrides" list)) }}
{{- end }}
{{- end }}
{{- $source := dict "name" "datasource" "type" "datasource" "query" "prometheus" }}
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
  {{ $name }}.json: {{ dict "uid" (printf "%s-%s" $.Release.Namespace $name | trunc 40) "title" (printf "Millet: %s" $name) "schemaVersion" 39 "refresh" "10s" "time" (dict "from" "now-1h" "to" "now") "templating" (dict "list" (list $source)) "panels" $panels | toJson | quote }}
{{- end }}
{{- end }}
