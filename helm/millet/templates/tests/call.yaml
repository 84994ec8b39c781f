{{- $name := include "millet.fullname" . }}
{{- $where := printf "%s.%s.svc.%s:%s" $name .Release.Namespace .Values.clusterDomain (include "millet.port" "api") }}
{{- $admin := printf "%s-admin.%s.svc.%s:%s" $name .Release.Namespace .Values.clusterDomain (include "millet.port" "admin") }}
{{- $ctl := include "millet.ctl" . | fromJsonArray }}
{{- $call := concat $ctl (list "--endpoint" $where "grain" "call" .Values.test.grain .Values.test.method .Values.test.args) }}
{{- $before := list $call }}
{{- if or .Values.auth.toolsSecret (has .Values.auth.adminPermission (list "operate" "destroy")) }}
{{- $before = append $before (concat $ctl (list "--admin" $admin "grain" "deactivate" .Values.test.grain)) }}
{{- end }}
{{- $pod := include "millet.tool" (dict "root" . "component" "test" "restart" "Never" "command" $call "before" $before) | fromYaml }}
{{- $_ := set $pod.metadata "name" (printf "%s-test" $name) }}
{{- $_ := set $pod.metadata "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
# Calls a grain, which activates it; ends its activation, where it may do that; calls again.
{{ merge (dict "apiVersion" "v1" "kind" "Pod") $pod | toYaml }}
