replicas: 3
production: false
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
extraEnv: []
resources:
  requests:
    cpu: 250m
    memory: 512Mi
podSecurityContext: {}
securityContext: {}
platformAssignsIds: auto
serviceAccount:
  annotations: {}
commonLabels: {}
podLabels: {}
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
  extraEnv: []
  includeCas: false
  serviceAccount:
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
  podLabels: {}
  podAnnotations: {}
recovery:
  from: ""
  toTime: ""
  toRevision: ""
  period: ""
  newestPeriod: ""
  drill: false
  claim: ""
  envSecret: ""
  filesSecret: ""
  keySecret: ""
serviceMonitor:
  enabled: false
  interval: ""
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
