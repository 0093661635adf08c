{{- if gt (int .Values.replicas) 0 }}
{{- $name := include "quorate.name" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-shrink
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      # The Services and the disruption budget must not select this pod.
      labels: { app.kubernetes.io/name: quorate-shrink, app.kubernetes.io/instance: {{ .Release.Name | quote }} }
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: shrink
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [node, --input-type=module, --eval, {{ .Files.Get "files/shrink.mjs" | toJson }}]
          securityContext: {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { memory: 256Mi } }
          terminationMessagePolicy: FallbackToLogsOnError
          # Argo CD also runs the hook before the first installation, when no Secret exists.
          env:
            - { name: NAME, value: {{ $name }} }
            - { name: REPLICAS, value: "{{ .Values.replicas }}" }
            - { name: URL, value: "{{ include "quorate.scheme" . }}://{{ include "quorate.serviceHost" . }}:8001" }
            - name: TOKEN
              valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" . }}, key: admin-token, optional: true } }
          {{- if .Values.tls.enabled }}
            - { name: NODE_EXTRA_CA_CERTS, value: /tls/ca.crt }
          volumeMounts: [{ name: tls, mountPath: /tls, readOnly: true }]
      volumes:
        - name: tls
          secret: { secretName: {{ include "quorate.tlsSecret" . }}, optional: true, items: [{ key: ca.crt, path: ca.crt }] }
          {{- end }}
{{- end }}
