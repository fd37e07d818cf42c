# Five servers with TLS. docs/operating/kubernetes.md explains how to create the
# Secret kv739-tls. Then: kubectl apply -k config/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kv739  # also part of the names in kv739d.yaml
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  # - backup.yaml  # a continuous backup to a volume of its own
# The generated name contains a hash, so changed settings cause a rolling update.
configMapGenerator:
  - name: kv739-settings
    files:
      - cluster.conf
      - kv739d.yaml
images:
  - name: kv739
    newName: registry.example.com/kv739  # built from config/containers/Dockerfile
    newTag: v1
