# docs/operating/kubernetes.md explains these values. NAME is the release's name,
# with "-kv739" appended unless it contains "kv739". It may have 52 characters.

# Required: an image built from config/containers/Dockerfile, with its tag.
image: ""
imagePullSecrets: []

# At least 3. Remove servers from the cluster before you lower this, except to 0.
replicas: 5

# An upgrade is rejected if it would stop a server while another is down, except
# the upgrade that creates this revision of the release.
forceRevision: 0

# Permanent, and ignored by a cluster that exists.
hashTags: true
# Copies of each key: 3 or 5. A cluster that exists ignores it; use `kv739 group size`.
groupSize: 5
# Permanent: it is part of each server's name.
clusterDomain: cluster.local

# A Secret with cluster.pem, or with ca.crt, tls.crt, tls.key and revoked.crl. Default:
# NAME-tls, which `helm install` creates if it is missing, and `helm uninstall` keeps.
tlsSecret: ""
# More names under which HTTP clients reach the servers, such as that of an Ingress.
hostNames: []

# Encryption at rest: see docs/operating/encryption.md.
encryption:
  # The Secret with the master keys. Empty: the volumes are not encrypted by kv739.
  secret: ""
  # The Secret's entry with the current key. Empty: encryption is being turned off.
  key: key
  # Its entry with the previous key, until `kv739 encryption status` succeeds.
  oldKey: ""

# The user and group of all pods, or "auto" if the platform assigns them, as OpenShift does.
userId: 10739

# Each server's volume. To change these values later, see "Enlarge the volumes" in the manual.
storage:
  size: 10Gi
  className: ""

resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}  # at least 256Mi; the server fits its caches to this

# What happens to a server that cannot be spread evenly over zones.
# DoNotSchedule needs nodes with a zone label; ScheduleAnyway is for trials.
whenUnsatisfiable: DoNotSchedule
nodeSelector: {}
tolerations: []

# Server settings, in sections. config/kv739d.yaml documents them.
settings:
  server:
    # The Service sends a gRPC client to any server, not to the key's leader.
    forward_grpc: true
    # A stopping server keeps serving until the readiness probe has failed (6 s),
    # the Service has dropped it, and gRPC clients have reconnected.
    stop_delay_ms: 12000
    # Kubernetes would restart a removed server that exits.
    idle_when_removed: true
  redis:
    enabled: true
    sentinel: true

# Runs `kv739 backup follow`.
backup:
  enabled: true
  # s3://BUCKET/PATH. Default: the volume NAME-backup, which `helm uninstall` keeps.
  url: ""
  storage:
    size: 50Gi
    className: ""
  # Options, such as --s3-endpoint=URL and --key-file=/etc/kv739/backup/key. A list replaces
  # this one, and without --keep nothing is pruned. With encryption.secret, it needs --key-file or
  # --plaintext.
  args: [--keep=7d]
  # A Secret with the encryption key or S3 credentials, mounted at /etc/kv739/backup.
  secret: ""
  resources:
    requests: {cpu: 100m, memory: 512Mi}

# With url or claim, a new release serves no keys until a Job has restored that backup.
restore:
  # s3://BUCKET/PATH
  url: ""
  # Or the backup volume of another release, such as kv739-backup.
  claim: ""
  # More options of `kv739 restore`, such as --at=DATE and --with-tokens.
  args: []
  # Like backup.secret.
  secret: ""
  # Whether `helm install` waits for the Job. Give it a --timeout that is long enough.
  wait: false

# With url, the release is a standby: it runs `kv739 standby follow`, and no backup of its own.
# Remove these values after a promotion.
standby:
  # The primary's backup: s3://BUCKET/PATH
  url: ""
  # Like backup.args and backup.secret.
  args: []
  secret: ""

# These need the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # The rules of config/alerts.yml, for the job of this ServiceMonitor.
  alerts: false
  # Only with your own certificates: the Secret with Prometheus's ca.crt, tls.crt and
  # tls.key. Default: NAME-prometheus.
  secret: ""
  # The labels by which your Prometheus selects both objects.
  labels: {}
