image:
  # A registry that your nodes reach, with an image of packaging/release.
  repository: polylog
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

# Secrets for a private registry, e.g. [{name: registry-login}].
imagePullSecrets: []

# 1, or 3 and more for a cluster that survives the loss of a pod. New pods take their share of the
# data. When the number falls, `helm upgrade` first moves the data off the pods that go.
replicas: 1

# The number of pods before a scale-down. Set it with `helm template` or Argo CD, which cannot look
# it up: without it, they delete pods that still hold data.
scaleDownFrom: 0

# Refuses keys that the chart does not know. It is off so that values which worked with 1.0.0 still do.
strictValues: false

# Whether an upgrade waits for pods that are down before it restarts another. "auto": if Kubernetes
# reports one as not ready. "always": also with `helm template` or Argo CD, which cannot look that
# up; set it after the installation. "never": for an upgrade that repairs those pods.
upgradeWait: auto

# Lets a Job check the settings with the new image before `helm upgrade` changes anything. With
# `helm template` or Argo CD, that also needs upgradeWait: always.
upgradeCheck: true

# Size and class of each pod's volume, which holds everything the server keeps.
storage:
  size: 20Gi
  className: ""

# Settings of the server by their names, as in its configuration file, e.g.
#   kafka.default-partitions: 6
settings: {}

# true admits clients without a login: every pod of the cluster, unless a NetworkPolicy
# restricts them. AMQP clients still need a user; see firstUser. false: all clients must log in.
insecure: true

firstUser:
  # A Secret with the keys username and password. That administrator is created if no user but
  # guest exists.
  existingSecret: ""

cluster:
  # A Secret whose key "secret" holds at least 16 random bytes, by which the pods recognise each
  # other. Empty: the chart generates one. Set it if you deploy with `helm template` or Argo CD,
  # which would generate another each time.
  existingSecret: ""

tls:
  # A Secret with the keys tls.crt and tls.key. It adds a TLS listener for each protocol.
  existingSecret: ""
  # Closes the plaintext ports. The certificate must then cover *.NAME-nodes.NAMESPACE.svc, for the hooks.
  only: false

mqtt:
  # Opens port 1883, and 8883 with tls.existingSecret.
  enabled: false
  # MQTT over WebSocket, independently of enabled: port 15675, and 15676 with TLS.
  websocket: false

stomp:
  # Opens port 61613, and 61614 with tls.existingSecret.
  enabled: false
  # STOMP over WebSocket, independently of enabled: port 15674, and 15673 with TLS.
  websocket: false

# The address advertised to Kafka clients. Empty: the pod's name within the cluster. $(POD) stands
# for the pod's name, and is required with several replicas.
kafkaAdvertise: ""

# Opens port 9094, whose Kafka clients are sent to the pods' names within the cluster, also with
# external.enabled or kafkaAdvertise. It has TLS if tls.existingSecret is set.
kafkaInternal: false

# Gives each pod a load balancer, for clients outside Kubernetes. With tls.existingSecret, only the
# TLS ports are exposed.
external:
  enabled: false
  # Kafka clients are sent to POD.DOMAIN, which must resolve to that pod's load balancer.
  domain: ""
  # Annotations of each Service. $(POD) stands for the pod's name.
  annotations: {}
  # Must be true to expose pods while insecure is true; with strictValues also for a service.type of LoadBalancer.
  allowInsecure: false

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  # Also scrapes /metrics/per-object, which has series for each queue, partition and group. The
  # dashboards and the alerts need it, except those of 'polylog generate alerts --compact'.
  perObject: true
  labels: {}
  # A Secret with the username and password of a user with the tag monitoring. Required if
  # insecure is false.
  existingSecret: ""

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 2Gi}

service:
  type: ClusterIP
  annotations: {}

serviceAccount:
  # true creates the pods' service account, by default with the StatefulSet's name.
  create: false
  # With create false: an existing account. Empty: the namespace's default account.
  name: ""
  # Annotations of the created account, such as eks.amazonaws.com/role-arn for IRSA.
  annotations: {}

podAnnotations: {}
# Such as azure.workload.identity/use: "true".
podLabels: {}

zones:
  # Spreads the pods over the zones (topology.kubernetes.io/zone), and makes each pod's zone its rack.
  # A pod that cannot learn its zone does not start.
  enabled: false
  # "required" keeps the zones' numbers of pods within one of each other, and "preferred" does so if
  # possible. Choose "preferred" if existing volumes are spread unevenly, since they cannot change zones.
  spread: required
  # Lets the service account read Kubernetes nodes, by a ClusterRole. From Kubernetes 1.35 on, pods
  # carry their zone as a label, and this can be false.
  readNodes: true

# Added to the container and the pod, in Kubernetes' own form.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

nodeSelector: {}
tolerations: []
# With several replicas, "required" puts each pod on another machine, and "preferred" does so if
# possible. A podAntiAffinity under affinity replaces it.
antiAffinity: required
affinity: {}
