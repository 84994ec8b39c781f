{{/* The values `archive` as JSON, empty if it is off. The defaults are repeated for `--reuse-values`, as in _gateway.tpl. */}}
{{- define "millet.archive" -}}
{{- $archive := include "millet.archive.defaults" . | fromYaml }}
{{- range $key, $value := .Values.archive }}{{ $_ := set $archive $key $value }}{{ end }}
{{- ternary $archive dict (not (empty $archive.enabled)) | toJson }}
{{- end }}

{{- define "millet.archive.defaults" -}}
keep: 7d
baseEvery: 24h
resources: { requests: { cpu: 100m, memory: 128Mi }, limits: { memory: 256Mi } }
{{- end }}

{{/* The port of the archiver's metrics. */}}
{{- define "millet.archive.port" -}}7405{{- end }}

{{/* The labels that select the archiver's pod and service. */}}
{{- define "millet.archive.selector" -}}
{{ include "millet.selector" . }}
app.kubernetes.io/component: archive
{{- end }}

{{/* The seconds in a time such as `24h`. The schema admits only these units. */}}
{{- define "millet.archive.seconds" -}}
{{- mul (regexFind "[0-9]+" .) (get (dict "m" 60 "h" 3600 "d" 86400) (regexFind "[mhd]" .)) }}
{{- end }}
