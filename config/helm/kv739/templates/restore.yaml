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
{{- if has "--replace" .Values.restore.args }}
{{- fail "with --replace a second run of the Job would delete newer data, and a new cluster needs none: remove it from restore.args" }}
{{- end }}
{{- if and .Values.backup.enabled (eq (trimAll "/" $from) (.Values.backup.url | trimAll "/" | default (print $name "-backup"))) }}
{{- fail (print "this release would write its own backup to " $from ", which it restores: choose another backup.url or release name") }}
{{- end }}
{{- /* An upgrade must not restore again. */ -}}
{{- if and $from .Release.IsInstall -}}
{{- $pod := merge (dict "root" . "command" (list "kv739" "restore")) .Values.restore -}}
{{- /*
Without restore.wait the Job is no hook, because Helm would wait for it and time out. So a rollback
to this revision creates it again, after a hook that tells it to do nothing. `helm template` has no
rollback, and its output must not have that hook. For it, lookup returns nothing, not even an empty list.
*/ -}}
{{- if and (not .Values.restore.wait) (lookup "batch/v1" "Job" .Release.Namespace "") -}}
{{- /* Helm never deletes the hook, so a later installation needs another name. */ -}}
{{- $_ := set $pod "variables" (print $name "-rollback-" (randAlphaNum 8 | lower)) -}}
{{- $_ = set $pod "command" (list "sh" "-c" `test "$SKIP" || exec kv739 restore "$@"; echo "$SKIP"` "sh") -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $pod.variables }}
  labels:
    app.kubernetes.io/name: {{ $name }}-restore
  annotations:
    helm.sh/hook: pre-rollback
data:
  SKIP: A rollback does not restore the backup again.
---
{{ end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    app.kubernetes.io/name: {{ $name }}-restore
  {{- if .Values.restore.wait }}
  annotations:
    helm.sh/hook: post-install
  {{- end }}
spec:
  # An attempt fails if the servers have not started yet. The next one continues the work.
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}-restore
    spec:
      restartPolicy: Never
      {{- include "kv739.backupPod" $pod | nindent 6 }}
{{- end }}
