# Generated from config/helm/kv739 by ./run manifests.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv739
  labels:
    app.kubernetes.io/name: kv739
spec:
  serviceName: kv739-peers
  replicas: 5  # remove servers from the cluster before you lower this
  # No server is ready without the others, so OrderedReady would wait for ever.
  # Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Longer than DNS caches keep a pod's old address (30 s). Updates ignore it before 1.34.
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: kv739
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kv739
    spec:
      terminationGracePeriodSeconds: 62
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10739
        runAsGroup: 10739
        fsGroup: 10739  # may write the volume and read the TLS key
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # For production, use DoNotSchedule: the first placement is permanent if
      # volumes are bound to a zone. Nodes are only a preference, because zones with
      # different numbers of nodes may allow no placement that is even over both.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kv739
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kv739
      containers:
        - name: kv739d
          image: kv739
          command: [kv739d]
          args:
            - --discover=$(PEERS)
            # This many pods, counted from 0, create the cluster. Further ones join it.
            - --expect=5
            - --listen=$(POD_NAME).$(PEERS):50051
            - --data=/var/lib/kv739/data
            - --settings=/etc/kv739/settings/kv739d.yaml
            - --cluster=/etc/kv739/settings/cluster.conf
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
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: PEERS
              value: kv739-peers.$(NAMESPACE).svc.cluster.local
            # For the command kv739, also in `kubectl exec`.
            - {name: KV739_CONFIG, value: "dns://$(PEERS):50051"}
            - {name: KV739_CA, value: /etc/kv739/tls/ca.crt}
            - {name: KV739_CERT, value: /etc/kv739/tls/tls.crt}
            - {name: KV739_KEY, value: /etc/kv739/tls/tls.key}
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
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/kv739}
            - {name: settings, mountPath: /etc/kv739/settings, readOnly: true}
            - {name: tls, mountPath: /etc/kv739/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: settings
          configMap:
            name: kv739-settings
        - name: tls
          secret:
            secretName: "kv739-tls"
            defaultMode: 288  # 0440: a key that all users can read is rejected
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
