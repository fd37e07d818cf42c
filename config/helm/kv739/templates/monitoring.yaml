{{- $name := include "kv739.name" . -}}
{{- $job := print .Release.Namespace "/" $name -}}
{{- $secret := .Values.monitoring.secret | default (print $name "-prometheus") | quote -}}
{{- $labels := merge (dict "app.kubernetes.io/name" $name) .Values.monitoring.labels -}}
{{- if .Values.monitoring.serviceMonitor -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  # Only the headless Service has the port "metrics". It also lists pods that are not ready.
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  endpoints:
    - port: metrics
      interval: 15s
      {{- if not (include "kv739.hasClusterPem" .) }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}  # the certificate has no pod's name
        ca:
          secret: {name: {{ $secret }}, key: ca.crt}
        cert:
          secret: {name: {{ $secret }}, key: tls.crt}
        keySecret: {name: {{ $secret }}, key: tls.key}
      {{- end }}
      relabelings:
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- if not .Values.monitoring.serviceMonitor }}
{{- fail "the alerts need the job of the ServiceMonitor: set monitoring.serviceMonitor too" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  {{- /* Limits every metric to this release's job, so that releases do not alert for each other. */}}
  {{- $rules := regexReplaceAll `\b(raft|kv739)_\w+` (.Files.Get "alerts.yml") `${0}{job="kv739"}` }}
  {{- /* An AlertmanagerConfig receives only the alerts that have its namespace as a label. */}}
  {{- $rules = replace "labels: {" (printf "labels: {namespace: %q, " .Release.Namespace) $rules }}
  {{- $rules | replace `"}{` `", ` | replace `job="kv739"` (printf "job=%q" $job) | trim | nindent 2 }}
{{- end }}
