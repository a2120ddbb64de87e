{{- /* Values from `helm upgrade --reuse-values` may lack the whole section. */ -}}
{{- $backup := .Values.backup | default dict -}}
{{- if $backup.enabled -}}
{{- $name := include "quorlet.name" . -}}
{{- $to := $backup.to | default "" -}}
{{- if not (or (hasPrefix "s3://" $to) (and $backup.existingClaim (regexMatch "^/backup(/|$)" $to))) -}}
{{- fail (printf "backup.to must be s3://BUCKET/PATH, or a directory under /backup together with backup.existingClaim, but is %q" $to) -}}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorlet.backupMetadata" . | nindent 2 }}
  {{- with ($backup.serviceAccount).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
---
# Not a sidecar, because a failing backup would make its member's pod unready.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quorlet.backupMetadata" . | nindent 2 }}
spec:
  replicas: 1
  # A claim can usually be mounted on only one node.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "quorlet.backupSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "quorlet.backupSelector" . | fromYaml) (.Values.commonLabels | default dict) ($backup.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{ toJson ($backup.podAnnotations | default dict) }}
    spec:
      serviceAccountName: {{ $name }}-backup
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- include "quorlet.podSecurityContext" . | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: backup
          image: {{ include "quorlet.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # Only user 10001 can enter the image's working directory.
          workingDir: /tmp
          command: [quorlet, backup, run]
          args:
            - {{ printf "--to=%s" $to | quote }}
            - --endpoints=https://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            - --cacert=/etc/quorlet/credentials/ca.crt
            - --cert=/etc/quorlet/credentials/client.crt
            - --key=/etc/quorlet/credentials/client.key
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if $backup.includeCas }}
            - --include-cas
            - --cas-from={{ $name }}-members.{{ include "quorlet.domain" . }}:2382
            - --secret-file=/etc/quorlet/autojoin/secret
            {{- end }}
            {{- range $backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- with $backup.extraEnv }}
          env: {{ toJson . }}
          {{- end }}
          {{- with $backup.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: metrics, containerPort: 2381 }
          resources: {{ toJson ($backup.resources | default dict) }}
          securityContext:
            {{- include "quorlet.securityContext" . | nindent 12 }}
          volumeMounts:
            - { name: credentials, mountPath: /etc/quorlet/credentials, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if $backup.includeCas }}
            - { name: autojoin, mountPath: /etc/quorlet/autojoin, readOnly: true }
            {{- end }}
            {{- if $backup.filesSecret }}
            - { name: files, mountPath: /etc/quorlet/backup, readOnly: true }
            {{- end }}
            {{- if $backup.existingClaim }}
            - { name: backup, mountPath: /backup }
            {{- end }}
      volumes:
        - name: credentials
          secret:
            secretName: {{ $backup.credentialsSecret | default (printf "%s-backup" $name) | quote }}
        # Holds a snapshot while it is stored.
        - name: tmp
          emptyDir: {}
        {{- if $backup.includeCas }}
        - name: autojoin
          secret:
            secretName: {{ .Values.existingSecret | default $name | quote }}
        {{- end }}
        {{- with $backup.filesSecret }}
        - name: files
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with $backup.existingClaim }}
        - name: backup
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
{{- end }}
