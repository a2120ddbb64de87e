# For clients: leads to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "quorlet.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "quorlet.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
---
# Gives each pod its name. Members must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorlet.name" . }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorlet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quorlet.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
    - { name: coordination, port: 2382 }
