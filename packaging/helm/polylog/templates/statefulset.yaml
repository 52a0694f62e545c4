{{- include "polylog.validate" . -}}
{{- $name := include "polylog.name" . -}}
{{- $clustered := gt (int .Values.replicas) 1 -}}
{{- $tls := .Values.tls.existingSecret -}}
{{- $zones := include "polylog.zones" . | fromYaml -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- /* Only the charts up to 1.1.0 set this annotation. */ -}}
{{- $stopsAtOnce := dig "spec" "template" "metadata" "annotations" "checksum/settings" "" $running -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  {{- if $clustered }}
  podManagementPolicy: Parallel # no pod is ready before the others have started
  {{- if $stopsAtOnce }}
  # The running pods stop before Kafka's clients know the new leaders. A client's last attempt at
  # one pod's old address must time out before the next pod stops, or the two pauses join.
  minReadySeconds: 15
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "polylog.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "polylog.labels" . | nindent 8 }}
        {{- range $key, $value := .Values.podLabels }}
        {{ quote $key }}: {{ include "polylog.annotation" $value }}
        {{- end }}
      annotations:
        {{- include "polylog.settingsAnnotation" . | nindent 8 }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ include "polylog.annotation" $value }}
        {{- end }}
    spec:
      {{- with (include "polylog.serviceAccount" . | fromYaml).name }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- if $zones.readNodes }}
      automountServiceAccountToken: true
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- include "polylog.pullSecrets" . | trim | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: 45
      enableServiceLinks: false # their variables would start with POLYLOG_, like settings
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: polylog
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            {{- include "polylog.flags" . | nindent 12 }}
          env:
            {{- include "polylog.podVariables" . | nindent 12 }}
            {{- with .Values.firstUser.existingSecret }}
            - {name: FIRST_USERNAME, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}}
            - {name: FIRST_PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            - {name: POLYLOG_FIRST_USER, value: "$(FIRST_USERNAME):$(FIRST_PASSWORD)"}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range $listener, $port := include "polylog.ports" . | fromYaml }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
            {{- if $clustered }}
            - {name: cluster, containerPort: 7633}
            {{- end }}
          livenessProbe:
            httpGet: {path: /livez, {{ include "polylog.probed" . }}}
            failureThreshold: 6
          readinessProbe:
            # A pod stays in the service during an alarm, because its consumers end the alarm.
            httpGet: {path: "/readyz?for=consumers", {{ include "polylog.probed" . }}}
            periodSeconds: 2
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/polylog}
            {{- if $tls }}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            {{- end }}
            {{- if $clustered }}
            - {name: cluster, mountPath: /secrets/cluster, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {{ include "polylog.settingsVolume" . | indent 10 | trim }}
        {{- if $tls }}
        - {name: tls, secret: {secretName: {{ quote $tls }}}}
        {{- end }}
        {{- if $clustered }}
        - {name: cluster, secret: {secretName: {{ .Values.cluster.existingSecret | default (printf "%s-cluster" $name) | quote }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $zones.spread "required") }}
          labelSelector:
            matchLabels: {{- include "polylog.selector" . | nindent 14 }}
      {{- end }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if and $clustered (not $affinity.podAntiAffinity) }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "polylog.selector" . | fromYaml)) }}
      {{- $rule := ternary $term (dict "weight" 100 "podAffinityTerm" $term) (eq .Values.antiAffinity "required") }}
      {{- $_ := set $affinity "podAntiAffinity" (dict (printf "%sDuringSchedulingIgnoredDuringExecution" .Values.antiAffinity) (list $rule)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
