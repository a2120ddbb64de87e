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

# Runs `quorlet backup run` in a pod of its own.
backup:
  enabled: false
  # s3://BUCKET/PATH, or a directory under /backup together with existingClaim.
  to: ""
  # A PersistentVolumeClaim to mount at /backup.
  existingClaim: ""
  # A Secret with the files of `quorlet credentials root`. Empty for the name of the backup's
  # Deployment, such as quorlet-backup. The pod waits until the Secret exists.
  credentialsSecret: ""
  # A Secret with environment variables, such as AWS_ACCESS_KEY_ID.
  envSecret: ""
  # A Secret to mount at /etc/quorlet/backup, for --key-file and AWS_CA_BUNDLE.
  filesSecret: ""
  # More flags, such as --key-file=/etc/quorlet/backup/key.txt.
  extraArgs: []
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
  podAnnotations: {}
