# Generated from config/helm/kv739 by ./run manifests.
# Node drains evict one server at a time, so a group of three keeps its majority, and
# a group of five still tolerates a failure.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv739
  labels:
    app.kubernetes.io/name: kv739
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kv739
