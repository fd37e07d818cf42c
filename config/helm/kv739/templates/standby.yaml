{{- if and (not (.Values.standby).url) (or (.Values.standby).args (.Values.standby).secret) }}
{{- fail "standby.args and standby.secret need a backup: set standby.url, or remove them" }}
{{- end }}
{{- if (.Values.standby).url }}
{{- if or .Values.restore.url .Values.restore.claim }}
{{- fail "a standby copies its backup itself: remove the restore values" }}
{{- end }}
{{- $name := print (include "kv739.name" .) "-standby" }}
{{- /* After a promotion the program exits, and a Deployment would restart it for ever. */}}
{{- $script := `trap 'kill $!; wait' TERM; kv739 standby follow "$@" & wait $! && { sleep infinity & wait $!; }` -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  replicas: 1
  strategy:
    type: Recreate  # only one program may follow
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
    spec:
      {{- $pod := dict "root" . "command" (list "sh" "-c" $script "sh") }}
      {{- include "kv739.backupPod" (merge $pod .Values.standby) | nindent 6 }}
{{- end }}
