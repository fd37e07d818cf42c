{{- $name := include "kv739.name" . -}}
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
  # Longer than DNS caches keep a pod's old address (30 s).
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
      annotations:
        checksum/settings: {{ include (print .Template.BasePath "/settings.yaml") . | sha256sum }}
    spec:
      terminationGracePeriodSeconds: {{ add 50 (div (dig "server" "stop_delay_ms" 0 .Values.settings) 1000) }}
      {{- include "kv739.pod" . | nindent 6 }}
      # For production, use DoNotSchedule: the first placement is permanent if
      # volumes are bound to a zone.
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: {{ $.Values.whenUnsatisfiable }}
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
            - --expect={{ min .Values.replicas 5 }}
            - --listen=$(POD_NAME).$(PEERS):50051
            - --data=/var/lib/kv739/data
            - --settings=/etc/kv739/settings/kv739d.yaml
            - --cluster=/etc/kv739/settings/cluster.conf
            {{- if or .Values.restore.url .Values.restore.claim }}
            - --await-restore
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Kubernetes 1.35 copies this label from the node. Before, it is empty.
            - name: KV739_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- include "kv739.clientEnv" . | nindent 12 }}
          ports:
            - {name: kv739, containerPort: 50051}
            - {name: https, containerPort: 8080}
            - {name: metrics, containerPort: 9090}
            - {name: redis, containerPort: 6379}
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
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "kv739.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kv739}
            - {name: settings, mountPath: /etc/kv739/settings, readOnly: true}
            - {name: tls, mountPath: /etc/kv739/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: settings
          configMap:
            name: {{ $name }}-settings
        {{- include "kv739.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kv739.claim" .Values.storage | nindent 8 }}
