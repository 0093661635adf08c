{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.name" $ }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "quorate.selector" $ | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: http
      scheme: {{ include "quorate.scheme" $ }}
      interval: {{ .interval }}
      # The alert rules and the dashboard expect one job for each cluster, whose name begins with "quorate".
      relabelings:
        - { action: replace, targetLabel: job, replacement: "quorate/{{ $.Release.Namespace }}/{{ $.Release.Name }}" }
      authorization:
        credentials: { name: {{ include "quorate.secret" $ }}, key: monitor-token }
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        serverName: {{ include "quorate.serviceHost" $ }}
        ca:
          secret: { name: {{ include "quorate.tlsSecret" $ }}, key: ca.crt }
      {{- end }}
{{- end }}
{{- end }}
