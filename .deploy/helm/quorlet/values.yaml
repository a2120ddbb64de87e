# The number of members. Use an odd number. 0 stops the cluster and keeps its membership.
replicas: 3

image:
  # There is no published image: build .deploy/Dockerfile and push it to your registry.
  repository: quorlet
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 8Gi
  # Empty for the default storage class.
  className: ""

# required: one member per node. preferred: members can share a node, as in a test cluster.
antiAffinity: required

# A Secret whose key "secret" holds at least 32 random characters. Empty to generate one. Set it if
# you render the chart with `helm template`, which would generate a new secret each time.
existingSecret: ""

clusterDomain: cluster.local

# More flags for the server, such as --auto-compaction-retention=1h.
extraArgs: []

resources:
  requests:
    cpu: 250m
    memory: 512Mi

podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
