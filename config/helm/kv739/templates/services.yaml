{{- $name := include "kv739.name" . -}}
# Gives each pod its permanent name, and lists all pods for discovery.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  clusterIP: None
  # A server becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: {{ $name }}
  ports:
    - {name: kv739, port: 50051, targetPort: kv739}
    - {name: metrics, port: 9090, targetPort: metrics}
---
# For HTTP, gRPC and Redis clients: one address that leads to a ready server.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  selector:
    app.kubernetes.io/name: {{ $name }}
  ports:
    - {name: kv739, port: 50051, targetPort: kv739}
    - {name: https, port: 8080, targetPort: https}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: sentinel, port: 26379, targetPort: sentinel}
