{{- $name := include "polylog.name" . }}
{{- $domain := include "polylog.domain" . }}
{{- $before := int (include "polylog.replicasBefore" .) }}
{{- if gt $before (int .Values.replicas) }}
{{- $secure := include "polylog.runningTLSOnly" . }}
# Empties the pods that the upgrade will delete. If it fails, the upgrade changes nothing.
apiVersion: batch/v1
kind: Job
{{ include "polylog.hookMetadata" (list . "scale-down" 0) }}
spec:
  backoffLimit: 2
  template:
    spec:
      {{- include "polylog.hookPod" . | nindent 6 }}
          name: retire
          {{- with .Values.firstUser.existingSecret }}
          env:
            - {name: USERNAME, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            - {name: POLYLOG_USER, value: "$(USERNAME):$(PASSWORD)"}
          {{- end }}
          args:
            - cluster
            - retire
            - --http={{ if $secure }}https{{ else }}http{{ end }}://{{ $name }}-0.{{ $domain }}:{{ if $secure }}15671{{ else }}15672{{ end }}
            - --ignore-missing
            {{- range $i := untilStep (int .Values.replicas) $before 1 }}
            - {{ $name }}-{{ $i }}.{{ $domain }}:7633
            {{- end }}
      {{- if $secure }}
      {{- include "polylog.hookTLS" . | indent 6 }}
      {{- end }}
{{- end }}
