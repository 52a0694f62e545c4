{{- $account := include "polylog.serviceAccount" . | fromYaml }}
{{- if $account.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $account.name }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
  {{- with $account.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ include "polylog.annotation" $value }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if (include "polylog.zones" . | fromYaml).readNodes }}
{{- /* These objects belong to no namespace, so their name includes it. */}}
{{- $role := printf "%s:%s:read-nodes" .Release.Namespace (include "polylog.name" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $role }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $role }}
  labels: {{- include "polylog.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account.name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
