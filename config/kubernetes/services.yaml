# Generated from config/helm/kv739 by ./run manifests.
# Gives each pod its permanent name, and lists all pods for discovery.
apiVersion: v1
kind: Service
metadata:
  name: kv739-peers
  labels:
    app.kubernetes.io/name: kv739
spec:
  clusterIP: None
  # A server becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kv739
  ports:
    - {name: kv739, port: 50051, targetPort: kv739}
    - {name: metrics, port: 9090, targetPort: metrics}
---
# For HTTP, gRPC and Redis clients: one address that leads to a ready server.
apiVersion: v1
kind: Service
metadata:
  name: kv739
  labels:
    app.kubernetes.io/name: kv739
spec:
  selector:
    app.kubernetes.io/name: kv739
  ports:
    - {name: kv739, port: 50051, targetPort: kv739}
    - {name: https, port: 8080, targetPort: https}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: sentinel, port: 26379, targetPort: sentinel}
