{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "millet.fullname" $ }}
  labels: {{- include "millet.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "millet.selector" $ | nindent 6 }}
      millet/node: "true"
  policyTypes: [Ingress]
  ingress:
    {{- $policy := . }}
    {{- $own := printf "podSelector: { matchLabels: {%s } }" (include "millet.selector" $ | replace "\n" ", ") }}
    {{- $roles := list "meta" "worker" }}
    {{- if include "millet.gateway" $ | fromJson }}{{ $roles = append $roles "gateway" }}{{ end }}
    {{- range $trust := list "release" "public" }}
    {{- range include "millet.ports" $ | fromYamlArray }}
    {{- if and (eq .trust $trust) (or (not .role) (has .role $roles)) }}
    {{- $key := printf "%sFrom" .name }}
    - ports: [{ port: {{ .name }} }
      {{- if and (eq .name "client") (include "millet.gateway" $ | fromJson).webtransport }}, { port: webtransport, protocol: UDP }{{ end }}]
      {{- if eq .trust "public" }}
      {{- with get $policy $key }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- else if hasKey $policy $key }}
      from:
        - {{ $own }}
        {{- with get $policy $key }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- else }}
      from: [{ {{ $own }} }]
      {{- end }}
    {{- end }}
    {{- end }}
    {{- end }}
{{- if include "millet.archive" $ | fromJson }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "millet.fullname" $ }}-archive
  labels: {{- include "millet.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "millet.archive.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: metrics }]
      from:
        - {{ $own }}
        {{- with .adminFrom }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
