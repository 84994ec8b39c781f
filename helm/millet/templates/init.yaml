{{- $job := dict "root" . "component" "init" "restart" "OnFailure" "command" (list "millet" "init" "--ensure" "--members" (include "millet.members" .)) }}
{{- $template := include "millet.tool" $job }}
# Makes the cluster, once. Its name follows from what it does, since a Job cannot be changed; whenever it runs again
# it finds the cluster and ends.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "millet.fullname" . }}-init-{{ sha256sum $template | trunc 8 }}
  labels: {{- include "millet.labels" . | nindent 4 }}
spec:
  backoffLimit: 10
  # Members may take an hour to start. Then it ends, also where its image is not to be had.
  activeDeadlineSeconds: 3600
  template: {{- $template | nindent 4 }}
{{- if .Values.preUpgradeCheck }}
{{- $name := include "millet.fullname" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* It speaks to the nodes that run: with TLS only if they have it. */}}
{{- $values := deepCopy .Values }}
{{- if $installed }}{{ $_ := set $values.tls "enabled" (not (contains "MILLET_SECURITY_ALLOW_PLAINTEXT" (toJson $installed.spec.template))) }}{{ end }}
{{- $root := dict "Values" $values "Chart" .Chart "Release" .Release }}
{{- $admin := printf "%s-admin.%s.svc.%s:%s" $name .Release.Namespace .Values.clusterDomain (include "millet.port" "admin") }}
{{- $command := concat (include "millet.ctl" $root | fromJsonArray) (list "--admin" $admin "check" "meta") }}
{{- /* By environment: an image with an older milletctl passes over what it does not know. */}}
{{- $env := list (dict "name" "MILLET_CHECK_WAIT_SECONDS" "value" "30") }}
{{- $leaving := list }}
{{- range $i := untilStep (int .Values.replicas) (int (dig "spec" "replicas" 0 $installed)) 1 }}
{{- $leaving = append $leaving (printf "%s-%d.%s:%s" $name $i (include "millet.domain" $) (include "millet.port" "peer")) }}
{{- end }}
{{- if $leaving }}{{ $env = append $env (dict "name" "MILLET_CHECK_LEAVING" "value" (join "," $leaving)) }}{{ end }}
---
# Stops an upgrade that would take the majority: exit 0 only if every member answers and has caught up, and none votes whose
# pod is about to go.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "millet.fullname" . }}-check
  labels: {{- include "millet.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 3600
  template:
    {{- include "millet.tool" (dict "root" $root "component" "check" "restart" "Never" "command" $command "env" $env) | nindent 4 }}
{{- end }}
