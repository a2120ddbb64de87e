apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorlet.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "quorlet.selector" . | nindent 6 }}
