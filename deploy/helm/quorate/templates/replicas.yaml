{{- $name := include "quorate.name" . }}
{{- $host := printf "$(QUORATE_MEMBER).%s" (include "quorate.podDomain" .) }}
{{- $scheme := include "quorate.scheme" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No replica is ready before a quorum runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include "quorate.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds 30 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" . | fromYaml)) }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
          {{- end }}
      containers:
        - name: quorate
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args: [start]
          securityContext: {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - { name: redis, containerPort: 7001 }
            - { name: http, containerPort: 8001 }
            - { name: peers, containerPort: 9001 }
            {{- if (.Values.etcd).enabled }}
            - { name: etcd, containerPort: 2379 }
            {{- end }}
          env:
            - { name: QUORATE_CONFIG, value: /etc/quorate/config/quorate.yaml }
            - { name: QUORATE_MEMBER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: QUORATE_JOIN_MEMBERS, valueFrom: { configMapKeyRef: { name: {{ $name }}, key: members } } }
            - { name: QUORATE_JOIN_ADDRESS, value: "{{ $host }}:9001" }
            - { name: QUORATE_REDIS_ADVERTISE, value: "{{ $host }}:7001" }
            - { name: QUORATE_HTTP_HOSTS, value: "{{ $host }},{{ include "quorate.hosts" . }}" }
            {{- if (.Values.etcd).enabled }}
            - { name: QUORATE_ETCD_HOSTS, value: "{{ $host }},{{ include "quorate.hosts" . }}" }
            {{- end }}
            {{- if .Values.backups.existingClaim }}
            - { name: QUORATE_BACKUP_DIRECTORY, value: /backups }
            {{- end }}
            # As variables, these settings also apply to the commands of kubectl exec.
            {{- $s3 := .Values.backups.s3 | default dict }}
            {{- range $key := list "url" "endpoint" "region" }}
            {{- with get $s3 $key }}
            - { name: QUORATE_BACKUP_S3_{{ upper $key }}, value: {{ quote . }} }
            {{- end }}
            {{- end }}
            {{- with $secret := $s3.existingSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - { name: {{ . }}, valueFrom: { secretKeyRef: { name: {{ quote $secret }}, key: {{ . }} } } }
            {{- end }}
            {{- end }}
            {{- with (.Values.encryption).existingSecret }}
            - { name: QUORATE_ENCRYPTION_VARIABLE, value: ENCRYPTION_KEYS }
            - { name: ENCRYPTION_KEYS, valueFrom: { secretKeyRef: { name: {{ quote . }}, key: encryption-keys } } }
            {{- end }}
            {{- with dig "limits" "memory" "" (.Values.resources | default dict) }}
            {{- $mebibytes := mul (regexFind "^[0-9]+" . | atoi) (ternary 1024 1 (hasSuffix "Gi" .)) }}
            - { name: NODE_OPTIONS, value: "--max-old-space-size={{ div $mebibytes 2 }}" }
            {{- end }}
            # For kubectl exec.
            - { name: QUORATE_URL, value: "{{ $scheme }}://localhost:8001" }
            - { name: QUORATE_TOKEN, valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" . }}, key: admin-token } } }
            {{- if .Values.tls.enabled }}
            - { name: QUORATE_CACERT, value: /etc/quorate/tls/ca.crt }
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          # Only readiness depends on other replicas. A large state may take an hour to read.
          startupProbe:
            httpGet: { path: /startupz, port: http, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          # On a crowded node, one command can block a replica for minutes. The replica's own watchdog counts CPU time instead.
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ upper $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 30
          lifecycle:
            preStop: { sleep: { seconds: {{ .Values.preStopSeconds }} } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/quorate/config, readOnly: true }
            - { name: secrets, mountPath: /etc/quorate/secrets, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
            {{- end }}
            {{- if .Values.backups.existingClaim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        - name: secrets
          secret: { secretName: {{ include "quorate.secret" . }} }
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "quorate.tlsSecret" . }}
            items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }, { key: ca.crt, path: ca.crt }]
        {{- end }}
        {{- with .Values.backups.existingClaim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ . }} }
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
