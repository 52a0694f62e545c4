{{- define "polylog.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}{{ else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "polylog.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "polylog.labels" -}}
{{ include "polylog.selector" . }}
app.kubernetes.io/version: {{ .Values.image.tag | default .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* The ports by name, as YAML. */}}
{{- define "polylog.plainPorts" -}}
kafka: 9092
amqp: 5672
aws: 4566
redis: 6379
http: 15672
registry: 8081
sql: 8088
{{- range include "polylog.optionalListeners" . | fromYamlArray }}
{{ .name }}: {{ .port }}
{{- end }}
{{- end }}

{{- define "polylog.standardTLSPorts" -}}
kafka-tls: 9093
amqp-tls: 5671
aws-tls: 4567
redis-tls: 6380
http-tls: 15671
{{- end }}

{{- define "polylog.tlsPorts" -}}
{{ include "polylog.standardTLSPorts" . }}
{{- range include "polylog.optionalListeners" . | fromYamlArray }}
{{ .name }}-tls: {{ .tlsPort }}
{{- end }}
{{- end }}

{{/* The listeners that the values turn on, as a YAML list. A port's name has at most 15 characters. */}}
{{- define "polylog.optionalListeners" -}}
{{- if eq (toString (.Values.mqtt).enabled) "true" }}
- {protocol: mqtt, name: mqtt, flag: mqtt, port: 1883, tlsPort: 8883}
{{- end }}
{{- if eq (toString (.Values.mqtt).websocket) "true" }}
- {protocol: mqtt, name: mqtt-ws, flag: mqtt-websocket, port: 15675, tlsPort: 15676}
{{- end }}
{{- if eq (toString (.Values.stomp).enabled) "true" }}
- {protocol: stomp, name: stomp, flag: stomp, port: 61613, tlsPort: 61614}
{{- end }}
{{- if eq (toString (.Values.stomp).websocket) "true" }}
- {protocol: stomp, name: stomp-ws, flag: stomp-websocket, port: 15674, tlsPort: 15673}
{{- end }}
{{- end }}

{{- define "polylog.ports" -}}
{{ include "polylog.plainPorts" . }}
{{ if .Values.tls.existingSecret }}{{ include "polylog.tlsPorts" . }}{{ end }}
{{- end }}

