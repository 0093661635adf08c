{{- $name := include "quorate.name" . }}
{{- $pods := list }}
{{- range until (int (.Values.replicas | default 3)) }}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- end }}
{{- /* The volume of a stopped pod may have the only copy of the data. */}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name) (eq .status.phase "Bound") }}
{{- $pods = append $pods (trimPrefix "data-" .metadata.name) }}
{{- end }}
{{- end }}
{{- $members := list }}
{{- range uniq $pods }}
{{- $members = append $members (printf "%s=%s.%s:9001" . . (include "quorate.podDomain" $)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  quorate.yaml: | {{- include "quorate.config" . | nindent 4 }}
  # A second cluster forms only if all these replicas have empty volumes. A pod reads the list when it starts.
  members: {{ join "," $members | quote }}
