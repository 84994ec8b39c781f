{{- if .Values.buildCheck }}
{{- if not (or .Values.auth.toolsSecret (has .Values.auth.adminPermission (list "operate" "destroy")) (has "--limit=0" .Values.buildCheck)) }}
{{- fail "buildCheck needs the permission operate to read stored data; set auth.toolsSecret, or add --limit=0 to compare only the builds" }}
{{- end }}
{{- $name := include "millet.fullname" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* It speaks to the nodes that run: with TLS only if they have it. */}}
{{- $v := deepCopy .Values }}
{{- if $installed }}{{ $_ := set $v.tls "enabled" (not (contains "MILLET_SECURITY_ALLOW_PLAINTEXT" (toJson $installed.spec.template))) }}{{ end }}
{{- $root := dict "Values" $v "Chart" .Chart "Release" .Release }}
{{- $admin := printf "%s-admin.%s.svc.%s:%s" $name .Release.Namespace $v.clusterDomain (include "millet.port" "admin") }}
{{- /* A pod as for milletctl, whose flags the command shares. */}}
{{- $ctl := include "millet.ctl" $root | fromJsonArray }}
{{- $pod := include "millet.tool" (dict "root" $root "component" "build-check" "restart" "Never" "command" $ctl "env" $v.pod.env) | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- $_ := set $container "command" (concat $v.buildCheck (rest $ctl) (list "--admin" $admin)) }}
{{- /* It makes the program's builder, so it gets what the program has on a node. */}}
{{- $_ := set $container "resources" $v.resources }}
{{- with $v.pod.envFrom }}{{ $_ := set $container "envFrom" . }}{{ end }}
{{- with $v.pod.volumeMounts }}{{ $_ := set $container "volumeMounts" (concat ($container.volumeMounts | default list) .) }}{{ end }}
{{- with $v.pod.volumes }}{{ $_ := set $pod.spec "volumes" (concat ($pod.spec.volumes | default list) .) }}{{ end }}
{{- with $v.pod.nodeSelector }}{{ $_ := set $pod.spec "nodeSelector" . }}{{ end }}
{{- with $v.pod.tolerations }}{{ $_ := set $pod.spec "tolerations" . }}{{ end }}
# Stops an upgrade whose build would break stored data or deployed clients. A failed Job stays, and its log has the findings.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-build-check
  labels: {{- include "millet.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  template: {{- toYaml $pod | nindent 4 }}
{{- end }}
