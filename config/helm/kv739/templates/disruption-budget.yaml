{{- $name := include "kv739.name" . -}}
# Node drains evict one server at a time, so a group of three keeps its majority, and
# a group of five still tolerates a failure.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
