# The number of members. Use an odd number. 0 stops the cluster and keeps its membership.
replicas: 3

# true enables authentication, and sets a retention and a storage quota, as `quorlet init --production`
# does. Existing clients need users first. Changing it to false undoes nothing.
production: false

image:
  # There is no published image: build .deploy/Dockerfile and push it to your registry.
  repository: quorlet
  # Put a tag of digits in quotes, because YAML reads 1.0 and 0123 as other numbers.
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
# More variables, in the form of a container's env.
extraEnv: []

# A quarter of a core serves a few hundred requests per second. There is no CPU limit, because a new
# member compiles its code on other threads, and a limit makes its first requests several times slower.
#
# A request does not limit a member's memory budget. Without limits.memory here, or --memory-budget-bytes
# in extraArgs, the member plans with all memory of its node, and the kubelet may evict it.
resources:
  requests:
    cpu: 250m
    memory: 512Mi

# All pods run as user and group 10001, and meet the restricted Pod Security Standard. A field that
# you set here replaces the chart's field of that name, and null removes it.
podSecurityContext: {}
securityContext: {}
# true leaves runAsUser, runAsGroup and fsGroup to the platform. auto does so on OpenShift.
platformAssignsIds: auto

serviceAccount:
  # For a cloud role with which the members read a backup during a recovery.
  annotations: {}

# Labels for all objects and pods, except the volume claims.
commonLabels: {}
podLabels: {}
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
  extraEnv: []
  # Stores the CAs too, so that clients keep their credentials after a recovery. It needs --key-file,
  # and gives the pod the members' Secret.
  includeCas: false
  serviceAccount:
    # For a cloud role, such as eks.amazonaws.com/role-arn.
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
  podLabels: {}
  podAnnotations: {}

# Creates the cluster from a backup, once, if no member has data. Clear "from" afterwards.
recovery:
  # s3://BUCKET/PATH, or a directory under /backup together with claim.
  from: ""
  # The state to restore, if not the latest: an RFC 3339 time or a revision.
  toTime: ""
  toRevision: ""
  # The flags --period and --newest-period of `quorlet autojoin`.
  period: ""
  newestPeriod: ""
  # Only tests the recovery, in another installation. That cluster cannot take over the backup.
  drill: false
  # A PersistentVolumeClaim to mount at /backup in every member's pod. If only one node can mount
  # it, recover with one replica and backup.enabled=false, and scale up when you clear "from".
  claim: ""
  # A Secret with environment variables, such as AWS_ACCESS_KEY_ID and HTTPS_PROXY. If "from" equals
  # backup.to, the members also get the proxy, endpoint, region and CA variables of backup.extraEnv,
  # and those that they refer to. If this is not backup.envSecret, its keys take precedence. Helm must
  # read the Secret for that, so with `helm template`, override them in extraEnv instead.
  envSecret: ""
  # A Secret to mount at /etc/quorlet/backup, for AWS_CA_BUNDLE. Empty for backup.filesSecret.
  filesSecret: ""
  # A Secret with the backup's encryption key as key.txt, mounted at /etc/quorlet-recovery.
  keySecret: ""

# These two need the Prometheus Operator. Set the labels by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  # Empty for the default of Prometheus.
  interval: ""
  labels: {}
# The alert rules, for the jobs of the ServiceMonitor.
prometheusRule:
  enabled: false
  labels: {}
