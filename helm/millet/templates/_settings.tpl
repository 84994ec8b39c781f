{{/* The keys of the section `node` that reach running pods through a file; the others are variables, and restart them.
     `weight` stays a variable: all pods share the file, and only pods with different weights get different shares. */}}
{{- define "millet.reloaded" -}}
labels max_activations max_memory_bytes max_mailbox_bytes slow_turn_ms turn_limit_ms rebalance rebalance_moves_per_second state_quota_bytes log_filter client_connections client_packets_per_second client_pending_per_address client_failures_per_second
{{- end }}

{{/* A settings file with those of the keys that reload. Takes the values of the section `node`. */}}
{{- define "millet.settingsFile" -}}
[node]
{{- range $key, $value := . }}
{{- if has $key (include "millet.reloaded" $ | splitList " ") }}
{{ $key }} = {{ if kindIs "float64" $value }}{{ int64 $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
