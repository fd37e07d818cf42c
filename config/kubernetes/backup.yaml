# Generated from config/helm/kv739 by ./run manifests.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kv739-backup
  labels:
    app.kubernetes.io/name: kv739-backup
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kv739-backup
  labels:
    app.kubernetes.io/name: kv739-backup
spec:
  replicas: 1
  strategy:
    type: Recreate  # only one program may write a backup
  selector:
    matchLabels:
      app.kubernetes.io/name: kv739-backup
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kv739-backup
    spec:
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
      containers:
        - name: kv739
          image: kv739
          command: ["kv739","backup","follow","--name=main"]
          args: ["/var/backups/kv739/main","--keep=7d"]
          env:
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
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: tls, mountPath: /etc/kv739/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: backup, mountPath: /var/backups/kv739}
      volumes:
        - name: tls
          secret:
            secretName: "kv739-tls"
            defaultMode: 288  # 0440: a key that all users can read is rejected
        - name: tmp
          emptyDir: {}
        - name: backup
          persistentVolumeClaim:
            claimName: "kv739-backup"
