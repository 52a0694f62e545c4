{{- if eq (toString .Values.serviceMonitor.enabled) "true" }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "polylog.name" . }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Only the headless Service, so that each pod is scraped once.
  selector:
    matchLabels: {{- include "polylog.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - path: /metrics
      {{- include "polylog.scraped" . }}
    {{- if ne (toString .Values.serviceMonitor.perObject) "false" }}
    - path: /metrics/per-object
      {{- include "polylog.scraped" . }}
      # Under one job, both pages would write the same series up.
      relabelings:
        - {action: replace, sourceLabels: [job], targetLabel: job, replacement: "${1}-objects"}
      # RabbitMQ's dashboards would add this page's families to the totals of /metrics.
      metricRelabelings:
        - {action: keep, sourceLabels: [__name__], regex: "polylog_.*"}
    {{- end }}
{{- end }}
