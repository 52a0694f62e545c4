{{- $name := include "polylog.name" . }}
{{- $mode := .Values.upgradeWait | default "auto" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $degraded := lt (int (dig "status" "readyReplicas" 0 $running)) (int (dig "spec" "replicas" 0 $running)) }}
{{- $before := dig "spec" "replicas" (int .Values.scaleDownFrom | default .Values.replicas) $running }}
{{- $staying := int (min $before .Values.replicas) }}
{{- if and (gt $staying 1) (or (eq $mode "always") (and (eq $mode "auto") $degraded)) }}
{{- $secure := include "polylog.runningTLSOnly" . }}
# With podManagementPolicy Parallel, Kubernetes restarts the last pod even if another one is down.
# The last pod itself need not be ready, so an upgrade can correct the one that has broken it.
# The hook follows a scale-down, which can take hours.
apiVersion: batch/v1
kind: Job
{{ include "polylog.hookMetadata" (list . "upgrade-wait" 1) }}
spec:
  backoffLimit: 2
  template:
    spec:
      {{- include "polylog.hookPod" . | nindent 6 }}
          name: wait
          args:
            - cluster
            - wait-ready
            {{- range $i := until (int (sub $staying 1)) }}
            - {{ $name }}-{{ $i }}.{{ include "polylog.domain" $ }}:{{ if $secure }}15671{{ else }}15672{{ end }}
            {{- end }}
      {{- if $secure }}
      {{- include "polylog.hookTLS" . | indent 6 }}
      {{- end }}
{{- end }}
