replicas: 3
image:
  repository: quorlet
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []
storage:
  size: 8Gi
  className: ""
antiAffinity: required
existingSecret: ""
clusterDomain: cluster.local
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
backup:
  enabled: false
  to: ""
  existingClaim: ""
  credentialsSecret: ""
  envSecret: ""
  filesSecret: ""
  extraArgs: []
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
  podAnnotations: {}
