{{- /* Only Helm itself can look things up. Other tools would apply this pod with the rest. */}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $name := include "polylog.name" . }}
{{- $secure := include "polylog.tlsOnly" . }}
# For `helm test`: every pod can be reached by its name, is ready, and is in sync.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
    helm.sh/hook-output-log-policy: hook-failed
spec:
  activeDeadlineSeconds: 90
  {{- include "polylog.hookPod" . | nindent 2 }}
      name: test
      args:
        - cluster
        - wait-ready
        {{- range $i := until (int .Values.replicas) }}
        - {{ $name }}-{{ $i }}.{{ include "polylog.domain" $ }}:{{ if $secure }}15671{{ else }}15672{{ end }}
        {{- end }}
  {{- if $secure }}
  {{- include "polylog.hookTLS" . | indent 2 }}
  {{- end }}
{{- end }}
