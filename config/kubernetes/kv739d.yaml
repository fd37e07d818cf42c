# Settings for all pods. config/kv739d.yaml documents them.
tls:
  mode: require
  ca: /etc/kv739/tls/ca.crt
  certificate: /etc/kv739/tls/tls.crt
  key: /etc/kv739/tls/tls.key
  revoked: /etc/kv739/tls/revoked.crl
server:
  # The Service sends a gRPC client to any server, not to the key's leader.
  forward_grpc: true
http:
  # The names of the Service kv739 in the namespace kv739.
  name: [kv739, kv739.kv739, kv739.kv739.svc, kv739.kv739.svc.cluster.local]
redis:
  enabled: true
