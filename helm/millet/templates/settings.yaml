{{- $node := (.Values.config | default dict).node | default dict }}
# Settings that nodes reload. No pod has a checksum of them, so a change restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "millet.fullname" . }}-settings
  labels: {{- include "millet.labels" . | nindent 4 }}
data:
  node.toml: |
    {{- include "millet.settingsFile" $node | nindent 4 }}
  {{- with include "millet.gateway" . | fromJson }}
  gateway.toml: |
    {{- include "millet.settingsFile" (mergeOverwrite (deepCopy $node) (.config | default dict)) | nindent 4 }}
  {{- end }}
