apiVersion: v1
kind: Service
metadata:
  name: {{ include "polylog.name" . }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "polylog.selector" . | nindent 4 }}
  ports: {{- include "polylog.servicePorts" (include "polylog.ports" .) | trim | nindent 4 }}
---
# Gives each pod its own DNS name, for Kafka clients and the other pods. The name must also
# resolve while the server starts.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "polylog.name" . }}-nodes
  labels: {{- include "polylog.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "polylog.selector" . | nindent 4 }}
  ports: {{- include "polylog.servicePorts" (include "polylog.ports" .) | trim | nindent 4 }}
{{- if .Values.external.enabled }}
{{- range $i := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "polylog.name" $) $i }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels: {{- include "polylog.labels" $ | nindent 4 }}
  {{- with $.Values.external.annotations }}
  annotations: {{- toYaml . | replace "$(POD)" $pod | nindent 4 }}
  {{- end }}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # keeps the client's address, for ACLs and the audit log
  selector: {{- include "polylog.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  {{- $ports := ternary "polylog.plainPorts" "polylog.tlsPorts" (empty $.Values.tls.existingSecret) }}
  ports: {{- include "polylog.servicePorts" (include $ports $) | trim | nindent 4 }}
{{- end }}
{{- end }}
