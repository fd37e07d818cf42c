# Generated from config/helm/kv739 by ./run manifests.
# Settings for all pods. config/kv739d.yaml documents them.
tls.mode: require
tls.ca: /etc/kv739/tls/ca.crt
tls.certificate: /etc/kv739/tls/tls.crt
tls.key: /etc/kv739/tls/tls.key
tls.revoked: /etc/kv739/tls/revoked.crl
# The names of the Service kv739 in the namespace kv739.
http.name: [kv739, kv739.kv739, kv739.kv739.svc, kv739.kv739.svc.cluster.local]
redis:
  enabled: true
  sentinel: true
server:
  forward_grpc: true
  idle_when_removed: true
  stop_delay_ms: 12000
