image:
  # A registry that your nodes reach, with an image of `make release`.
  repository: polylog
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

# Size and class of the volume that holds everything the server keeps.
storage:
  size: 20Gi
  className: ""

# Settings of the server by their names, as in its configuration file, e.g.
#   kafka.default-partitions: 6
settings: {}

# true admits clients without a login: every pod of the cluster, unless a NetworkPolicy
# restricts them. false: clients must log in.
insecure: true

# The address advertised to Kafka clients. Empty: the pod's name within the cluster.
kafkaAdvertise: ""

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 2Gi}

service:
  type: ClusterIP
  annotations: {}

nodeSelector: {}
tolerations: []
affinity: {}
