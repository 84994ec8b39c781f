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

{{/* milletctl with every member's admin address, as a list. The admin service would also lead to workers and gateways,
     which have no copy of the store. */}}
{{- define "millet.backup.ctl" -}}
{{- $members := include "millet.members" . | replace (printf ":%s" (include "millet.port" "peer")) (printf ":%s" (include "millet.port" "admin")) }}
{{- concat (include "millet.ctl" . | fromJsonArray) (list "--admin" $members) | toJson }}
{{- end }}

{{/* A pod that has the backups in /backups. Takes a dict: root, component, command. */}}
{{- define "millet.backup.pod" -}}
{{- $_ := set . "resources" (include "millet.backup" .root | fromJson).resources }}
{{- $_ := set . "claim" (include "millet.backup.claim" .root) }}
{{- $_ := set . "folder" "backups" }}
{{- include "millet.backup.writer" (set . "restart" "Never") }}
{{- end }}

{{/* A pod that writes backups or the archive. Takes the dict of millet.tool, with `resources`, and a `claim`, if any, to
     mount at /`folder`. */}}
{{- define "millet.backup.writer" -}}
{{- $pod := include "millet.tool" . | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- if .claim }}
{{- $volume := dict "name" .folder "persistentVolumeClaim" (dict "claimName" .claim) }}
{{- $_ := set $pod.spec "volumes" (append ($pod.spec.volumes | default list) $volume) }}
{{- $_ := set $container "volumeMounts" (append ($container.volumeMounts | default list) (dict "name" .folder "mountPath" (printf "/%s" .folder))) }}
{{- end }}
{{- $_ := set $container "resources" .resources }}
{{- with .root.Values.pod.nodeSelector }}{{ $_ := set $pod.spec "nodeSelector" . }}{{ end }}
{{- with .root.Values.pod.tolerations }}{{ $_ := set $pod.spec "tolerations" . }}{{ end }}
{{- toYaml $pod }}
{{- end }}
