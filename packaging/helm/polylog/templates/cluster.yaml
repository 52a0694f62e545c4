{{- if gt (int .Values.replicas) 1 }}
{{- $name := include "polylog.name" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "polylog.selector" . | nindent 6 }}
{{- if not .Values.cluster.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-cluster
  labels: {{- include "polylog.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # like the volumes
data:
  secret: {{ dig "data" "secret" (randAlphaNum 43 | b64enc) $existing | quote }}
{{- end }}
{{- end }}
