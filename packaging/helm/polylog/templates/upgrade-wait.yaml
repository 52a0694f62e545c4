{{- $name := include "polylog.name" . }}
{{- $mode := .Values.upgradeWait | default "auto" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $degraded := lt (int (dig "status" "readyReplicas" 0 $running)) (int (dig "spec" "replicas" 0 $running)) }}
{{- $before := dig "spec" "replicas" (int .Values.scaleDownFrom | default .Values.replicas) $running }}
{{- $staying := int (min $before .Values.replicas) }}
{{- if and (gt $staying 1) (or (eq $mode "always") (and (eq $mode "auto") $degraded)) }}
# With podManagementPolicy Parallel, Kubernetes restarts the last pod even if another one is down.
# The last pod itself need not be ready, so an upgrade can correct the one that has broken it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-upgrade-wait
  labels: {{- include "polylog.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "1" # after a scale-down, which can take hours
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{ include "polylog.hookSpec" . }}
          name: wait
          args:
            - cluster
            - wait-ready
            {{- range $i := until (int (sub $staying 1)) }}
            - {{ $name }}-{{ $i }}.{{ include "polylog.domain" $ }}:15672
            {{- end }}
{{- end }}
