{{- if and .Values.backup.enabled (not (.Values.standby).url) }}
{{- if and (.Values.encryption).secret (not (regexMatch "--key-file|--plaintext" (join " " .Values.backup.args))) }}
{{- fail "with encryption.secret, the backup needs a key too: add --key-file=/etc/kv739/backup/key to backup.args and set backup.secret, or add --plaintext" }}
{{- end }}
{{- $name := print (include "kv739.name" .) "-backup" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  replicas: 1
  strategy:
    type: Recreate  # only one program may write a backup
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
    spec:
      {{- $pod := dict "root" . "claim" $name "command" (list "kv739" "backup" "follow" "--name=main") }}
      {{- include "kv739.backupPod" (merge $pod (pick .Values.backup "url" "args" "secret")) | nindent 6 }}
{{- if not .Values.backup.url }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  {{- include "kv739.claim" .Values.backup.storage | nindent 2 }}
{{- end }}
{{- end }}
