{{- $name := include "kv739.name" . -}}
{{- $files := include "kv739.files" . -}}
{{- range splitList " " (include "kv739.laterSettings" .) }}
{{- $files = regexReplaceAll (print `\n +` . ":.*") $files "" }}
{{- end -}}
# Only pods of the charts before 0.6.0 read this. They must be able to restart during an upgrade,
# so Helm keeps the content that it finds. Later pods have their settings in annotations.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-settings
  labels:
    app.kubernetes.io/name: {{ $name }}
data:
  {{- with (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-settings")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $files | nindent 2 }}
  {{- end }}
