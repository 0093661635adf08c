{{- if not .Values.existingSecret }}
{{- $name := include "quorate.secret" . }}
{{- $found := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and their users have these tokens.
    helm.sh/resource-policy: keep
data:
  {{- range list "join-secret" "admin-token" "monitor-token" }}
  {{ . }}: {{ get $found . | default (randAlphaNum 48 | b64enc) | quote }}
  {{- end }}
{{- end }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $name := include "quorate.tlsSecret" . }}
{{- $hosts := printf "%s,*.%s,localhost,127.0.0.1" (include "quorate.hosts" .) (include "quorate.podDomain" .) }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    quorate/hosts: {{ $hosts | quote }}
{{- if eq (dig "metadata" "annotations" "quorate/hosts" "" $found) $hosts }}
data: {{ toJson $found.data }}
{{- else }}
{{- /* New names get a new certificate from the same authority, so that clients keep their trust. */}}
{{- $data := $found.data | default dict }}
{{- $authority := dict }}
{{- if hasKey $data "ca.key" }}
{{- $authority = buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
{{- else }}
{{- $authority = genCA (printf "Quorate authority %s" (randAlphaNum 8)) 3650 }}
{{- end }}
{{- $addresses := list }}
{{- $names := list }}
{{- range splitList "," $hosts }}
{{- if regexMatch "^[0-9.]+$" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- $server := genSignedCert (include "quorate.name" .) $addresses $names 3650 $authority }}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  ca.key: {{ b64enc $authority.Key }}
  tls.crt: {{ b64enc $server.Cert }}
  tls.key: {{ b64enc $server.Key }}
{{- end }}
{{- end }}
