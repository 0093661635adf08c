apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: redis, port: 7001, targetPort: redis }
    - { name: http, port: 8001, targetPort: http, appProtocol: {{ include "quorate.scheme" . }} }
    {{- if (.Values.etcd).enabled }}
    - { name: etcd, port: 2379, targetPort: etcd }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}-peers
  labels: {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # A replica needs its peers to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 9001, targetPort: peers }
    - { name: redis, port: 7001, targetPort: redis }
    - { name: http, port: 8001, targetPort: http, appProtocol: {{ include "quorate.scheme" . }} }
    {{- if (.Values.etcd).enabled }}
    - { name: etcd, port: 2379, targetPort: etcd }
    {{- end }}
