{{- $name := include "kv739.name" . -}}
{{- $from := .Values.restore.url | default .Values.restore.claim -}}
{{- if and .Values.restore.url .Values.restore.claim }}
{{- fail "restore.url and restore.claim name two backups: set only one of them" }}
{{- end }}
{{- if and (not $from) (or .Values.restore.args .Values.restore.secret) }}
{{- fail "restore.args and restore.secret need a backup: set restore.url or restore.claim" }}
{{- end }}
{{- if has "--dry-run" .Values.restore.args }}
{{- fail "with --dry-run the Job would succeed and the cluster stay closed: remove it from restore.args" }}
{{- end }}
{{- if and .Values.backup.enabled (eq (trimAll "/" $from) (.Values.backup.url | trimAll "/" | default (print $name "-backup"))) }}
{{- fail (print "this release would write its own backup to " $from ", which it restores: choose another backup.url or release name") }}
{{- end }}
{{- /* An upgrade must not restore again. */ -}}
{{- if and $from .Release.IsInstall -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    app.kubernetes.io/name: {{ $name }}-restore
  annotations:
    helm.sh/hook: post-install  # `helm rollback` would create an ordinary Job again
spec:
  # An attempt fails if the servers have not started yet. The next one continues the work.
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}-restore
    spec:
      restartPolicy: Never
      {{- include "kv739.backupPod" (merge (dict "root" . "command" (list "kv739" "restore")) .Values.restore) | nindent 6 }}
{{- end }}
