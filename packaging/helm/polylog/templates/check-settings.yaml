{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "polylog.name" .) }}
{{- if and (ne (toString .Values.upgradeCheck) "false") (or $running (eq (toString .Values.upgradeWait) "always")) }}
# Lets the new image read the new settings, before any pod restarts with them.
apiVersion: batch/v1
kind: Job
{{ include "polylog.hookMetadata" (list . "check" -1) }}
spec:
  backoffLimit: 0
  template:
    metadata: # a sidecar would keep the Job from ending
      labels: {sidecar.istio.io/inject: "false"}
      annotations:
        linkerd.io/inject: disabled
        {{- include "polylog.settingsAnnotation" . | nindent 8 }}
    spec:
      {{- include "polylog.hookPod" . | nindent 6 }}
          name: check
          args:
            - config
            - print # unlike "config check", it needs none of the files that the settings name
            {{- include "polylog.flags" . | nindent 12 }}
          env:
            {{- include "polylog.podVariables" . | nindent 12 }}
            {{- range deepCopy (.Values.extraEnv | default list) }}
            {{- /* The upgrade itself may create the Secret or the ConfigMap. */}}
            {{- range pick (.valueFrom | default dict) "secretKeyRef" "configMapKeyRef" }}
            {{- $_ := set . "optional" true }}
            {{- end }}
            - {{ toJson . }}
            {{- end }}
          volumeMounts: [{name: settings, mountPath: /etc/polylog}]
      volumes:
        - {{ include "polylog.settingsVolume" . | indent 10 | trim }}
{{- end }}
