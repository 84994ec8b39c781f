{{- if eq .Values.mode "split" }}
{{ include "millet.pool" (dict "root" . "role" "worker" "pool" .Values.workers "moved" "Grains") }}
{{- end }}
