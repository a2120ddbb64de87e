{{- /* Values from `helm upgrade --reuse-values` may lack the whole section. */ -}}
{{- $backup := .Values.backup | default dict -}}
{{- if $backup.enabled -}}
{{- $name := include "quorlet.name" . -}}
{{- $to := $backup.to | default "" -}}
{{- if not (or (hasPrefix "s3://" $to) (and $backup.existingClaim (regexMatch "^/backup(/|$)" $to))) -}}
{{- fail (printf "backup.to must be s3://BUCKET/PATH, or a directory under /backup together with backup.existingClaim, but is %q" $to) -}}
{{- end -}}
# Not a sidecar, because a failing backup would make its member's pod unready.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorlet.labels" . | nindent 4 }}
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
        {{- include "quorlet.backupSelector" . | nindent 8 }}
      annotations: {{ toJson ($backup.podAnnotations | default dict) }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each mount would make the backups readable by the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: backup
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [quorlet, backup, run]
          args:
            - {{ printf "--to=%s" $to | quote }}
            - --endpoints=https://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            - --cacert=/etc/quorlet/credentials/ca.crt
            - --cert=/etc/quorlet/credentials/client.crt
            - --key=/etc/quorlet/credentials/client.key
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- range $backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- with $backup.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: metrics, containerPort: 2381 }
          resources: {{ toJson ($backup.resources | default dict) }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: credentials, mountPath: /etc/quorlet/credentials, readOnly: true }
            - { name: tmp, mountPath: /tmp }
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
