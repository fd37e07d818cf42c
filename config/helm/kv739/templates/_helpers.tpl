{{/*
The name of the objects. It is also the only label that selects the servers, because the
StatefulSet of config/kubernetes has that selector, and selectors are immutable.
*/}}
{{- define "kv739.name" -}}
{{- $name := print .Release.Name (ternary "" "-kv739" (contains "kv739" .Release.Name)) }}
{{- if gt (len $name) 52 }}
{{- fail (print "the name " $name " has more than 52 characters, so Kubernetes could not label its pods: choose a shorter release name") }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "kv739.image" -}}
{{ required "image is not set: build config/containers/Dockerfile, push it, and pass --set image=NAME:TAG" .Values.image }}
{{- end }}

{{- define "kv739.tlsSecret" -}}
{{ .Values.tlsSecret | default (print (include "kv739.name" .) "-tls") }}
{{- end }}

{{/*
"true" if the Secret is missing and the chart creates it. `helm template` never does: it cannot
see the Secret, and would replace it each time. For it, lookup returns not even an empty list.
*/}}
{{- define "kv739.createsSecret" -}}
{{- $secret := include "kv739.tlsSecret" . }}
{{- if and (not (lookup "v1" "Secret" .Release.Namespace $secret)) (lookup "v1" "Secret" .Release.Namespace "") }}
{{- if or .Release.IsUpgrade .Values.tlsSecret }}
{{- /* Servers with new credentials could not connect to the others. */}}
{{- fail (print "the Secret " $secret " does not exist: create it with the cluster's cluster.pem or certificates") }}
{{- end -}}
true
{{- end }}
{{- end }}

{{/* "true" if the Secret has a cluster.pem instead of certificates. */}}
{{- define "kv739.hasClusterPem" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "kv739.tlsSecret" .) }}
{{- if or (dig "data" "cluster.pem" "" $secret) (include "kv739.createsSecret" .) }}true{{ end }}
{{- end }}

{{/* Fields of every pod. */}}
{{- define "kv739.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- if ne (toString .Values.userId) "auto" }}
  {{- /* `helm upgrade --reuse-values` omits the defaults that the installed chart lacks. */}}
  {{- $id := .Values.userId | default 10739 | int64 }}
  runAsUser: {{ $id }}
  runAsGroup: {{ $id }}
  fsGroup: {{ $id }}  # may write the volume and read the TLS key
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kv739.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "kv739.clientEnv" -}}
- name: NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: PEERS
  value: {{ include "kv739.name" . }}-peers.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
# For the command kv739, also in `kubectl exec`.
- {name: KV739_CONFIG, value: "dns://$(PEERS):50051"}
{{- if include "kv739.hasClusterPem" . }}
- {name: KV739_CA, value: /etc/kv739/tls/cluster.pem}
{{- else }}
- {name: KV739_CA, value: /etc/kv739/tls/ca.crt}
- {name: KV739_CERT, value: /etc/kv739/tls/tls.crt}
- {name: KV739_KEY, value: /etc/kv739/tls/tls.key}
{{- end }}
{{- end }}

{{/* Volumes of every pod. */}}
{{- define "kv739.volumes" -}}
- name: tls
  secret:
    secretName: {{ include "kv739.tlsSecret" . | quote }}
    defaultMode: 288  # 0440: a key that all users can read is rejected
- name: tmp
  emptyDir: {}
{{- end }}

{{- define "kv739.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .size }}
{{- end }}

{{/* A pod that runs .command on the backup at .url or in .claim, with .args, .secret and the ConfigMap .variables. */}}
{{- define "kv739.backupPod" -}}
{{- if and (contains "/etc/kv739/backup/" (join " " .args)) (not .secret) }}
{{- fail "args name a file in /etc/kv739/backup: set the secret that holds it" }}
{{- end }}
{{- if and .url (not (contains "--s3-endpoint" (join " " .args))) }}
{{- fail (print .url " needs --s3-endpoint=URL in its args") }}
{{- end -}}
{{ include "kv739.pod" .root }}
containers:
  - name: kv739
    image: {{ include "kv739.image" .root }}
    command: {{ toJson .command }}
    args: {{ prepend .args (.url | default "/var/backups/kv739/main") | toJson }}
    env:
      {{- include "kv739.clientEnv" .root | nindent 6 }}
    {{- with .variables }}
    envFrom:
      - configMapRef: {name: {{ . }}, optional: true}
    {{- end }}
    resources:
      {{- toYaml .root.Values.backup.resources | nindent 6 }}
    {{- include "kv739.containerSecurity" . | nindent 4 }}
    volumeMounts:
      - {name: tls, mountPath: /etc/kv739/tls, readOnly: true}
      - {name: tmp, mountPath: /tmp}
      {{- if not .url }}
      - {name: backup, mountPath: /var/backups/kv739}
      {{- end }}
      {{- if .secret }}
      - {name: secret, mountPath: /etc/kv739/backup, readOnly: true}
      {{- end }}
volumes:
  {{- include "kv739.volumes" .root | nindent 2 }}
  {{- if not .url }}
  - name: backup
    persistentVolumeClaim:
      claimName: {{ quote .claim }}
  {{- end }}
  {{- with .secret }}
  - name: secret
    secret:
      secretName: {{ quote . }}
      defaultMode: 288
  {{- end }}
{{- end }}
