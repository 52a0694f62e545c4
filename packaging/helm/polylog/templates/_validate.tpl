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
{{- if and $v.strictValues (eq $v.service.type "LoadBalancer") (include "polylog.insecure" .) (ne (toString $v.external.allowInsecure) "true") }}
{{- fail "service.type=LoadBalancer would expose a server that asks for no login: set insecure=false and firstUser.existingSecret, or external.allowInsecure=true" }}
{{- end }}
{{- if include "polylog.tlsOnly" . }}
{{- if not $v.tls.existingSecret }}
{{- fail "tls.only needs tls.existingSecret" }}
{{- end }}
{{- if $v.kafkaAdvertise }}
{{- fail "remove kafkaAdvertise: it is the address of the plaintext listener, which tls.only closes" }}
{{- end }}
{{- if hasKey ($v.settings | default dict) "http.tls-client-ca" }}
{{- fail "remove http.tls-client-ca from settings: with tls.only, Kubernetes probes that listener without a certificate" }}
{{- end }}
{{- end }}
{{- include "polylog.validateSize" . }}
{{- if and (eq (toString $v.serviceMonitor.enabled) "true") (not (include "polylog.insecure" .)) (not $v.serviceMonitor.existingSecret) }}
{{- fail "with insecure=false, Prometheus must log in: set serviceMonitor.existingSecret" }}
{{- end }}
{{- end }}

{{/* Kubernetes refuses to change the size in a StatefulSet, and says only "Forbidden". */}}
{{- define "polylog.validateSize" -}}
{{- $name := include "polylog.name" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $has := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- $wants := toString $.Values.storage.size }}
{{- $hasBytes := float64 (include "polylog.bytes" $has) }}
{{- $wantsBytes := float64 (include "polylog.bytes" $wants) }}
{{- $kubectl := printf "kubectl -n %s" $.Release.Namespace }}
{{- if and $wantsBytes $hasBytes (lt $wantsBytes $hasBytes) }}
{{- fail (printf "storage.size is %s, but the volumes have %s, and cannot shrink" $wants $has) }}
{{- else if and $hasBytes (gt $wantsBytes $hasBytes) }}
{{- $steps := list (printf "Kubernetes cannot change storage.size from %s to %s by itself. If the storage class allows expansion, run these commands, which restart no pod, and then this upgrade again:" $has $wants) }}
{{- range $i := until (int .spec.replicas) }}
{{- $steps = append $steps (printf `%s patch pvc data-%s-%d -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'` $kubectl $name $i $wants) }}
{{- end }}
{{- fail (append $steps (printf "%s delete statefulset %s --cascade=orphan" $kubectl $name) | join "\n  ") }}
{{- end }}
{{- end }}
{{- end }}

{{/* A quantity in bytes, since Kubernetes stores 1024Mi as 1Gi. It is 0 for other units. */}}
{{- define "polylog.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $number := regexFind "^[0-9.]*" . }}
{{- mulf (float64 $number) (get $units (trimPrefix $number .) | default 0) }}
{{- end }}
