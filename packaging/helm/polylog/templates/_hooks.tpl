{{/*
The metadata of a hook's Job, from a list of the chart, the Job's name and its weight. Helm never deletes a Job that
has failed, so the StatefulSet owns it, and takes it along when the release is uninstalled.
*/}}
{{- define "polylog.hookMetadata" -}}
{{- $ := index . 0 -}}
{{- $name := include "polylog.name" $ -}}
metadata:
  name: {{ $name }}-{{ index . 1 }}
  labels: {{- include "polylog.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: {{ index . 2 | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- with dig "metadata" "uid" "" (lookup "apps/v1" "StatefulSet" $.Release.Namespace $name) }}
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }}, uid: {{ quote . }}}]
  {{- end }}
{{- end }}

{{/*
The spec of a hook's pod. It ends inside the container, whose name and arguments the caller adds. Such a pod lacks
the selector's labels, so that no Service sends clients to it.
*/}}
{{- define "polylog.hookPod" -}}
restartPolicy: Never
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- include "polylog.pullSecrets" . | trim | nindent 2 }}
{{- end }}
securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
containers:
  - image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
{{- end }}

{{/*
"true" if a hook must call the pods over TLS. Before an upgrade, that depends on the pods that run, and not on the
new values.
*/}}
{{- define "polylog.runningTLSOnly" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "polylog.name" .) }}
{{- if eq (dig "readinessProbe" "httpGet" "scheme" "" (first .spec.template.spec.containers)) "HTTPS" }}true{{ end }}
{{- else }}
{{- include "polylog.tlsOnly" . }}
{{- end }}
{{- end }}

{{/*
The end of a hook's pod that calls the pods over TLS: a last argument, and its volume. The pods' own certificate is
trusted, because not every Secret has that of the authority.
*/}}
{{- define "polylog.hookTLS" }}
      - --tls-ca=/secrets/tls/tls.crt
    volumeMounts: [{name: tls, mountPath: /secrets/tls, readOnly: true}]
volumes:
  - name: tls
    secret:
      secretName: {{ required "the pods serve only TLS, so a hook needs tls.existingSecret" .Values.tls.existingSecret | quote }}
      items: [{key: tls.crt, path: tls.crt}]
{{- end }}
