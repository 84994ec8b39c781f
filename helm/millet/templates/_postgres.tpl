{{/* The settings of the database. Takes the values `postgres`, which an upgrade with --reuse-values may lack. */}}
{{- define "millet.env.postgres" -}}
{{- with .url }}
- { name: MILLET_NODE_STATE_STORE, value: {{ . | quote }} }
{{- end }}
{{- if .urlSecret }}
- { name: MILLET_NODE_STATE_STORE, valueFrom: { secretKeyRef: { name: {{ .urlSecret | quote }}, key: {{ .urlKey | default "url" | quote }} } } }
{{- end }}
{{- if .passwordSecret }}
- { name: MILLET_NODE_STATE_STORE_PASSWORD_FILE, value: /postgres-password/password }
{{- end }}
{{- if .caSecret }}
- { name: MILLET_NODE_STATE_STORE_CA_FILE, value: /postgres-ca/ca.crt }
{{- end }}
{{- end }}
