{{- $ports := dict "kafka" 9092 "amqp" 5672 "aws" 4566 "redis" 6379 "http" 15672 -}}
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
  ports:
    {{- range $name, $port := $ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
---
# Gives the pod its own DNS name, which is advertised to Kafka clients. The name must also
# resolve while the server recovers.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "polylog.name" . }}-nodes
  labels: {{- include "polylog.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "polylog.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := $ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
