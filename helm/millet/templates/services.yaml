{{- $name := include "millet.fullname" . }}
# Gives every node a name of its own, also before it is ready: they find one another by it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "millet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "millet.selector" . | nindent 4 }}
    millet/node: "true"
  ports: [{{ include "millet.servicePort" (dict "root" . "name" "peer") }}]
---
# For callers of grains.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "millet.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "millet.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "member" "worker" (eq .Values.mode "single") }}
  ports: [{{ include "millet.servicePort" (dict "root" . "name" "api") }}]
---
# For operators and Prometheus: every node, most of all those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels:
    {{- include "millet.labels" . | nindent 4 }}
    app.kubernetes.io/component: admin
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "millet.selector" . | nindent 4 }}
    millet/node: "true"
  ports: [{{ include "millet.servicePort" (dict "root" . "name" "admin") }}]
