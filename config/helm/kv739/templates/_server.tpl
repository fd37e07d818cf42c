{{/* The spec of a server's pod. */}}
{{- define "kv739.server" -}}
{{- $name := include "kv739.name" . -}}
terminationGracePeriodSeconds: {{ add 50 (div (dig "server" "stop_delay_ms" 0 .Values.settings) 1000) }}
{{ include "kv739.pod" . }}
# For production, use DoNotSchedule: the first placement is permanent if
# volumes are bound to a zone. Nodes are only a preference, because zones with
# different numbers of nodes may allow no placement that is even over both.
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    whenUnsatisfiable: {{ hasSuffix "zone" . | ternary $.Values.whenUnsatisfiable "ScheduleAnyway" }}
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels:
        app.kubernetes.io/name: {{ $name }}
  {{- end }}
containers:
  - name: kv739d
    image: {{ include "kv739.image" . }}
    command: [kv739d]
    args:
      - --discover=$(PEERS)
      # This many pods, counted from 0, create the cluster. Further ones join it.
      - --expect={{ min .Values.replicas (.Values.groupSize | default 5) }}
      - --listen=$(POD_NAME).$(PEERS):50051
      - --data=/var/lib/kv739/data
      - --settings=/etc/kv739/settings/kv739d.yaml
      - --cluster=/etc/kv739/settings/cluster.conf
      {{- if or .Values.restore.url .Values.restore.claim (.Values.standby).url }}
      - --await-restore
      {{- end }}
    env:
      - name: POD_NAME
        valueFrom:
          fieldRef:
            fieldPath: metadata.name
      - name: KV739_MACHINE
        valueFrom:
          fieldRef:
            fieldPath: spec.nodeName
      # Kubernetes 1.35 copies this label from the node. Before, it is empty.
      - name: KV739_ZONE
        valueFrom:
          fieldRef:
            fieldPath: metadata.labels['topology.kubernetes.io/zone']
      {{- include "kv739.clientEnv" . | nindent 6 }}
    ports:
      - {name: kv739, containerPort: 50051}
      - {name: https, containerPort: 8080}
      - {name: metrics, containerPort: 9090}
      - {name: redis, containerPort: 6379}
      - {name: sentinel, containerPort: 26379}
    # /livez succeeds while a server waits for DNS or for the others, or
    # loads its data. Only /readyz depends on other servers.
    startupProbe:
      httpGet: {path: /livez, port: https, scheme: HTTPS}
      periodSeconds: 2
      timeoutSeconds: 2
      failureThreshold: 150
    livenessProbe:
      httpGet: {path: /livez, port: https, scheme: HTTPS}
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
    readinessProbe:
      httpGet: {path: /readyz, port: https, scheme: HTTPS}
      periodSeconds: 2
      timeoutSeconds: 2
      failureThreshold: 3
    resources:
      {{- toYaml .Values.resources | nindent 6 }}
    {{- include "kv739.containerSecurity" . | nindent 4 }}
    volumeMounts:
      - {name: data, mountPath: /var/lib/kv739}
      - {name: settings, mountPath: /etc/kv739/settings, readOnly: true}
      - {name: tls, mountPath: /etc/kv739/tls, readOnly: true}
      - {name: tmp, mountPath: /tmp}
      {{- if (.Values.encryption).secret }}
      - {name: encryption, mountPath: /etc/kv739/encryption, readOnly: true}
      {{- end }}
volumes:
  - name: settings
    downwardAPI:
      items:
        {{- range list "cluster.conf" "kv739d.yaml" }}
        - {path: {{ . }}, fieldRef: {fieldPath: "metadata.annotations['{{ . }}']"}}
        {{- end }}
  {{- include "kv739.volumes" . | nindent 2 }}
  {{- with (.Values.encryption).secret }}
  - name: encryption
    secret:
      secretName: {{ quote . }}
      defaultMode: 288  # 0440: a key that all users can read is rejected
  {{- end }}
{{- end }}

{{/* Checks a memory limit, which is a Kubernetes quantity. */}}
{{- define "kv739.checkMemory" }}
{{- $number := regexFind `^\+?[0-9.]+([eE][-+]?[0-9]+)?` (toString .) }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "Ki" 1024 "M" 1e6 "Mi" 1048576 "G" 1e9 "Gi" 1073741824 }}
{{- $unit := get $units (trimPrefix $number (toString .)) }}
{{- if and $unit (lt (mulf $number $unit) 268435456.0) }}
{{- fail (print "resources.limits.memory is " . ", which is too little for a server: set at least 256Mi, and no less than resources.requests.memory") }}
{{- end }}
{{- end }}

{{/*
Kubernetes replaces outdated pods from the highest number down, and does not wait for those with
lower numbers. So no ready pod above one that is down may differ from .checksum.
An upgrade also deletes the Job of a restore, so that must have ended.
*/}}
{{- define "kv739.checkRollout" }}
{{- $ready := dict }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- $pod := .metadata }}
{{- $job := print (include "kv739.name" $) "-restore" }}
{{- if and (eq (dig "labels" "app.kubernetes.io/name" "" $pod) $job) (has .status.phase (list "Pending" "Running")) }}
{{- fail (print "this upgrade would stop the restore: wait for the Job " $job ", or delete it") }}
{{- end }}
{{- range .status.conditions }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.deletionTimestamp) }}
{{- $_ := set $ready $pod.name (dig "annotations" "checksum/pod" "" $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- $down := "" }}
{{- range until (int .Values.replicas) }}
{{- $pod := print (include "kv739.name" $) "-" . }}
{{- if not (hasKey $ready $pod) }}
{{- $down = $pod }}
{{- else if and $down (ne (get $ready $pod) $.checksum) }}
{{- fail (print "this upgrade would stop " $pod " while " $down " is not ready, which can cost a group its majority: repair " $down " first, or accept the risk with --set forceRevision=" $.Release.Revision) }}
{{- end }}
{{- end }}
{{- end }}
