{{/* Short enough for the suffixes of the other objects, and for the labels of a StatefulSet. */}}
{{- define "quorate.name" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "quorate.image" -}}
{{- required "name the image: --set image=REGISTRY/quorate:VERSION" .Values.image | quote -}}
{{- end }}

{{- define "quorate.scheme" -}}
{{- ternary "https" "http" .Values.tls.enabled -}}
{{- end }}

{{- define "quorate.secret" -}}
{{- .Values.existingSecret | default (include "quorate.name" .) -}}
{{- end }}

{{- define "quorate.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "quorate.name" .)) -}}
{{- end }}

{{/* The name of a pod is POD.DOMAIN. */}}
{{- define "quorate.podDomain" -}}
{{ include "quorate.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.serviceHost" -}}
{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The names of the whole cluster, with commas. */}}
{{- define "quorate.hosts" -}}
{{- $name := include "quorate.name" . -}}
{{- $namespaced := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $namespaced (printf "%s.svc" $namespaced) (include "quorate.serviceHost" .)) .Values.hosts | join "," -}}
{{- end }}

{{- define "quorate.containerSecurity" -}}
readOnlyRootFilesystem: true
allowPrivilegeEscalation: false
capabilities: { drop: [ALL] }
{{- end }}

{{/* What the replicas and the hook share. */}}
{{- define "quorate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* quorate.yaml. It must not depend on the number of replicas, because a change restarts all pods. */}}
{{- define "quorate.config" -}}
{{- $join := dict "secret" "/etc/quorate/secrets/join-secret" "admin" "/etc/quorate/secrets/admin-token" "monitor" "/etc/quorate/secrets/monitor-token" -}}
{{- with .Values.clusterId }}{{ $_ := set $join "cluster" . }}{{ end -}}
{{- $config := dict "genesis" "/data/genesis.json" "key" "/data/key.pem" "data" "/data/data" "access" "users" "join" $join -}}
{{- $ports := dict "peers" 9001 "redis" 7001 "http" 8001 -}}
{{- if (.Values.etcd).enabled }}{{ $_ := set $ports "etcd" 2379 }}{{ end -}}
{{- range $server, $port := $ports -}}
  {{- $settings := dict "listen" (printf "0.0.0.0:%d" $port) -}}
  {{- if and $.Values.tls.enabled (ne $server "peers") -}}
    {{- $_ := set $settings "tls" (dict "certificate" "/etc/quorate/tls/tls.crt" "key" "/etc/quorate/tls/tls.key") -}}
  {{- end -}}
  {{- $_ := set $config $server $settings -}}
{{- end -}}
{{- if not .Values.tls.enabled }}{{ $_ := set $config "insecure" true }}{{ end -}}
{{- $_ := set $config "backup" (pick .Values.backups "hours" "keep" "archive") -}}
{{- with .Values.backups.restore -}}
  {{- if hasPrefix "s3://" . -}}
    {{- $_ := set $join "restore" . -}}
  {{- else -}}
    {{- $_ := required "backups.restore needs backups.existingClaim" $.Values.backups.existingClaim -}}
    {{- $_ := set $join "restore" (printf "/backups/%s" .) -}}
  {{- end -}}
{{- end -}}
{{- toYaml (mustMergeOverwrite $config (deepCopy .Values.config)) -}}
{{- end }}
