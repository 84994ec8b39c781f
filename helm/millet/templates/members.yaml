apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "millet.fullname" . }}
  labels: {{- include "millet.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "millet.fullname" . }}-peers
  # In order, a majority that is away could not come back.
  podManagementPolicy: Parallel
  # A member that has just come back still catches up.
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "millet.selector" . | nindent 6 }}
      app.kubernetes.io/component: member
  template:
    {{- $roles := ternary (list "meta" "worker") (list "meta") (eq .Values.mode "single") }}
    {{- include "millet.node" (dict "root" . "component" "member" "roles" $roles "resources" .Values.resources) | nindent 4 }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "millet.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.persistence.size }} } }
  {{- end }}
{{- if gt (int .Values.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "millet.fullname" . }}
  labels: {{- include "millet.labels" . | nindent 4 }}
spec:
  # More would take the majority of three.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "millet.selector" . | nindent 6 }}
      app.kubernetes.io/component: member
{{- end }}
