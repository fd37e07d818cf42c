{{- $name := include "kv739.name" . -}}
{{- $spec := include "kv739.server" . -}}
{{- $files := include "kv739.files" . -}}
{{- $checksum := print $spec $files | sha256sum -}}
{{- with ((.Values.resources).limits).memory }}{{ include "kv739.checkMemory" . }}{{ end -}}
{{- if and .Release.IsUpgrade (ne (int .Values.forceRevision) .Release.Revision) }}
{{- include "kv739.checkRollout" (dict "Release" .Release "Values" .Values "checksum" $checksum) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}  # remove servers from the cluster before you lower this
  # No server is ready without the others, so OrderedReady would wait for ever.
  # Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Longer than DNS caches keep a pod's old address (30 s). Updates ignore it before 1.34.
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
      annotations:
        checksum/pod: {{ quote $checksum }}
        # Each pod keeps the settings of its own revision, so it can restart during any update.
        {{- $files | nindent 8 }}
    spec:
      {{- $spec | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kv739.claim" .Values.storage | nindent 8 }}
