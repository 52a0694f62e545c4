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
spec:
  backoffLimit: 2
  template: # without the selector's labels, so that no Service sends clients here
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- include "polylog.pullSecrets" . | trim | nindent 8 }}
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: retire
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
