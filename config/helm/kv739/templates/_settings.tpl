{{/* The files in /etc/kv739/settings, by name. */}}
{{- define "kv739.files" -}}
{{- $name := include "kv739.name" . -}}
{{- $service := print $name "." .Release.Namespace -}}
{{- $names := list $name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) -}}
{{- $own := list "http.name" "tls.mode" "tls.ca" "tls.certificate" "tls.key" "tls.revoked" -}}
{{- range $own }}
{{- if or (hasKey $.Values.settings .) (hasKey (get $.Values.settings (split "." .)._0 | default dict) (split "." .)._1) }}
{{- fail (print "the chart sets " . " itself: use the values hostNames and tlsSecret instead") }}
{{- end }}
{{- end }}
{{- $encryption := .Values.encryption | default dict }}
{{- if and $encryption.oldKey (not $encryption.secret) }}
{{- fail "encryption.oldKey needs encryption.secret" }}
{{- end }}
{{- if and $encryption.secret (not $encryption.key) (not $encryption.oldKey) }}
{{- fail "encryption.secret needs encryption.key or encryption.oldKey" }}
{{- end }}
{{- range list "key_file" "old_key_file" }}
{{- if and $encryption.secret (dig "encryption" . nil $.Values.settings) }}
{{- fail (print "the chart sets encryption." . " itself: use the values encryption.key and encryption.oldKey instead") }}
{{- end }}
{{- end }}
{{- range list "http" "metrics" "redis" }}
{{- if dig . "port" nil $.Values.settings }}
{{- fail (print "remove settings." . ".port: the probes and Services use the default ports") }}
{{- end }}
{{- end -}}
cluster.conf: |
  # Permanent: a cluster that exists keeps the value that it was created with.
  hash_tags={{ ternary "on" "off" .Values.hashTags }}
  {{- if eq (int .Values.groupSize) 3 }}
  group_size=3
  {{- end }}
kv739d.yaml: |
  # Settings for all pods. config/kv739d.yaml documents them.
  {{- if include "kv739.hasClusterPem" . }}
  tls.ca: /etc/kv739/tls/cluster.pem
  {{- else }}
  tls.mode: require
  tls.ca: /etc/kv739/tls/ca.crt
  tls.certificate: /etc/kv739/tls/tls.crt
  tls.key: /etc/kv739/tls/tls.key
  tls.revoked: /etc/kv739/tls/revoked.crl
  {{- end }}
  {{- if and $encryption.secret $encryption.key }}
  encryption.key_file: /etc/kv739/encryption/{{ $encryption.key }}
  {{- end }}
  {{- with $encryption.oldKey }}
  encryption.old_key_file: /etc/kv739/encryption/{{ . }}
  {{- end }}
  # The names of the Service {{ $name }} in the namespace {{ .Release.Namespace }}.
  http.name: [{{ join ", " $names }}{{ range .Values.hostNames }}, {{ quote . }}{{ end }}]
  {{- toYaml .Values.settings | nindent 2 }}
{{- end }}