{{/* A Service's list of ports, from one of the templates above. */}}
{{- define "polylog.servicePorts" -}}
{{- range $name, $port := fromYaml . }}
- {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
{{- end }}
{{- end }}

{{/* The domain of the pods' own DNS names. */}}
{{- define "polylog.domain" -}}
{{ include "polylog.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The values of these keys, as YAML. `helm upgrade --reuse-values` from an older chart leaves out their defaults. */}}
{{- define "polylog.zones" -}}
{{- $z := .Values.zones | default dict -}}
enabled: {{ eq (toString $z.enabled) "true" }}
spread: {{ $z.spread | default "required" | quote }}
readNodes: {{ and (eq (toString $z.enabled) "true") (ne (toString $z.readNodes) "false") }}
{{- end }}

{{/* Helm reads numbers from a values file as floats, which print as 1e+07. */}}
{{- define "polylog.annotation" -}}
{{- if and (kindIs "float64" .) (eq (float64 (int64 .)) .) }}{{ int64 . | quote }}{{ else }}{{ quote . }}{{ end -}}
{{- end }}

{{/* Each entry is a secret's name, or an object with the field name. */}}
{{- define "polylog.pullSecrets" -}}
{{- range . }}
- name: {{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ required "each of imagePullSecrets needs a name" .name | quote }}{{ end }}
{{- end }}
{{- end }}

{{- define "polylog.serviceAccount" -}}
{{- $a := .Values.serviceAccount | default dict -}}
{{- $create := eq (toString $a.create) "true" -}}
create: {{ $create }}
name: {{ $a.name | default (ternary (include "polylog.name" .) "" $create) | quote }}
annotations: {{ $a.annotations | default dict | toJson }}
{{- end }}

{{/* The number of pods before this upgrade; 0 if it is unknown. */}}
{{- define "polylog.replicasBefore" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "polylog.name" .) -}}
{{ max (dig "spec" "replicas" 0 $running) (.Values.scaleDownFrom | default 0) }}
{{- end }}

{{/* Refuses values that would not work, or that would expose a server without logins by accident. */}}
{{- define "polylog.validate" -}}
{{- $v := .Values }}
{{- if and (ne (int $v.replicas) 1) (lt (int $v.replicas) 3) }}
{{- fail "replicas must be 1, or 3 and more" }}
{{- end }}
{{- if gt (int (include "polylog.replicasBefore" .)) (int $v.replicas) }}
{{- if lt (int $v.replicas) 3 }}
{{- fail "a cluster cannot shrink below 3 replicas" }}
{{- end }}
{{- if and (not (include "polylog.insecure" .)) (not $v.firstUser.existingSecret) }}
{{- fail "with insecure=false, a scale-down must log in as an administrator: set firstUser.existingSecret" }}
{{- end }}
{{- end }}
{{- range $name := list "data.dir" "kafka.listen" "amqp.listen" "aws.listen" "redis.listen" "http.listen" "registry.listen" "sql.listen" }}
{{- if hasKey ($v.settings | default dict) $name }}
{{- fail (printf "remove %s from settings: the chart sets it to match its volumes, Services and probes" $name) }}
{{- end }}
{{- end }}
{{- range $name, $value := dict "mqtt.listen" "mqtt.enabled" "mqtt.websocket-listen" "mqtt.websocket" "stomp.listen" "stomp.enabled" "stomp.websocket-listen" "stomp.websocket" }}
{{- if hasKey ($v.settings | default dict) $name }}
{{- fail (printf "remove %s from settings, and set %s=true, which also adds the port to the Services" $name $value) }}
{{- end }}
{{- end }}
{{- $zones := include "polylog.zones" . | fromYaml }}
{{- $account := include "polylog.serviceAccount" . | fromYaml }}
{{- if not (has $zones.spread (list "required" "preferred")) }}
{{- fail "zones.spread must be required or preferred" }}
{{- end }}
{{- if and $zones.enabled (hasKey ($v.settings | default dict) "cluster.rack") }}
{{- fail "remove cluster.rack from settings: with zones.enabled, each pod's zone is its rack" }}
{{- end }}
{{- if and $zones.readNodes (not $account.name) }}
{{- fail "the pods need a service account to read their zone: set serviceAccount.create=true or serviceAccount.name; from Kubernetes 1.35 on, zones.readNodes=false also works" }}
{{- end }}
{{- if and $account.annotations (not $account.create) }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true" }}
{{- end }}
{{- if not (has $v.antiAffinity (list "required" "preferred")) }}
{{- fail "antiAffinity must be required or preferred" }}
{{- end }}
{{- if and (gt (int $v.replicas) 1) $v.kafkaAdvertise (not (contains "$(POD)" $v.kafkaAdvertise)) }}
{{- fail "each pod needs its own address: use $(POD) in kafkaAdvertise" }}
{{- end }}
{{- if and $v.external.enabled (not $v.external.domain) }}
{{- fail "external.enabled needs external.domain, under which Kafka clients reach each pod" }}
{{- end }}
{{- if and $v.external.enabled (include "polylog.insecure" .) (ne (toString $v.external.allowInsecure) "true") }}
{{- fail "external.enabled would expose a server that asks for no login: set insecure=false and firstUser.existingSecret, or external.allowInsecure=true" }}
{{- end }}
{{- if and (eq (toString $v.serviceMonitor.enabled) "true") (not (include "polylog.insecure" .)) (not $v.serviceMonitor.existingSecret) }}
{{- fail "with insecure=false, Prometheus must log in: set serviceMonitor.existingSecret" }}
{{- end }}
{{- end }}

{{/* "true" if clients need no login, and otherwise empty. Either insecure or settings.insecure can require logins. */}}
{{- define "polylog.insecure" -}}
{{ if and (eq (toString .Values.insecure) "true") (eq (toString (dig "insecure" true (.Values.settings | default dict))) "true") }}true{{ end }}
{{- end }}

{{/* The login of an endpoint of the ServiceMonitor. */}}
{{- define "polylog.scrapeLogin" }}
      {{- with .Values.serviceMonitor.existingSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
{{- end }}

{{/* The spec of a hook's Job. It ends inside the container, whose name and arguments the caller adds. */}}
{{- define "polylog.hookSpec" -}}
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
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
{{- end }}
