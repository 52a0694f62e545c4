{{/* What the pods pass to the server. The hook that checks the settings passes the same. */}}

{{/*
The configuration file is an annotation of the pod. In a ConfigMap, it would also change for the pods
that an upgrade has not reached yet.
*/}}
{{- define "polylog.settingsAnnotation" -}}
polylog/settings: |
  data.dir: /data
  {{- if not (include "polylog.tlsOnly" .) }}
  kafka.listen: 0.0.0.0:9092
  amqp.listen: 0.0.0.0:5672
  aws.listen: 0.0.0.0:4566
  redis.listen: 0.0.0.0:6379
  http.listen: 0.0.0.0:15672
  registry.listen: 0.0.0.0:8081
  sql.listen: 0.0.0.0:8088
  {{- end }}
  {{- with .Values.settings }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "polylog.settingsVolume" -}}
name: settings
downwardAPI:
  items: [{path: polylog.yaml, fieldRef: {fieldPath: "metadata.annotations['polylog/settings']"}}]
{{- end }}

{{/* These are flags, because the image's environment overrides the file. */}}
{{- define "polylog.flags" -}}
{{- $name := include "polylog.name" . -}}
{{- $domain := include "polylog.domain" . -}}
{{- $tls := .Values.tls.existingSecret -}}
{{- $tlsOnly := include "polylog.tlsOnly" . -}}
{{- $outside := ternary .Values.external.domain $domain .Values.external.enabled -}}
- --config=/etc/polylog/polylog.yaml
- --insecure={{ include "polylog.insecure" . | default "false" }}
{{- if $tlsOnly }}
{{- range list "kafka" "amqp" "aws" "redis" "registry" "sql" }}
- --{{ . }}-listen=
{{- end }}
- --http-listen=127.0.0.1:15672 # for kubectl exec and port-forward
{{- else }}
- --kafka-advertise={{ .Values.kafkaAdvertise | default (printf "$(POD).%s:9092" (ternary $outside $domain (empty $tls))) }}
{{- end }}
{{- if $tls }}
- --kafka-tls-advertise=$(POD).{{ $outside }}:9093
{{- range $listener, $port := include "polylog.standardTLSPorts" . | fromYaml }}
- --{{ $listener }}-listen=0.0.0.0:{{ $port }}
- --{{ $listener }}-cert=/secrets/tls/tls.crt
- --{{ $listener }}-key=/secrets/tls/tls.key
{{- end }}
{{- end }}
{{- if include "polylog.kafkaInternal" . }}
- --kafka-internal-listen=0.0.0.0:9094
- --kafka-internal-advertise=$(POD).{{ $domain }}:9094
- --kafka-internal-tls={{ not (empty $tls) }}
{{- end }}
{{- $secured := list }}
{{- range include "polylog.optionalListeners" . | fromYamlArray }}
{{- if not $tlsOnly }}
- --{{ .flag }}-listen=0.0.0.0:{{ .port }}
{{- end }}
{{- if $tls }}
- --{{ .flag }}-tls-listen=0.0.0.0:{{ .tlsPort }}
{{- $secured = append $secured .protocol }}
{{- end }}
{{- end }}
{{- range uniq $secured }}
- --{{ . }}-tls-cert=/secrets/tls/tls.crt
- --{{ . }}-tls-key=/secrets/tls/tls.key
{{- end }}
{{- if gt (int .Values.replicas) 1 }}
- --cluster-listen=0.0.0.0:7633
- --cluster-advertise=$(POD).{{ $domain }}:7633
# Only the first three pods, so that scaling restarts none.
- --cluster-seeds={{ range $i := until 3 }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $domain }}:7633{{ end }}
- --cluster-secret-file=/secrets/cluster/secret
{{- end }}
{{- if (include "polylog.zones" . | fromYaml).enabled }}
# The zone is empty before Kubernetes 1.35. The server then reads it from the node, or exits.
- --cluster-rack=$(ZONE)
- --cluster-kubernetes-node=$(NODE)
{{- end }}
{{- end }}

{{/* The variables that the flags name. */}}
{{- define "polylog.podVariables" -}}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
{{- if (include "polylog.zones" . | fromYaml).enabled }}
- {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
- {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
{{- end }}
{{- end }}
