{{- $name := include "quorlet.name" . -}}
{{- $domain := include "quorlet.domain" . -}}
{{- /* Values from `helm upgrade --reuse-values` may lack the whole section. */ -}}
{{- $recovery := .Values.recovery | default dict -}}
{{- if not $recovery.from -}}
{{- $recovery = dict -}}
{{- else if not (or (hasPrefix "s3://" $recovery.from) (and $recovery.claim (regexMatch "^/backup(/|$)" $recovery.from))) -}}
{{- fail (printf "recovery.from must be s3://BUCKET/PATH, or a directory under /backup together with recovery.claim, but is %q" $recovery.from) -}}
{{- end -}}
{{- /* A recovery reaches S3 as the backup does: with the same CA file and, for the same location, the same proxy and endpoint. */ -}}
{{- $backup := .Values.backup | default dict -}}
{{- $filesSecret := and $recovery.from ($recovery.filesSecret | default $backup.filesSecret) -}}
{{- $env := .Values.extraEnv | default list -}}
{{- if and $recovery.from (eq (trimSuffix "/" $recovery.from) (trimSuffix "/" ($backup.to | default ""))) -}}
{{- $env = concat $env (include "quorlet.recoveryEnv" . | fromJsonArray) -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quorlet.metadata" . | nindent 2 }}
spec:
  # The pod template does not depend on the count, so scaling restarts no pod.
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # No member is ready until a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "quorlet.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "quorlet.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      serviceAccountName: {{ $name }}
      # A Service named etcd or quorlet would add variables that the server reads.
      enableServiceLinks: false
      # Allows time to leave the cluster, or to transfer the leadership and relay for the other members.
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "quorlet.podSecurityContext" . | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "quorlet.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "quorlet.selector" . | nindent 20 }}
          {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: quorlet
          image: {{ include "quorlet.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [quorlet, autojoin]
          args:
            - --name=$(POD_NAME)
            - --advertise=$(POD_NAME).{{ $name }}-members.{{ $domain }}
            - --hosts={{ $name }}-{}.{{ $name }}-members.{{ $domain }}
            - --statefulset={{ $name }}
            - --secret-file=/etc/quorlet/secret
            - --tls-san={{ $name }},{{ $name }}.{{ .Release.Namespace }},{{ $name }}.{{ .Release.Namespace }}.svc,{{ $name }}.{{ $domain }}
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if .Values.production }}
            - --production
            {{- end }}
            {{- range $key, $flag := dict "from" "from-backup" "toTime" "to-time" "toRevision" "to-revision" "period" "period" "newestPeriod" "newest-period" }}
            {{- with index $recovery $key }}
            - {{ printf "--%s=%s" $flag (include "quorlet.text" .) | quote }}
            {{- end }}
            {{- end }}
            {{- if $recovery.drill }}
            - --drill
            {{- end }}
            {{- if $recovery.keySecret }}
            - --key-file=/etc/quorlet-recovery/key.txt
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # A subdirectory, because the root of a volume belongs to another user.
            - name: ETCD_DATA_DIR
              value: /var/lib/quorlet/data
            {{- range $env }}
            - {{ toJson . }}
            {{- end }}
          {{- with $recovery.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
            - { name: coordination, containerPort: 2382 }
          # The port opens once the pod has a member, which can take until the others are scheduled.
          # Verifying or restoring a large store also comes first. The limit is therefore a week: a member
          # whose start makes no progress exits by itself.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 302400
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          # The Service sends new connections to a deleted pod until every node has updated its rules.
          # The built-in sleep action would require Kubernetes 1.30.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          resources: {{ toJson .Values.resources }}
          securityContext:
            {{- include "quorlet.securityContext" . | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorlet }
            - { name: secret, mountPath: /etc/quorlet, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if $recovery.keySecret }}
            - { name: recovery-key, mountPath: /etc/quorlet-recovery, readOnly: true }
            {{- end }}
            {{- if $filesSecret }}
            # The path in the backup's pod, so that the same AWS_CA_BUNDLE is valid here.
            - { name: backup-files, mountPath: /etc/quorlet/backup, readOnly: true }
            {{- end }}
            {{- if $recovery.claim }}
            - { name: backup, mountPath: /backup, readOnly: true }
            {{- end }}
      volumes:
        - name: secret
          secret:
            secretName: {{ .Values.existingSecret | default $name | quote }}
        - name: tmp
          emptyDir: { medium: Memory, sizeLimit: 16Mi }
        {{- with $recovery.keySecret }}
        - name: recovery-key
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with $filesSecret }}
        - name: backup-files
          secret:
            secretName: {{ quote . }}
            # The backup's own Secret may not exist yet in a new installation.
            optional: {{ not $recovery.filesSecret }}
        {{- end }}
        {{- with $recovery.claim }}
        - name: backup
          persistentVolumeClaim: { claimName: {{ quote . }}, readOnly: true }
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "quorlet.text" .Values.storage.size }}
