{{/* The values `backup` as JSON, empty if it is off. The defaults are repeated for `--reuse-values`, as in _gateway.tpl. */}}
{{- define "millet.backup" -}}
{{- $backup := include "millet.backup.defaults" . | fromYaml }}
{{- range $key, $value := .Values.backup }}{{ $_ := set $backup $key $value }}{{ end }}
{{- ternary $backup dict (not (empty $backup.enabled)) | toJson }}
{{- end }}

{{- define "millet.backup.defaults" -}}
schedule: "0 3 * * *"
timeZone: Etc/UTC
keep: 7
maxAgeHours: 26
timeoutMinutes: 720
size: 20Gi
resources: { requests: { cpu: 100m, memory: 64Mi }, limits: { memory: 256Mi } }
{{- end }}

{{/* The name of the claim that holds the backups. */}}
{{- define "millet.backup.claim" -}}
{{- .Values.backup.existingClaim | default (printf "%s-backup" (include "millet.fullname" .)) }}
{{- end }}

{{/* A pod that has the backups in /backups. Takes a dict: root, component, command. */}}
{{- define "millet.backup.pod" -}}
{{- $pod := include "millet.tool" (set . "restart" "Never") | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- $volume := dict "name" "backups" "persistentVolumeClaim" (dict "claimName" (include "millet.backup.claim" .root)) }}
{{- $_ := set $pod.spec "volumes" (append ($pod.spec.volumes | default list) $volume) }}
{{- $_ := set $container "volumeMounts" (append ($container.volumeMounts | default list) (dict "name" "backups" "mountPath" "/backups")) }}
{{- $_ := set $container "resources" (include "millet.backup" .root | fromJson).resources }}
{{- with .root.Values.pod.nodeSelector }}{{ $_ := set $pod.spec "nodeSelector" . }}{{ end }}
{{- with .root.Values.pod.tolerations }}{{ $_ := set $pod.spec "tolerations" . }}{{ end }}
{{- toYaml $pod }}
{{- end }}
