apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "polylog.name" . }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
data:
  polylog.yaml: |
    data.dir: /data
    kafka.listen: 0.0.0.0:9092
    amqp.listen: 0.0.0.0:5672
    aws.listen: 0.0.0.0:4566
    redis.listen: 0.0.0.0:6379
    http.listen: 0.0.0.0:15672
    registry.listen: 0.0.0.0:8081
    sql.listen: 0.0.0.0:8088
    {{- with .Values.settings }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
