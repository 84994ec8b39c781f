{{- with include "millet.backup" . | fromJson }}
{{- $name := printf "%s-backup" (include "millet.fullname" $) }}
{{- $command := concat (include "millet.backup.ctl" $ | fromJsonArray) (list "meta" "backup" "/backups" "--keep" (int .keep | toString)) }}
{{- range .recipients }}{{ $command = concat $command (list "--recipient" .) }}{{ end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote .schedule }}
  timeZone: {{ quote .timeZone }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ mul .timeoutMinutes 60 }}
      template: {{- include "millet.backup.pod" (dict "root" $ "component" "backup" "command" $command) | nindent 8 }}
{{- if not .existingClaim }}
---
# Outlives the release. It lacks the label app.kubernetes.io/instance, by which a restore deletes the members' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $.Chart.Name }}
    app.kubernetes.io/component: backup
    app.kubernetes.io/managed-by: {{ $.Release.Service }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: { requests: { storage: {{ .size }} } }
---
{{- $template := include "millet.backup.pod" (dict "root" $ "component" "backup-bind" "command" (list "milletctl" "--version")) }}
# Only mounts the volume. Many storage classes bind a claim when a pod first uses it, and `helm --wait` waits for that.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bind-{{ sha256sum $template | trunc 8 }}
  labels: {{- include "millet.labels" $ | nindent 4 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 3600
  template: {{- $template | nindent 4 }}
{{- end }}
{{- end }}
