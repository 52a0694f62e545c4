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

{{/* Without the plaintext listeners, the registry and SQL keep their ports. */}}
{{- define "polylog.standardTLSPorts" -}}
kafka-tls: 9093
amqp-tls: 5671
aws-tls: 4567
redis-tls: 6380
http-tls: 15671
{{- if include "polylog.tlsOnly" . }}
registry-tls: 8081
sql-tls: 8088
{{- end }}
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
{{ if not (include "polylog.tlsOnly" .) }}{{ include "polylog.plainPorts" . }}{{ end }}
{{ if .Values.tls.existingSecret }}{{ include "polylog.tlsPorts" . }}{{ end }}
{{ if include "polylog.kafkaInternal" . }}kafka-internal: 9094{{ end }}
{{- end }}

{{/* These two are "true" or empty. */}}
{{- define "polylog.tlsOnly" -}}
{{ if eq (toString .Values.tls.only) "true" }}true{{ end }}
{{- end }}

{{- define "polylog.kafkaInternal" -}}
{{ if eq (toString .Values.kafkaInternal) "true" }}true{{ end }}
{{- end }}

{{/* The port of the probes, as fields of httpGet. */}}
{{- define "polylog.probed" -}}
{{ if include "polylog.tlsOnly" . }}port: http-tls, scheme: HTTPS{{ else }}port: http{{ end }}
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

{{/* "true" if clients need no login, and otherwise empty. Either insecure or settings.insecure can require logins. */}}
{{- define "polylog.insecure" -}}
{{ if and (eq (toString .Values.insecure) "true") (eq (toString (dig "insecure" true (.Values.settings | default dict))) "true") }}true{{ end }}
{{- end }}

{{/* The port and the login of an endpoint of the ServiceMonitor. */}}
{{- define "polylog.scraped" }}
      {{- if include "polylog.tlsOnly" . }}
      port: http-tls
      scheme: https
      tlsConfig:
        serverName: {{ include "polylog.name" . }}-0.{{ include "polylog.domain" . }}
        ca: {secret: {name: {{ quote .Values.tls.existingSecret }}, key: tls.crt}}
      {{- else }}
      port: http
      {{- end }}
      {{- with .Values.serviceMonitor.existingSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
{{- end }}
