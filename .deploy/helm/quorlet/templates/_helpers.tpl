{{/* A StatefulSet's name must leave room for the suffix of its revision label. */}}
{{- define "quorlet.name" -}}
{{- $name := ternary .Release.Name (printf "%s-quorlet" .Release.Name) (contains "quorlet" .Release.Name) -}}
{{- if gt (len $name) 52 }}{{ fail (printf "the name %s must have at most 52 characters" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "quorlet.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorlet.selector" -}}
app.kubernetes.io/name: quorlet
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Another name, so that the Services and the disruption budget do not select the backup's pod. */}}
{{- define "quorlet.backupSelector" -}}
app.kubernetes.io/name: quorlet-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorlet.labels" -}}
{{ include "quorlet.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "quorlet.metadata" -}}
name: {{ include "quorlet.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "quorlet.labels" . | nindent 2 }}
{{- end }}
