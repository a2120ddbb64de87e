{{- $name := include "quorlet.name" . -}}
{{- $monitor := .Values.serviceMonitor | default dict -}}
{{- $rule := .Values.prometheusRule | default dict -}}
{{- if $monitor.enabled }}
---
# Prometheus names each job after its Service.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (include "quorlet.labels" . | fromYaml) ($monitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "quorlet.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      {{- with $monitor.interval }}
      interval: {{ quote . }}
      {{- end }}
{{- if (.Values.backup).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorlet.backupMetadata" . | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "quorlet.backupSelector" . | nindent 4 }}
  ports:
    - { name: metrics, port: 2381 }
{{- end }}
{{- end }}
{{- if $rule.enabled }}
{{- /* Limits each metric to this release, because Kubernetes' own etcd reports the same names. */ -}}
{{- $scope := printf `${1}{namespace="%s",job=~"%s-(members|backup)"}` .Release.Namespace $name -}}
{{- $groups := (.Files.Get "files/alerts.yml" | fromYaml).groups -}}
{{- range $groups -}}
{{- range .rules -}}
{{- $_ := set . "expr" (regexReplaceAll `\b(up|(?:etcd|quorlet)_\w+)\b` .expr $scope | replace "}{" ",") -}}
{{- $_ = set .labels "namespace" $.Release.Namespace -}}
{{- end -}}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (include "quorlet.labels" . | fromYaml) ($rule.labels | default dict) | toYaml | nindent 4 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
