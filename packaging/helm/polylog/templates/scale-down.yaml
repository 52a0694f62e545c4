{{- $name := include "polylog.name" . }}
{{- $domain := include "polylog.domain" . }}
{{- $before := int (include "polylog.replicasBefore" .) }}
{{- if gt $before (int .Values.replicas) }}
# Empties the pods that the upgrade will delete. If it fails, the upgrade changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-down
  labels: {{- include "polylog.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{ include "polylog.hookSpec" . }}
          name: retire
          args:
            - cluster
            - retire
            - --http=http://{{ $name }}-0.{{ $domain }}:15672
            - --ignore-missing
            {{- range $i := untilStep (int .Values.replicas) $before 1 }}
            - {{ $name }}-{{ $i }}.{{ $domain }}:7633
            {{- end }}
          {{- with .Values.firstUser.existingSecret }}
          env:
            - {name: USERNAME, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            - {name: POLYLOG_USER, value: "$(USERNAME):$(PASSWORD)"}
          {{- end }}
{{- end }}
