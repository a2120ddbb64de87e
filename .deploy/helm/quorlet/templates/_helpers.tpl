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

{{/* The chart's own labels take precedence, because selectors depend on them. */}}
{{- define "quorlet.labels" -}}
{{- $own := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service -}}
{{ merge (include "quorlet.selector" . | fromYaml) $own (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- define "quorlet.metadata" -}}
name: {{ include "quorlet.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "quorlet.labels" . | nindent 2 }}
{{- end }}

{{- define "quorlet.backupMetadata" -}}
name: {{ include "quorlet.name" . }}-backup
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "quorlet.labels" . | nindent 2 }}
{{- end }}

{{/* Helm reads numbers from files, and from the previous release, as floating-point numbers. */}}
{{- define "quorlet.text" -}}
{{- if not (kindIs "float64" .) -}}
{{ . }}
{{- else if and (eq . (floor .)) (lt . 9007199254740992.0) -}}
{{ int64 . }}
{{- else -}}
{{ fail (printf "a value that was read as the number %v must be in quotes, or set with --set-string" .) }}
{{- end -}}
{{- end }}

{{- define "quorlet.image" -}}
{{ printf "%s:%s" .Values.image.repository (include "quorlet.text" .Values.image.tag) | quote }}
{{- end }}

{{/* Takes a list of two maps. A field of the second replaces that of the first, and null removes it. */}}
{{- define "quorlet.override" -}}
{{- $fields := first . -}}
{{- range $key, $value := last . -}}
{{- $_ := set $fields $key $value -}}
{{- if kindIs "invalid" $value }}{{ $_ = unset $fields $key }}{{ end -}}
{{- end -}}
{{ toYaml $fields }}
{{- end }}

{{/*
The defaults of the security contexts are here and not in values.yaml, which `helm upgrade --reuse-values` ignores.
Without OnRootMismatch, each mount would make the private keys and backups readable by the group.
*/}}
{{- define "quorlet.podSecurityContext" -}}
{{- $fields := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- if not (ternary .Values.platformAssignsIds $isOpenShift (kindIs "bool" .Values.platformAssignsIds)) -}}
{{- $fields = merge $fields (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) -}}
{{- end -}}
{{ include "quorlet.override" (list $fields .Values.podSecurityContext) }}
{{- end }}

{{- define "quorlet.securityContext" -}}
{{- $fields := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{ include "quorlet.override" (list $fields .Values.securityContext) }}
{{- end }}

{{/*
The variables of the backup that lead to S3, and those that they refer to as $(NAME), as a JSON list.
A variable in `env` overrides `envFrom`, so the keys of a recovery's own Secret must be left out.
*/}}
{{- define "quorlet.recoveryEnv" -}}
{{- $backup := .Values.backup -}}
{{- $hasOwnSecret := ne (.Values.recovery.envSecret | default "") ($backup.envSecret | default "") -}}
{{- $isSet := dict -}}
{{- if and $hasOwnSecret .Values.recovery.envSecret -}}
{{- $isSet = lookup "v1" "Secret" .Release.Namespace .Values.recovery.envSecret | dig "data" dict | deepCopy -}}
{{- end -}}
{{- range .Values.extraEnv }}{{ $_ := set $isSet .name true }}{{ end -}}
{{- $copies := list -}}
{{- $referenced := dict -}}
{{- /* A variable can refer only to earlier ones. */ -}}
{{- range reverse ($backup.extraEnv | default list) -}}
{{- $isRoute := regexMatch "^(AWS_(CA_BUNDLE|ENDPOINT_URL(_S3)?|(DEFAULT_)?REGION)|QUORLET_S3_ADDRESSING_STYLE|(?i:(https?|no)_proxy))$" .name -}}
{{- if and (or $isRoute (hasKey $referenced .name)) (not (hasKey $isSet .name)) -}}
{{- $copies = prepend $copies . -}}
{{- $_ := unset $referenced .name -}}
{{- range regexFindAll "\\$\\([^)]+\\)" (.value | default "" | toString | replace "$$" "") -1 -}}
{{- $_ := set $referenced (trimAll "$()" .) true -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* The backup's pod takes the remaining ones from its Secret. */ -}}
{{- range $name, $_ := $referenced -}}
{{- if and $hasOwnSecret $backup.envSecret (not (hasKey $isSet $name)) -}}
{{- $source := dict "secretKeyRef" (dict "name" $backup.envSecret "key" $name "optional" true) -}}
{{- $copies = prepend $copies (dict "name" $name "valueFrom" $source) -}}
{{- end -}}
{{- end -}}
{{ toJson $copies }}
{{- end }}
